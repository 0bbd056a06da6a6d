// Durable state: one file with a checksummed JSON record on each line. Any disk error ends the process.

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
)

const logFile = "raft.log"

type hardState struct {
	Term  int
	Vote  int
	Boots int // distinguishes this process's requests from those before a restart
}

type entry struct {
	Index   int
	Term    int
	Command *command `json:",omitempty"`
}

// record has exactly one field set.
type record struct {
	State    *hardState `json:",omitempty"`
	Snapshot *snapshot  `json:",omitempty"`
	Entry    *entry     `json:",omitempty"`
}

type storage struct {
	state     hardState
	snapshot  *snapshot
	entries   []entry // the entries after the snapshot
	file      *os.File
	unwritten bytes.Buffer
}

func (s *storage) lastIndex() int {
	return s.snapshot.Index + len(s.entries)
}

// termAt returns the term of the entry at an index, or 0 if it is unknown.
func (s *storage) termAt(index int) int {
	if index < s.snapshot.Index || index > s.lastIndex() {
		return 0
	}
	if index == s.snapshot.Index {
		return s.snapshot.Term
	}
	return s.entriesAfter(index - 1)[0].Term
}

// contains reports whether the log has a leader's entry. Compacted entries are committed, so they always match.
func (s *storage) contains(index, term int) bool {
	return index <= s.snapshot.Index || s.termAt(index) == term
}

func (s *storage) entriesAfter(index int) []entry {
	return s.entries[min(index-s.snapshot.Index, len(s.entries)):]
}

// place puts an entry into the log in memory, and removes all later entries.
func (s *storage) place(e entry) {
	s.entries = append(s.entries[:e.Index-s.snapshot.Index-1], e)
}

func (s *storage) saveEntry(e entry) {
	s.place(e)
	s.buffer(record{Entry: &e})
}

func (s *storage) saveTerm(term, vote int) {
	s.state.Term, s.state.Vote = term, vote
	s.buffer(record{State: &s.state})
}

func (s *storage) buffer(r record) {
	data, err := json.Marshal(r)
	exitOnError(err)
	fmt.Fprintf(&s.unwritten, "%s %s\n", checksum(data), data)
}

func checksum(data []byte) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(data))
}

// sync makes the buffered records durable.
func (s *storage) sync() {
	if s.unwritten.Len() > 0 {
		_, err := s.unwritten.WriteTo(s.file)
		exitOnError(err)
		exitOnError(s.file.Sync())
	}
}

// syncIfWritable is like sync, but keeps what it cannot write for the next attempt.
func (s *storage) syncIfWritable() {
	if written, err := s.unwritten.WriteTo(s.file); written > 0 && err == nil {
		exitOnError(s.file.Sync())
	}
}

// rewrite atomically replaces the file with the state in memory.
func (s *storage) rewrite() {
	if s.file != nil {
		exitOnError(s.file.Close())
	}
	var err error
	s.file, err = os.Create(logFile + ".new")
	exitOnError(err)
	s.unwritten.Reset()
	s.buffer(record{State: &s.state})
	s.buffer(record{Snapshot: s.snapshot})
	for position := range s.entries {
		s.buffer(record{Entry: &s.entries[position]})
	}
	s.sync()
	exitOnError(os.Rename(s.file.Name(), logFile))
	directory, err := os.Open(".")
	exitOnError(err)
	exitOnError(directory.Sync())
	exitOnError(directory.Close())
}

// load recovers the records before the first torn one. It then rewrites the file, because records whose fsync failed
// can be readable without being durable.
func (s *storage) load() {
	contents, err := os.ReadFile(logFile)
	if !os.IsNotExist(err) {
		exitOnError(err)
	}
	s.snapshot = &snapshot{}
	for _, line := range bytes.Split(contents, []byte("\n")) {
		sum, data, _ := bytes.Cut(line, []byte(" "))
		var r record
		if string(sum) != checksum(data) || json.Unmarshal(data, &r) != nil {
			break
		}
		s.replay(r)
	}
	if bug == "vote-not-persisted" {
		s.state.Vote = noServer
	}
	if bug == "term-not-persisted" {
		s.state.Term = 0
	}
	s.state.Boots++
	s.rewrite()
}

func (s *storage) replay(r record) {
	switch {
	case r.State != nil:
		s.state = *r.State
	case r.Snapshot != nil:
		s.snapshot = r.Snapshot
	case bug == "truncation-not-persisted" && r.Entry.Index <= s.lastIndex():
	// The entry that was replaced stays in the log.
	case r.Entry.Index <= s.lastIndex()+1:
		s.place(*r.Entry)
	}
}
