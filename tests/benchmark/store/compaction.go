// Compaction: a merge follows a rotation of the log, and a checkpoint is requested by the operator. If either cannot
// write its output, the store continues with the old files.

package main

import (
	"errors"
	"log"
	"os"
	"syscall"
)

// merge replaces the sealed files with one table.
func (s *store) merge() {
	s.isMergeDue = false
	table := s.manifest.newName(tableExtension)
	err := writeDurably(table, encodeTable(readValues(s.manifest.Sealed)))
	if bug == "merge-retries-failed-sync" && errors.Is(err, syscall.EIO) {
		err = syncPath(table)
	}
	if err != nil {
		log.Printf("abandoned the merge: %v", err)
		return
	}
	s.manifest.Sealed = []string{table}
	if bug == "merge-removes-inputs-first" {
		s.manifest.removeUnlistedFiles()
	}
	s.manifest.save()
	s.manifest.removeUnlistedFiles()
	log.Printf("merged the sealed files into %s", table)
}

// checkpoint replaces all data files with one table and an empty segment.
func (s *store) checkpoint() error {
	s.sync()
	table, segment := s.manifest.newName(tableExtension), s.manifest.newName(segmentExtension)
	if err := writeDurably(segment, nil); err != nil {
		return err
	}
	if bug == "failed-checkpoint-keeps-new-segment" {
		s.appendTo(segment, 0)
	}
	if err := os.WriteFile(table, encodeTable(s.values), 0o644); err != nil {
		return err
	}
	if bug == "checkpoint-listed-before-sync" {
		defer func() { exitOnError(syncPath(table)) }()
	} else if err := syncPath(table); err != nil {
		return err
	}
	s.manifest.Sealed, s.manifest.Active = []string{table}, segment
	s.manifest.save()
	s.appendTo(segment, 0)
	s.manifest.removeUnlistedFiles()
	log.Printf("wrote a checkpoint to %s", table)
	return nil
}
