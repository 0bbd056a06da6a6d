// Log compaction and snapshot installation.

package main

import "log"

// entriesPerSnapshot is the number of applied entries at which the log is compacted.
var entriesPerSnapshot int

// snapshot is the immutable state of the store after the entry at Index.
type snapshot struct {
	Index  int
	Term   int
	Values map[string]string
}

func (s *server) compact() {
	if s.applied < s.snapshot.Index+entriesPerSnapshot {
		return
	}
	s.entries, s.snapshot = s.entriesAfter(s.applied), &snapshot{s.applied, s.termAt(s.applied), clone(s.values)}
	if bug == "compaction-drops-log-tail" {
		s.entries = nil
	}
	if bug == "compaction-keeps-old-descriptor" {
		old := s.file
		s.file = nil
		s.rewrite()
		exitOnError(s.file.Close())
		s.file = old
	} else {
		s.rewrite()
	}
	log.Printf("compacted the log up to index %d", s.applied)
}

func (s *server) installSnapshot(received *snapshot) {
	if s.contains(received.Index, received.Term) {
		return
	}
	if bug == "snapshot-index-saved-before-values" {
		s.entries, s.snapshot = nil, &snapshot{received.Index, received.Term, s.snapshot.Values}
		s.rewrite()
	}
	s.entries, s.snapshot = nil, received
	s.restoreSnapshot()
	if bug != "installed-snapshot-not-persisted" {
		s.rewrite()
	}
	log.Printf("installed a snapshot at index %d", received.Index)
}

func (s *server) restoreSnapshot() {
	s.commit, s.applied, s.values = s.snapshot.Index, s.snapshot.Index, clone(s.snapshot.Values)
}

func clone(values map[string]string) map[string]string {
	result := make(map[string]string, len(values))
	for key, value := range values {
		result[key] = value
	}
	return result
}
