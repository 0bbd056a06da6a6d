// Leader election.

package main

import (
	"log"
	"math/rand"
	"time"
)

const electionTimeoutMin = 150 * time.Millisecond

func (s *server) resetElectionTimer() {
	jitter := time.Duration(rand.Int63n(int64(electionTimeoutMin)))
	s.deadline = time.Now().Add(electionTimeoutMin + jitter)
}

func (s *server) campaign() {
	s.role, s.leaderID, s.votes = candidate, noServer, map[int]bool{}
	s.saveTerm(s.state.Term+1, s.id)
	s.resetElectionTimer()
	log.Printf("became candidate in term %d", s.state.Term)
	for _, p := range s.peers {
		s.send(p.id, message{Kind: voteRequest, Index: s.lastIndex(), LogTerm: s.termAt(s.lastIndex())})
	}
	s.onVoteGranted(s.id)
}

func (s *server) onVoteRequest(m message) {
	canVote := s.state.Vote == noServer || s.state.Vote == m.From
	if bug == "follower-votes-twice" {
		canVote = s.role == follower
	}
	if canVote && s.isUpToDate(m.Index, m.LogTerm) {
		log.Printf("voted for n%d in term %d", m.From, m.Term)
		s.saveTerm(m.Term, m.From)
		s.resetElectionTimer()
		s.send(m.From, message{Kind: voteGranted})
	}
}

// isUpToDate reports whether a log that ends at this index and term is at least as recent as the server's own.
func (s *server) isUpToDate(index, term int) bool {
	ownTerm := s.termAt(s.lastIndex())
	switch bug {
	case "vote-ignores-log-term":
		return index >= s.lastIndex()
	case "vote-ignores-log-length":
		return term >= ownTerm
	}
	return term > ownTerm || term == ownTerm && index >= s.lastIndex()
}

func (s *server) onVoteGranted(voter int) {
	if s.role != candidate {
		return
	}
	s.votes[voter] = true
	if s.hasQuorum(func(p *peer) bool { return s.votes[p.id] }) {
		s.becomeLeader()
	}
}

func (s *server) becomeLeader() {
	log.Printf("became leader in term %d", s.state.Term)
	recordElection(s.state.Term)
	s.role, s.leaderID = leader, s.id
	for _, p := range s.peers {
		p.next, p.match = s.lastIndex()+1, 0
	}
	// Committing an empty entry also commits the entries of earlier terms.
	s.saveEntry(entry{Index: s.lastIndex() + 1, Term: s.state.Term})
	s.scheduleHeartbeats()
}

func (s *server) becomeFollower(leaderID int) {
	if s.role == leader {
		log.Printf("stepped down in term %d", s.state.Term)
		s.resetElectionTimer()
		s.abandonRequests()
	}
	s.role, s.leaderID = follower, leaderID
}
