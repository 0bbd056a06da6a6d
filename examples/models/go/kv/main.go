// Command kv serves a porcupine.Model of a map with load-and-delete.
//
//	go mod tidy && go build -o kv-model ./kv && squall check history.json --model-command ./kv-model
package main

import (
	"log"

	"example.com/models/squallmodel"
	"github.com/anishathalye/porcupine"
)

type input struct{ Op, Key, Value string }

type output struct {
	Value string
	Found bool
}

// A key's state is the result that a load would return.
var model = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		byKey := map[string][]porcupine.Operation{}
		for _, operation := range history {
			key := operation.Input.(input).Key
			byKey[key] = append(byKey[key], operation)
		}
		var parts [][]porcupine.Operation
		for _, part := range byKey {
			parts = append(parts, part)
		}
		return parts
	},
	Init: func() any { return output{} },
	Step: func(state, asked, result any) (bool, any) {
		switch asked := asked.(input); asked.Op {
		case "store":
			return true, output{asked.Value, true}
		case "load":
			return result == state, state
		case "load-and-delete":
			return result == state, output{}
		default:
			panic("unknown operation " + asked.Op)
		}
	},
}

func main() {
	isLoad := func(asked input, _ output) bool { return asked.Op == "load" }
	adapter := squallmodel.Adapter[input, output]{Model: model, ReadOnly: isLoad}
	if err := adapter.Serve(); err != nil {
		log.Fatal(err)
	}
}
