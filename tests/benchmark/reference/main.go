// A fixed amount of work whose CPU time says how fast this machine runs a soak at the moment.
//
// Like a soak, it spends its time on ptrace stops, system calls, page faults and computation. It shares no code with Squall, so a
// slower Squall cannot make the machine look slower. Changing it invalidates REFERENCE_S in timing.py, and thus the baseline.
package main

import (
	"hash/fnv"
	"log"
	"os"
	"runtime"
	"syscall"
)

const (
	rounds    = 1200
	pageBytes = 4096
	pages     = 8
)

// Both the tracer and the tracee must stay on their first thread.
func init() {
	runtime.LockOSThread()
}

func main() {
	if len(os.Args) > 1 {
		work()
	} else {
		trace()
	}
}

// trace runs this program again, and stops it at each of its system calls.
func trace() {
	self, err := os.Executable()
	check(err)
	attributes := syscall.ProcAttr{Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{Ptrace: true}}
	tracee, err := syscall.ForkExec(self, []string{self, "work"}, &attributes)
	check(err)
	for {
		var status syscall.WaitStatus
		_, err := syscall.Wait4(tracee, &status, 0, nil)
		check(err)
		if !status.Stopped() {
			if status.ExitStatus() != 0 {
				log.Fatal("the tracee failed")
			}
			return
		}
		check(syscall.PtraceSyscall(tracee, 0))
	}
}

// work sends a page through a pipe into fresh memory, and hashes that memory, in each round.
func work() {
	var pipe [2]int
	check(syscall.Pipe(pipe[:]))
	message := make([]byte, pageBytes)
	hash := fnv.New64a()
	for round := 0; round < rounds; round++ {
		memory, err := syscall.Mmap(-1, 0, pages*pageBytes, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
		check(err)
		_, err = syscall.Write(pipe[1], message)
		check(err)
		_, err = syscall.Read(pipe[0], memory)
		check(err)
		_, err = hash.Write(memory)
		check(err)
		check(syscall.Munmap(memory))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
