// The HTTP interface: GET /keys/KEY, PUT /keys/KEY?value=NEW[&from=OLD] and POST /checkpoint. One goroutine executes
// the requests in batches, and syncs the log before it responds.

package main

import (
	"io"
	"log"
	"net/http"
	"strings"
)

const (
	checkpointPath = "/checkpoint"
	keysPath       = "/keys/"
)

type server struct {
	*store
	calls chan *call
}

// call is a request whose client is waiting.
type call struct {
	request *http.Request
	status  int
	body    string
	done    chan struct{}
}

func (s *server) ServeHTTP(response http.ResponseWriter, request *http.Request) {
	c := &call{request: request, done: make(chan struct{})}
	s.calls <- c
	<-c.done
	response.WriteHeader(c.status)
	io.WriteString(response, c.body)
}

func (s *server) run() {
	for first := range s.calls {
		batch := []*call{first}
		for queued := len(s.calls); queued > 0; queued-- {
			batch = append(batch, <-s.calls)
		}
		for _, c := range batch {
			c.status, c.body = s.execute(c.request)
		}
		s.sync()
		for _, c := range batch {
			close(c.done)
		}
		if s.isMergeDue {
			s.merge()
		}
	}
}

func (s *server) execute(request *http.Request) (status int, body string) {
	path, query := request.URL.Path, request.URL.Query()
	key := strings.TrimPrefix(path, keysPath)
	switch {
	case request.Method == http.MethodPost && path == checkpointPath:
		if err := s.checkpoint(); err != nil {
			log.Printf("abandoned the checkpoint: %v", err)
			return http.StatusInternalServerError, ""
		}
		return http.StatusOK, ""
	case !strings.HasPrefix(path, keysPath):
		return http.StatusBadRequest, ""
	case request.Method == http.MethodPut:
		if query.Has("from") && query.Get("from") != s.values[key] {
			return http.StatusPreconditionFailed, ""
		}
		s.put(record{key, query.Get("value")})
		return http.StatusOK, ""
	case s.values[key] == "":
		return http.StatusNotFound, ""
	default:
		return http.StatusOK, s.values[key]
	}
}
