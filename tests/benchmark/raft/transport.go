// Messages between servers: JSON over one TCP connection for each direction. A message is delivered at most once.

package main

import (
	"encoding/json"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"time"
)

const dialTimeout = 500 * time.Millisecond

type messageKind string

const (
	voteRequest   messageKind = "vote"
	voteGranted   messageKind = "vote-granted"
	appendRequest messageKind = "append"
	appendReply   messageKind = "append-reply"
	newerTerm     messageKind = "newer-term"
	clientRequest messageKind = "request"
	clientReply   messageKind = "reply"
)

type message struct {
	Kind messageKind
	From int
	Term int
	// Index and LogTerm identify a candidate's last entry, or the entry before Entries. In a reply, Index is the entry
	// after which the leader should continue.
	Index    int       `json:",omitempty"`
	LogTerm  int       `json:",omitempty"`
	Commit   int       `json:",omitempty"`
	Round    int       `json:",omitempty"`
	Success  bool      `json:",omitempty"`
	Entries  []entry   `json:",omitempty"`
	Snapshot *snapshot `json:",omitempty"`
	Request  *request  `json:",omitempty"`
	Result   *result   `json:",omitempty"`
}

// link sends batches of messages to one peer.
type link struct {
	batch     []byte
	queue     chan []byte
	isRefused atomic.Bool // whether the peer refused the last connection
}

func newLink(address string) *link {
	l := &link{queue: make(chan []byte, 256)}
	go l.run(address)
	return l
}

func (l *link) run(address string) {
	for batch := range l.queue {
		connection, err := net.DialTimeout("tcp", address, dialTimeout)
		l.isRefused.Store(errors.Is(err, syscall.ECONNREFUSED))
		if err == nil {
			l.stream(connection, batch)
		}
		for len(l.queue) > 0 {
			<-l.queue
		}
	}
}

// stream writes this batch and the following ones until the connection fails.
func (l *link) stream(connection net.Conn, batch []byte) {
	defer connection.Close()
	closed := make(chan struct{})
	go func() {
		io.Copy(io.Discard, connection)
		close(closed)
	}()
	for {
		if _, err := connection.Write(batch); err != nil {
			return
		}
		select {
		case batch = <-l.queue:
		case <-closed:
			return
		}
	}
}

// send buffers a message until flushLinks. A message to the server itself is handled at once.
func (s *server) send(to int, m message) {
	m.From, m.Term = s.id, s.state.Term
	if to == s.id {
		s.receive(m)
		return
	}
	data, err := json.Marshal(m)
	exitOnError(err)
	if d := s.datagrams; d != nil {
		d.outbox = append(d.outbox, datagram{to, data})
		return
	}
	l := s.peer(to).link
	l.batch = append(l.batch, data...)
}

// flushLinks sends the buffered messages, or drops them if the peer's queue is full.
func (s *server) flushLinks() {
	if s.datagrams != nil {
		s.datagrams.flush()
	}
	for _, p := range s.peers {
		if len(p.link.batch) > 0 && len(p.link.queue) < cap(p.link.queue) {
			p.link.queue <- p.link.batch
		}
		p.link.batch = nil
	}
}

func (s *server) servePeer(connection net.Conn) {
	decoder := json.NewDecoder(connection)
	for {
		var m message
		if decoder.Decode(&m) != nil {
			return
		}
		s.events <- func() { s.receive(m) }
	}
}
