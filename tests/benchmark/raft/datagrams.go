// Messages between servers with --udp: one datagram each, which may be lost, reordered or repeated. Raft's own messages
// tolerate all of that, but a client's request must be executed only once.

package main

import (
	"encoding/json"
	"net"
	"net/http"
)

const datagramBytesMax = 65535

type datagrams struct {
	socket    net.PacketConn
	addresses []string
	outbox    []datagram
	bootTerm  int
	seen      map[requestID]bool
	highest   map[requestID]int // the highest sequence number from each process
}

type datagram struct {
	to   int
	data []byte
}

func (s *server) listenForDatagrams(addresses []string) {
	socket, err := net.ListenPacket("udp", addresses[s.id-1])
	exitOnError(err)
	s.datagrams = &datagrams{socket, addresses, nil, s.state.Term, map[requestID]bool{}, map[requestID]int{}}
	go func() {
		buffer := make([]byte, datagramBytesMax)
		for {
			var m message
			if length, _, err := socket.ReadFrom(buffer); err == nil && json.Unmarshal(buffer[:length], &m) == nil {
				s.events <- func() { s.receiveDatagram(m) }
			}
		}
	}()
}

func (s *server) receiveDatagram(m message) {
	if d := s.datagrams; m.Kind == clientRequest && m.Request.Command != nil {
		id := m.Request.ID
		// The process before the restart may have executed a request for one of its terms.
		if m.Term <= d.bootTerm || d.seen[id] && bug != "repeated-request-executed" {
			return
		}
		d.seen[id] = true
		process := requestID{Server: id.Server, Boot: id.Boot}
		if bug == "late-request-taken-for-repeat" && id.Sequence < d.highest[process] {
			s.reply(m.Request, result{Status: http.StatusOK})
			return
		}
		d.highest[process] = max(d.highest[process], id.Sequence)
	}
	s.receive(m)
}

func (d *datagrams) flush() {
	for _, waiting := range d.outbox {
		address, err := net.ResolveUDPAddr("udp", d.addresses[waiting.to-1])
		exitOnError(err)
		d.socket.WriteTo(waiting.data, address)
	}
	d.outbox = nil
}
