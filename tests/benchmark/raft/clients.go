// The HTTP interface: GET /KEY and PUT /KEY?value=NEW[&from=OLD]. Every server forwards writes to the leader, and
// serves reads from its own copy once it has applied the leader's read index. GET /KEY?local does not wait for that.

package main

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"time"
)

const requestTimeout = 5 * time.Second

type requestID struct {
	Server   int
	Boot     int
	Sequence int
}

// request asks the leader to execute a command or, without one, for a read index.
type request struct {
	ID      requestID
	Command *command `json:",omitempty"`
}

type result struct {
	Status    int
	ReadIndex int `json:",omitempty"`
}

// call is a request whose client is waiting on this server.
type call struct {
	request
	key      string
	isLocal  bool
	deadline time.Time
	result   *result // nil until the leader replies
	response chan string
}

func (s *server) serveClient(connection net.Conn) {
	reader := bufio.NewReader(connection)
	for {
		received, err := http.ReadRequest(reader)
		if err != nil || received.Body.Close() != nil {
			return
		}
		c := newCall(received)
		s.events <- func() { s.startCall(c) }
		if _, err := fmt.Fprint(connection, <-c.response); err != nil {
			return
		}
	}
}

func newCall(received *http.Request) *call {
	c := &call{key: received.URL.Path, deadline: time.Now().Add(requestTimeout), response: make(chan string, 1)}
	query := received.URL.Query()
	c.isLocal = query.Has("local")
	if received.Method == http.MethodPut {
		c.Command = &command{Key: c.key, Value: query.Get("value")}
		if query.Has("from") {
			c.Command.From = &query["from"][0]
		}
	}
	return c
}

func (c *call) respond(status int, body string) {
	const format = "HTTP/1.0 %d %s\r\nConnection: keep-alive\r\nContent-Length: %d\r\n\r\n%s"
	c.response <- fmt.Sprintf(format, status, http.StatusText(status), len(body), body)
}

func (s *server) startCall(c *call) {
	if c.isLocal {
		c.result = &result{Status: http.StatusOK}
		s.calls = append(s.calls, c)
		return
	}
	if s.leaderID == noServer {
		c.respond(rejected.Status, "")
		return
	}
	s.sequence++
	c.ID = requestID{s.id, s.state.Boots, s.sequence}
	s.calls = append(s.calls, c)
	s.send(s.leaderID, message{Kind: clientRequest, Request: &c.request})
}

func (s *server) onClientReply(r *request, outcome *result) {
	for _, c := range s.calls {
		if c.ID == r.ID {
			c.result = outcome
		}
	}
}

// finishCalls responds to the calls that are complete or have timed out.
func (s *server) finishCalls() {
	var waiting []*call
	for _, c := range s.calls {
		switch {
		case time.Until(c.deadline) <= 0:
			c.respond(http.StatusGatewayTimeout, "")
		case c.result == nil || c.result.ReadIndex > s.applied:
			waiting = append(waiting, c)
		case c.Command != nil || c.result.Status != http.StatusOK:
			c.respond(c.result.Status, "")
		case s.values[c.key] == "":
			c.respond(http.StatusNotFound, "")
		default:
			c.respond(http.StatusOK, s.values[c.key])
		}
	}
	s.calls = waiting
}
