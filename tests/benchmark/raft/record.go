// A record of elections and applied entries, by which tests/benchmark/safety.py judges a run without Squall's help.

package main

import (
	"fmt"
	"hash/fnv"
	"os"
)

var keepsRecord = os.Getenv("BENCHMARK_RECORD") != ""

func recordElection(term int) {
	if keepsRecord {
		fmt.Printf("record elected %d\n", term)
	}
}

// recordApplied describes an entry, and the value that its key has afterwards.
func (s *server) recordApplied(e entry) {
	if !keepsRecord {
		return
	}
	digest := fnv.New64a()
	if e.Command != nil {
		fmt.Fprintf(digest, "%q %q %q", e.Command.Key, e.Command.Value, s.values[e.Command.Key])
	}
	fmt.Printf("record applied %d %d-%x\n", s.applied, e.Term, digest.Sum64())
}
