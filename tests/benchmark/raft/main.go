// Command squall-bench-raft is a linearizable key-value server that uses Raft (Ongaro and Ousterhout, 2014).
//
// The server is correct unless --bug enables one of the mistakes in bugs.tsv. It has no assertions, so that only
// clients can observe a bug. It keeps its files in the working directory.
package main

import (
	_ "embed"
	"flag"
	"log"
	"math/rand"
	"net"
	"strings"
	"time"
)

//go:embed bugs.tsv
var bugTable string

// bug is the name of the enabled bug.
var bug string

func main() {
	id := flag.Int("id", 1, "this server's position in --peers, counted from 1")
	listen := flag.String("listen", "127.0.0.1:8080", "the address for clients")
	peers := flag.String("peers", "127.0.0.1:8081", "the peer addresses of all servers, separated by commas")
	udp := flag.Bool("udp", false, "send messages to peers as datagrams")
	flag.IntVar(&entriesPerSnapshot, "snapshot-entries", 200, "the number of log entries between snapshots")
	flag.StringVar(&bug, "bug", "none", "the bug to enable")
	flag.Parse()
	log.SetFlags(0)
	if bug != "none" && !strings.Contains(bugTable, ".toml\t"+bug+"\t") {
		log.Fatalf("unknown bug %q; see bugs.tsv", bug)
	}
	if entriesPerSnapshot < 1 {
		log.Fatal("--snapshot-entries must be at least 1")
	}
	rand.Seed(time.Now().UnixNano() + int64(*id))

	addresses := strings.Split(*peers, ",")
	server := newServer(*id, addresses)
	if *udp {
		server.listenForDatagrams(addresses)
	} else {
		go accept(addresses[*id-1], server.servePeer)
	}
	go accept(*listen, server.serveClient)
	server.run()
}

// accept serves each connection to the address in its own goroutine.
func accept(address string, serve func(net.Conn)) {
	listener, err := net.Listen("tcp", address)
	exitOnError(err)
	for {
		connection, err := listener.Accept()
		exitOnError(err)
		go func() {
			defer connection.Close()
			serve(connection)
		}()
	}
}

func exitOnError(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func min(a, b int) int {
	if a < b {
		return a
	}
	return b
}

func max(a, b int) int {
	if a > b {
		return a
	}
	return b
}
