// The write path. All values are in memory, and each write is appended to the active segment, which is sealed when full.

package main

import (
	"log"
	"os"
)

const recordsPerSegment = 1000

type store struct {
	manifest    manifest
	values      map[string]string
	segment     *os.File
	recordCount int // in the active segment, including the unwritten records
	unwritten   []record
	isMergeDue  bool
}

func (s *store) put(r record) {
	s.values[r.Key] = r.Value
	s.unwritten = append(s.unwritten, r)
	s.recordCount++
	if s.recordCount >= recordsPerSegment {
		s.rotate()
	}
}

func (s *store) flush() {
	_, err := s.segment.Write(encode(s.unwritten))
	exitOnError(err)
	s.unwritten = nil
}

// sync makes the unwritten records durable.
func (s *store) sync() {
	if len(s.unwritten) > 0 {
		s.flush()
		exitOnError(s.segment.Sync())
	}
}

func (s *store) rotate() {
	if bug == "sealed-segment-not-synced" {
		s.flush()
	} else {
		s.sync()
	}
	segment := s.manifest.newName(segmentExtension)
	exitOnError(writeDurably(segment, nil))
	s.manifest.Sealed, s.manifest.Active = s.manifest.files(), segment
	s.manifest.save()
	s.appendTo(segment, 0)
	s.isMergeDue = len(s.manifest.Sealed) > 1
	log.Printf("rotated the log to %s", segment)
}

// appendTo directs later writes to a segment that has this many records.
func (s *store) appendTo(name string, recordCount int) {
	if s.segment != nil {
		exitOnError(s.segment.Close())
	}
	segment, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0)
	exitOnError(err)
	s.segment, s.recordCount = segment, recordCount
}
