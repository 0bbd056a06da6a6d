// Log replication and the commit rule. The leader sends new entries without waiting for earlier replies.

package main

import "time"

const entriesPerMessageMax = 64

func (s *server) scheduleHeartbeats() {
	for _, p := range s.peers {
		p.isDue = true
	}
	s.deadline = time.Now().Add(heartbeatInterval)
}

func (s *server) replicate() {
	for _, p := range s.peers {
		if !p.isDue && p.next > s.lastIndex() {
			continue
		}
		m := message{Kind: appendRequest, Index: min(p.next-1, s.lastIndex()), Commit: s.commit, Round: s.round}
		if m.Index < s.snapshot.Index {
			m.Snapshot, m.Index = s.snapshot, s.snapshot.Index
			if bug == "snapshot-sent-with-applied-index" {
				m.Snapshot, m.Index = &snapshot{s.applied, s.termAt(s.applied), s.snapshot.Values}, s.applied
			}
		}
		missing := s.entriesAfter(m.Index)
		m.LogTerm, m.Entries = s.termAt(m.Index), missing[:min(len(missing), entriesPerMessageMax)]
		s.send(p.id, m)
		p.next, p.sentCommit, p.isDue = m.Index+len(m.Entries)+1, s.commit, false
	}
}

func (s *server) onAppendRequest(m message) {
	s.becomeFollower(m.From)
	s.resetElectionTimer()
	if m.Snapshot != nil {
		s.installSnapshot(m.Snapshot)
	}
	if bug == "commit-before-log-check" {
		s.commit = max(s.commit, min(m.Commit, s.lastIndex()))
	}
	isMatch := s.contains(m.Index, m.LogTerm)
	if bug == "previous-term-unchecked" {
		isMatch = m.Index <= s.lastIndex()
	}
	if !isMatch {
		s.send(m.From, message{Kind: appendReply, Index: s.retryIndex(m.Index), Round: m.Round})
		return
	}
	for _, e := range m.Entries {
		if !s.contains(e.Index, e.Term) {
			s.saveEntry(e)
		}
	}
	match := m.Index + len(m.Entries)
	if bug == "late-append-truncates" && len(m.Entries) < entriesPerMessageMax {
		// A request that is not full ends with the leader's last entry, but only as of when it was sent.
		s.entries = s.entries[:max(match, s.commit)-s.snapshot.Index]
	}
	s.commit = max(s.commit, min(m.Commit, match))
	s.send(m.From, message{Kind: appendReply, Success: true, Index: match, Round: m.Round})
}

// retryIndex returns the index that the leader should try after a mismatch. It skips the whole conflicting term.
func (s *server) retryIndex(index int) int {
	if index > s.lastIndex() {
		return s.lastIndex()
	}
	term := s.termAt(index)
	for index > s.snapshot.Index && s.termAt(index) == term {
		index--
	}
	return index
}

func (s *server) onAppendReply(m message) {
	if s.role != leader {
		return
	}
	if bug == "old-heartbeat-confirms-read" {
		m.Round = s.round
	}
	p := s.peer(m.From)
	p.round = max(p.round, m.Round)
	switch {
	case !m.Success:
		p.next = m.Index + 1
	case bug == "match-from-next-index":
		p.match = p.next - 1
	default:
		p.match = max(p.match, m.Index)
	}
}

// advanceCommit commits the last entry of the current term that a majority has stored.
func (s *server) advanceCommit() {
	for index := s.lastIndex(); index > s.commit && s.termAt(index) == s.state.Term; index-- {
		if s.hasQuorum(func(p *peer) bool { return p.match >= index }) {
			s.commit = index
		}
		if bug == "stopped-peer-shrinks-quorum" && s.isOnHalfOfRunningServers(index) {
			s.commit = index
		}
	}
}

func (s *server) isOnHalfOfRunningServers(index int) bool {
	running, copies := 1, 1
	for _, p := range s.peers {
		if !p.link.isRefused.Load() {
			running++
		}
		if p.match >= index {
			copies++
		}
	}
	return 2*copies >= running
}
