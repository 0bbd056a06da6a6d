// Command squall-bench-store is a linearizable, log-structured key-value server for one machine.
//
// The server is correct unless --bug enables one of the mistakes in bugs.tsv. It has no assertions, and keeps its files
// in the working directory. A disk error ends the process, unless it only affects the output of a compaction.
package main

import (
	_ "embed"
	"flag"
	"log"
	"net/http"
	"strings"
)

//go:embed bugs.tsv
var bugTable string

// bug is the name of the enabled bug.
var bug string

func main() {
	address := flag.String("address", "127.0.0.1:8080", "the server's address")
	checkpoint := flag.Bool("checkpoint", false, "ask the running server for a checkpoint, and exit")
	flag.StringVar(&bug, "bug", "none", "the bug to enable")
	flag.Parse()
	log.SetFlags(0)
	if bug != "none" && !strings.Contains(bugTable, ".toml\t"+bug+"\t") {
		log.Fatalf("unknown bug %q; see bugs.tsv", bug)
	}
	if *checkpoint {
		requestCheckpoint(*address)
		return
	}
	s := &server{store: openStore(), calls: make(chan *call, 1024)}
	go s.run()
	log.Fatal(http.ListenAndServe(*address, s))
}

func requestCheckpoint(address string) {
	response, err := http.Post("http://"+address+checkpointPath, "", nil)
	exitOnError(err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		log.Fatalf("the checkpoint failed with %s; see the server's log", response.Status)
	}
}

func exitOnError(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
