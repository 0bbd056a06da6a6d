// Package squallmodel turns a porcupine.Model into a model program for Squall. Copy this file into your project.
//
// States stay in Go, so they need not be JSON-serializable. Inputs and outputs are decoded by encoding/json.
package squallmodel

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"

	"github.com/anishathalye/porcupine"
)

// Adapter serves a model with input type I and output type O.
type Adapter[I, O any] struct {
	// Model is the model to serve. Convert a porcupine.NondeterministicModel with ToModel.
	// Its Partition must assign each operation independently of the others, as partitioning by key does.
	Model porcupine.Model
	// ReadOnly returns true for an operation that never changes the state. It is optional, and makes checks faster.
	ReadOnly func(input I, output O) bool
	// Unknown is the output to use for operations that never returned. It is required only if the history has any.
	Unknown *O

	states []any
	// State indices, grouped by description.
	similar map[string][]int
	// One representative operation per partition.
	partitions []porcupine.Operation
}

type call struct {
	Input  json.RawMessage
	Output json.RawMessage
}

type question struct {
	call
	Init bool
	Key  *call
	// The state's index and description.
	State string
}

type answer = map[string]any

// Serve responds to Squall's requests until stdin closes.
func (a *Adapter[I, O]) Serve() error {
	questions, answers := json.NewDecoder(bufio.NewReader(os.Stdin)), json.NewEncoder(os.Stdout)
	answers.SetEscapeHTML(false)
	// Keep anything the model prints out of the response stream.
	os.Stdout = os.Stderr
	a.similar = map[string][]int{}
	for {
		var asked question
		if err := questions.Decode(&asked); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		reply, err := a.answer(asked)
		if err != nil {
			reply = answer{"error": err.Error()}
		}
		if err := answers.Encode(reply); err != nil {
			return err
		}
	}
}

func (a *Adapter[I, O]) answer(asked question) (answer, error) {
	if asked.Init {
		return answer{"states": []string{a.name(a.Model.Init())}, "ignores": []string{"process", "times"}}, nil
	}
	if asked.Key != nil {
		asked.call = *asked.Key
	}
	input, output, err := a.decode(asked.call)
	if err != nil {
		return nil, err
	}
	if asked.Key != nil {
		key, err := a.partition(porcupine.Operation{Input: input, Output: output})
		return answer{"key": key, "read_only": a.ReadOnly != nil && a.ReadOnly(input, output)}, err
	}
	var number int
	if _, err := fmt.Sscanf(asked.State, "#%d", &number); err != nil {
		return nil, err
	}
	states := []string{}
	if isLegal, next := a.Model.Step(a.states[number], input, output); isLegal {
		states = append(states, a.name(next))
	}
	return answer{"states": states}, nil
}

// decode rejects unknown fields, because the model would not see them.
func (a *Adapter[I, O]) decode(asked call) (input I, output O, err error) {
	strictly := func(text []byte, target any) error {
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.DisallowUnknownFields()
		return decoder.Decode(target)
	}
	switch err = strictly(asked.Input, &input); {
	case err != nil:
	case asked.Output != nil:
		err = strictly(asked.Output, &output)
	case a.Unknown != nil:
		output = *a.Unknown
	default:
		err = errors.New("an operation never returned; set Adapter.Unknown to the output to use for such operations")
	}
	return input, output, err
}

// name returns the same string for equal states with the same description.
func (a *Adapter[I, O]) name(state any) string {
	description, equal := fmt.Sprint(state), a.Model.Equal
	if a.Model.DescribeState != nil {
		description = a.Model.DescribeState(state)
	}
	if equal == nil {
		equal = reflect.DeepEqual
	}
	for _, number := range a.similar[description] {
		if equal(a.states[number], state) {
			return fmt.Sprintf("#%d %.100s", number, description)
		}
	}
	a.similar[description] = append(a.similar[description], len(a.states))
	a.states = append(a.states, state)
	return fmt.Sprintf("#%d %.100s", len(a.states)-1, description)
}

// partition returns the index of an operation's partition, or nil if the model is not partitioned.
func (a *Adapter[I, O]) partition(operation porcupine.Operation) (any, error) {
	if a.Model.Partition == nil {
		return nil, nil
	}
	// ClientId is reused to hold the partition index.
	operation.ClientId = len(a.partitions)
	all := append(a.partitions, operation)
	parts := a.Model.Partition(append([]porcupine.Operation(nil), all...))
	if len(parts) == len(all) {
		a.partitions = all
		return operation.ClientId, nil
	}
	for _, part := range parts {
		if len(part) == 2 && len(parts) == len(a.partitions) {
			return part[0].ClientId + part[1].ClientId - operation.ClientId, nil
		}
	}
	return nil, errors.New("the model's Partition depends on other operations; set it to nil")
}
