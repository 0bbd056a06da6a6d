// The key-value store. Writes go through the log, and reads use the read index (Ongaro's dissertation, section 6.4).

package main

import (
	"net/http"
	"time"
)

// leaseDuration leaves a margin for clock drift before a follower can start an election.
const leaseDuration = electionTimeoutMin * 4 / 5

// command is a write. If From is set, the key must have that value. An absent key has the empty value.
type command struct {
	Key   string
	Value string
	From  *string `json:",omitempty"`
}

type proposal struct {
	request *request
	term    int
}

type pendingRead struct {
	request  *request
	round    int
	leaseEnd time.Time // of the lease that a quorum grants by confirming this read
}

// rejected is the result of a request that has no effect.
var rejected = result{Status: http.StatusServiceUnavailable}

func (s *server) onClientRequest(r *request) {
	switch {
	case s.role != leader:
		s.reply(r, rejected)
	case r.Command == nil && bug == "restart-ignores-lease" && time.Now().Before(s.leaseEnd):
		s.reply(r, result{Status: http.StatusOK, ReadIndex: s.commit})
	case r.Command == nil:
		s.round++
		read := pendingRead{request: r, round: s.round}
		if bug == "restart-ignores-lease" {
			read.leaseEnd = time.Now().Add(leaseDuration)
		}
		s.reads = append(s.reads, read)
		s.scheduleHeartbeats()
	default:
		s.saveEntry(entry{s.lastIndex() + 1, s.state.Term, r.Command})
		s.proposals[s.lastIndex()] = proposal{r, s.state.Term}
	}
}

func (s *server) reply(r *request, outcome result) {
	s.send(r.ID.Server, message{Kind: clientReply, Request: &request{ID: r.ID}, Result: &outcome})
}

// confirmReads gives the commit index to each read after whose arrival a majority has acknowledged this leader.
func (s *server) confirmReads() {
	if s.termAt(s.commit) != s.state.Term && bug != "read-before-first-commit" {
		return
	}
	for len(s.reads) > 0 {
		read := s.reads[0]
		if !s.hasQuorum(func(p *peer) bool { return p.round >= read.round }) && bug != "read-without-quorum" {
			return
		}
		s.reads, s.leaseEnd = s.reads[1:], read.leaseEnd
		s.reply(read.request, result{Status: http.StatusOK, ReadIndex: s.commit})
		if p := s.peer(read.request.ID.Server); p != nil && p.sentCommit < s.commit {
			p.isDue = true
		}
	}
}

// abandonRequests rejects the reads of a deposed leader. Its writes stay open, because the next leader may commit them.
func (s *server) abandonRequests() {
	for _, read := range s.reads {
		s.reply(read.request, rejected)
	}
	s.reads = nil
	if bug == "step-down-rejects-writes" {
		for index, proposed := range s.proposals {
			s.reply(proposed.request, rejected)
			delete(s.proposals, index)
		}
	}
}

func (s *server) applyCommitted() {
	for s.applied < min(s.commit, s.lastIndex()) {
		e := s.entriesAfter(s.applied)[0]
		s.applied++
		outcome := s.execute(e.Command)
		s.recordApplied(e)
		if proposed, exists := s.proposals[e.Index]; exists {
			if proposed.term != e.Term && bug != "reply-matched-by-index" {
				outcome = rejected
			}
			s.reply(proposed.request, outcome)
			delete(s.proposals, e.Index)
		}
	}
}

func (s *server) execute(c *command) result {
	if c != nil {
		if c.From != nil && *c.From != s.values[c.Key] {
			return result{Status: http.StatusPreconditionFailed}
		}
		s.values[c.Key] = c.Value
	}
	return result{Status: http.StatusOK}
}
