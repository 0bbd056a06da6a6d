package store

import (
	"os"
	"sync"
	"testing"
	"time"

	"squall/porcupine"
)

// TestNoAppendIsLost fails, because the store has a race.
func TestNoAppendIsLost(t *testing.T) {
	var store Store
	var history []porcupine.Operation
	var lock sync.Mutex
	began := time.Now()
	record := func(client int, run func() porcupine.Action) {
		call := time.Since(began).Nanoseconds()
		action := run()
		lock.Lock()
		defer lock.Unlock()
		history = append(history, porcupine.Operation{ClientId: client, Input: action, Call: call, Return: time.Since(began).Nanoseconds()})
	}
	var clients sync.WaitGroup
	for client := 0; client < 4; client++ {
		clients.Add(1)
		go func(client int) {
			defer clients.Done()
			for element := 10 * client; element < 10*client+10; element++ {
				record(client, func() porcupine.Action {
					store.Append("list", element)
					return porcupine.Action{Function: "append", Key: "list", Value: element}
				})
				record(client, func() porcupine.Action {
					return porcupine.Action{Function: "read", Key: "list", Result: store.Get("list")}
				})
			}
		}(client)
	}
	clients.Wait()

	model := porcupine.Model{BuiltIn: &porcupine.BuiltIn{Name: "append"}}
	result, info := porcupine.CheckOperationsVerbose(model, history, time.Minute)
	if result == porcupine.Ok {
		return
	}
	info.AddAnnotations([]porcupine.Annotation{{Tag: "test", Description: "four clients start"}})
	report, err := os.CreateTemp(os.Getenv("SQUALL_RESULTS"), "squall-*.html")
	if err != nil {
		t.Fatal(err)
	}
	defer report.Close()
	if err := porcupine.Visualize(model, info, report); err != nil {
		t.Error(err)
	}
	t.Errorf("%s\n\nreport: %s", info.Explanation(), report.Name())
}
