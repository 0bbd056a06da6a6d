// The event loop. One goroutine owns all state, and syncs the log before it sends any message.

package main

import (
	"runtime"
	"time"
)

const heartbeatInterval = 50 * time.Millisecond

// noServer is the absence of a vote or of a known leader. Server IDs start at 1.
const noServer = 0

type role int

const (
	follower role = iota
	candidate
	leader
)

// peer is what a server knows about another server.
type peer struct {
	id         int
	link       *link
	next       int  // the next index to send
	match      int  // the highest index known to be replicated
	round      int  // the highest read round acknowledged
	sentCommit int  // the commit index in the last message
	isDue      bool // whether to send a message even without new entries
}

type server struct {
	storage
	id     int
	peers  []*peer
	events chan func()

	datagrams *datagrams // nil unless peers use UDP

	role     role
	leaderID int
	votes    map[int]bool
	deadline time.Time // of the next heartbeat or election
	commit   int
	applied  int
	values   map[string]string

	sequence  int              // the number of client requests since the start
	calls     []*call          // the requests of this server's clients
	proposals map[int]proposal // the writes that this server appended as leader, by index
	round     int              // increases with each read, to identify the heartbeats sent after it
	reads     []pendingRead    // the reads that wait for a quorum to confirm the leader
	leaseEnd  time.Time        // until when reads need no quorum; always zero without a bug
}

func newServer(id int, addresses []string) *server {
	s := &server{id: id, events: make(chan func(), 1024), proposals: map[int]proposal{}}
	for position, address := range addresses {
		if position+1 != id {
			s.peers = append(s.peers, &peer{id: position + 1, link: newLink(address)})
		}
	}
	s.load()
	s.restoreSnapshot()
	s.resetElectionTimer()
	if bug == "restart-ignores-lease" && s.state.Boots > 1 {
		s.deadline = time.Now()
	}
	return s
}

func (s *server) run() {
	timer := time.NewTimer(time.Until(s.deadline))
	for {
		select {
		case event := <-s.events:
			event()
		case <-timer.C:
		}
		for queued := len(s.events); queued > 0; queued-- {
			(<-s.events)()
		}
		if time.Until(s.deadline) <= 0 {
			if s.role == leader {
				s.scheduleHeartbeats()
			} else {
				s.campaign()
			}
		}
		s.finishBatch()
		timer.Reset(time.Until(s.deadline))
	}
}

// finishBatch makes the effects of a batch of events durable, and then visible.
func (s *server) finishBatch() {
	if bug == "reply-before-sync" {
		s.flushLinks()
		runtime.Gosched() // lets the links send before the fsync blocks the thread
	}
	if bug == "leader-counts-unwritten-entries" && s.role == leader {
		s.syncIfWritable()
	} else {
		s.sync()
	}
	if s.role == leader {
		s.advanceCommit()
		s.confirmReads()
		s.replicate()
	}
	s.applyCommitted()
	s.finishCalls()
	s.flushLinks()
	s.compact()
}

func (s *server) receive(m message) {
	switch m.Kind {
	case clientRequest:
		s.onClientRequest(m.Request)
		return
	case clientReply:
		s.onClientReply(m.Request, m.Result)
		return
	}
	if m.Term > s.state.Term {
		s.saveTerm(m.Term, noServer)
		s.becomeFollower(noServer)
	}
	if s.isStale(m) {
		s.send(m.From, message{Kind: newerTerm})
		return
	}
	switch m.Kind {
	case voteRequest:
		s.onVoteRequest(m)
	case voteGranted:
		s.onVoteGranted(m.From)
	case appendRequest:
		s.onAppendRequest(m)
	case appendReply:
		s.onAppendReply(m)
	}
}

func (s *server) isStale(m message) bool {
	if bug == "stale-vote-counted" && m.Kind == voteGranted {
		return false
	}
	if bug == "stale-leader-accepted" && m.Kind == appendRequest {
		return false
	}
	return m.Term < s.state.Term
}

// hasQuorum reports whether this server and the peers that satisfy the condition form a majority.
func (s *server) hasQuorum(condition func(*peer) bool) bool {
	count := 1
	for _, p := range s.peers {
		if condition(p) {
			count++
		}
	}
	return 2*count > len(s.peers)+1
}

// peer returns the peer with this ID, or nil for the server's own ID.
func (s *server) peer(id int) *peer {
	for _, p := range s.peers {
		if p.id == id {
			return p
		}
	}
	return nil
}
