// The first boot, and the recovery at a restart. Both can be interrupted at any point and repeated.

package main

import (
	"os"
	"sort"
)

const recoveryFile = "recovery.tmp"

func openStore() *store {
	s := &store{values: map[string]string{}}
	if s.manifest.load() {
		s.recoverFiles()
	} else {
		s.createFiles()
	}
	return s
}

func (s *store) createFiles() {
	s.manifest.Active = s.manifest.newName(segmentExtension)
	if bug == "manifest-before-first-segment" {
		s.manifest.save()
	}
	exitOnError(writeDurably(s.manifest.Active, nil))
	s.manifest.save()
	s.appendTo(s.manifest.Active, 0)
}

// recoverFiles loads the values. It also rewrites the active segment and the manifest, because the segment may end with
// a torn record, and because data whose fsync failed can be readable without being durable.
func (s *store) recoverFiles() {
	names := s.manifest.files()
	if bug == "replay-ordered-by-file-number" {
		sort.Strings(names)
	}
	s.values = readValues(names)
	records := readRecords(s.manifest.Active)
	if bug == "recovery-drops-full-segment" && len(records) >= recordsPerSegment {
		s.manifest.Active, records = s.manifest.newName(segmentExtension), nil
	}
	rewriteSegment(s.manifest.Active, records)
	s.manifest.save()
	s.manifest.removeUnlistedFiles()
	s.appendTo(s.manifest.Active, len(records))
}

func rewriteSegment(name string, records []record) {
	if bug == "recovery-rewrites-in-place" {
		exitOnError(writeDurably(name, encode(records)))
		return
	}
	if bug == "leftover-file-blocks-recovery" {
		file, err := os.OpenFile(recoveryFile, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		exitOnError(err)
		exitOnError(file.Close())
	}
	replace(name, recoveryFile, encode(records))
}
