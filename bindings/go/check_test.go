package porcupine_test

import (
	"bytes"
	"compress/zlib"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"squall/porcupine"
)

// A request enqueues an element, or dequeues if the element is 0. Dequeuing from an empty queue returns 0.
type request struct {
	queue   string
	element int
}

// queueState has a slice in an unexported field, which the model below extends in place.
type queueState struct{ elements []int }

var queueModel = porcupine.Model{
	Init: func() any { return queueState{make([]int, 0, 16)} },
	Step: func(state, input, output any) (bool, any) {
		elements := state.(queueState).elements
		if element := input.(request).element; element != 0 {
			return true, queueState{append(elements, element)}
		}
		if len(elements) == 0 {
			return output == 0, state
		}
		return output == elements[0], queueState{elements[1:]}
	},
	Equal: func(one, other any) bool { return reflect.DeepEqual(one, other) },
}

var builtInQueue = porcupine.Model{BuiltIn: &porcupine.BuiltIn{
	Name: "queue",
	Translate: func(input, output any) porcupine.Action {
		asked := input.(request)
		if asked.element != 0 {
			return porcupine.Action{Function: "enqueue", Key: asked.queue, Value: asked.element}
		}
		if output == 0 {
			output = nil
		}
		return porcupine.Action{Function: "dequeue", Key: asked.queue, Result: output}
	},
}}

func byQueue(history []porcupine.Operation) (partitions [][]porcupine.Operation) {
	indices := map[string]int{}
	for _, operation := range history {
		queue := operation.Input.(request).queue
		if _, isKnown := indices[queue]; !isKnown {
			indices[queue], partitions = len(partitions), append(partitions, nil)
		}
		partitions[indices[queue]] = append(partitions[indices[queue]], operation)
	}
	return partitions
}

// sequence builds a sequential history from alternating inputs and outputs.
func sequence(calls ...any) (history []porcupine.Operation) {
	for index := 0; index < len(calls); index += 2 {
		history = append(history, porcupine.Operation{Input: calls[index], Call: int64(index), Output: calls[index+1], Return: int64(index + 1)})
	}
	return history
}

// longestByBruteForce returns the length of the longest legal order on a queue with this content.
func longestByBruteForce(queue []int, left []porcupine.Operation) (longest int) {
next:
	for index, operation := range left {
		for _, other := range left {
			if other.Return < operation.Call {
				continue next
			}
		}
		isLegal, after := queueModel.Step(queueState{append([]int(nil), queue...)}, operation.Input, operation.Output)
		rest := append(append([]porcupine.Operation(nil), left[:index]...), left[index+1:]...)
		if isLegal {
			if length := 1 + longestByBruteForce(after.(queueState).elements, rest); length > longest {
				longest = length
			}
		}
	}
	return longest
}

func TestVerdictsAndOrdersAgreeWithBruteForce(t *testing.T) {
	counts := map[bool]int{}
	for seed := int64(0); seed < 150; seed++ {
		random := rand.New(rand.NewSource(seed))
		var history []porcupine.Operation
		for index := 0; index < 6; index++ {
			call := int64(index + random.Intn(3) - 4)
			operation := porcupine.Operation{Input: request{element: index + 1}, Call: call, Return: call + int64(random.Intn(6))}
			if index > 2 && random.Intn(3) > 0 {
				operation.Input, operation.Output = request{}, random.Intn(4)
			}
			history = append(history, operation)
		}
		longest := longestByBruteForce(nil, history)
		counts[longest == len(history)]++
		for _, model := range []porcupine.Model{queueModel, builtInQueue} {
			result, info := porcupine.CheckOperationsVerbose(model, history, 0)
			order := info.LongestOrders()[0]
			isOk := result == porcupine.Ok
			if isOk != (longest == len(history)) || len(order.Operations) != longest || order.IsComplete != isOk || !order.IsLongest {
				t.Fatalf("seed %d: the longest order has %d operations, but the check says %v, %+v", seed, longest, result, order)
			}
		}
	}
	if counts[true] < 20 || counts[false] < 20 {
		t.Fatalf("the histories are one-sided: %v", counts)
	}
}

func TestPartitionsHaveTheirOwnOrders(t *testing.T) {
	history := sequence(request{"a", 1}, nil, request{"b", 2}, nil, request{"c", 0}, 0, request{"b", 0}, 1, request{"a", 0}, 1)
	partitioned := queueModel
	partitioned.Partition = byQueue
	partitioned.DescribeOperation = func(input, output any) string { return fmt.Sprint("call ", input, output) }
	for _, model := range []porcupine.Model{partitioned, builtInQueue} {
		result, info := porcupine.CheckOperationsVerbose(model, history, 0)
		expected := [][][]int{{{0, 1}}, {{0}}, {{0}}}
		if result != porcupine.Illegal || !reflect.DeepEqual(info.PartialLinearizations(), expected) {
			t.Errorf("%v, %v", result, info.PartialLinearizations())
		}
		if !reflect.DeepEqual(info.PartialLinearizationsOperations()[0][0][1], history[4]) {
			t.Errorf("%v", info.PartialLinearizationsOperations())
		}
		if text := info.Explanation(); !strings.Contains(text, "call {b 0} 1") && !strings.Contains(text, "dequeue b -> 1") {
			t.Error(text)
		}
		if text := info.Explanation(); strings.Contains(text, "no detailed explanation") {
			t.Error(text)
		}
		if porcupine.CheckOperations(model, history) || !porcupine.CheckOperations(model, history[:3]) {
			t.Error("the short check disagrees")
		}
	}
}

func TestEventsAndNondeterminism(t *testing.T) {
	// A write stores one of its two values.
	register := porcupine.NondeterministicModel{
		Init: func() []any { return []any{0} },
		Step: func(state, input, output any) []any {
			if values, isWrite := input.([]any); isWrite {
				return values
			}
			if state == output {
				return []any{state}
			}
			return nil
		},
	}
	events := func(first, second int) []porcupine.Event {
		return []porcupine.Event{
			{Kind: porcupine.CallEvent, Id: 7, Value: []any{1, 2}},
			{Kind: porcupine.CallEvent, Id: 8},
			{Kind: porcupine.ReturnEvent, Id: 8, Value: first},
			{Kind: porcupine.ReturnEvent, Id: 7},
			{Kind: porcupine.CallEvent, Id: 9},
			{Kind: porcupine.ReturnEvent, Id: 9, Value: second},
		}
	}
	for reads, expected := range map[[2]int]bool{{0, 2}: true, {1, 1}: true, {1, 2}: false, {0, 0}: false} {
		if porcupine.CheckEvents(register.ToModel(), events(reads[0], reads[1])) != expected {
			t.Errorf("wrong verdict for the reads %v", reads)
		}
	}
}

func TestAModelMayChangeItsState(t *testing.T) {
	model := porcupine.Model{
		Init: func() any { return map[string]int{} },
		Step: func(state, input, output any) (bool, any) {
			values := state.(map[string]int)
			if input == nil {
				return output == values["x"], values
			}
			values["x"] = input.(int)
			return true, values
		},
	}
	for read, expected := range []bool{false, true, true, false} {
		history := []porcupine.Operation{{Input: 1, Return: 5}, {Input: 2, Return: 5}, {Call: 6, Output: read, Return: math.MaxInt64}}
		if porcupine.CheckOperations(model, history) != expected {
			t.Errorf("wrong verdict for a read of %d", read)
		}
	}
}

func TestBuiltInModelsKeepValuesApart(t *testing.T) {
	type hidden struct{ number int }
	model := porcupine.Model{BuiltIn: &porcupine.BuiltIn{Name: "register"}}
	for _, pair := range [][2]any{{hidden{1}, hidden{2}}, {"\xff", "\xfe"}, {"1", 1}, {map[int]bool{1: true}, map[int]bool{2: true}}, {"\"\n", nil}} {
		for index, read := range pair {
			history := sequence(porcupine.Action{Function: "write", Value: pair[0]}, nil, porcupine.Action{Function: "read", Result: read}, nil)
			if porcupine.CheckOperations(model, history) != (index == 0) {
				t.Errorf("wrong verdict for a write of %#v and a read of %#v", pair[0], read)
			}
		}
	}
	for outcome, expected := range map[porcupine.Outcome]bool{porcupine.Completed: false, porcupine.Failed: false, porcupine.Indeterminate: true} {
		history := sequence(porcupine.Action{Function: "write", Value: 1, Outcome: outcome}, nil,
			porcupine.Action{Function: "read"}, nil, porcupine.Action{Function: "read", Result: 1}, nil)
		if porcupine.CheckOperations(model, history) != expected {
			t.Errorf("wrong verdict for outcome %d", outcome)
		}
	}
}

func TestABoundGivesNoVerdict(t *testing.T) {
	blocked := porcupine.Model{
		Init:        func() any { return 0 },
		StepContext: func(ctx context.Context, state, _, _ any) (bool, any) { <-ctx.Done(); return false, state },
	}
	if result := porcupine.CheckOperationsTimeout(blocked, sequence(1, 1), 50*time.Millisecond); result != porcupine.Unknown {
		t.Error(result)
	}
	history := []porcupine.Operation{{Input: request{}, Call: 2, Output: -1, Return: 3}}
	for element := 1; element < 30; element++ {
		history = append(history, porcupine.Operation{Input: request{element: element}, Return: 1})
	}
	small := queueModel
	small.MemoryBytes = 100_000
	expectPanic(t, "the verdict is unknown", func() { porcupine.CheckOperations(small, history) })
}

func expectPanic(t *testing.T, expected string, run func()) {
	t.Helper()
	defer func() {
		if cause := fmt.Sprint(recover()); !strings.Contains(cause, expected) {
			t.Errorf("expected a panic with %q, not %s", expected, cause)
		}
	}()
	run()
}

func TestAMistakeIsAPanicAndNoVerdict(t *testing.T) {
	expectPanic(t, "before its call", func() { porcupine.CheckOperations(queueModel, []porcupine.Operation{{Call: 1}}) })
	expectPanic(t, "never returns", func() { porcupine.CheckEvents(queueModel, []porcupine.Event{{}}) })
	expectPanic(t, "the model panicked", func() { porcupine.CheckOperations(queueModel, sequence("no request", nil)) })
	expectPanic(t, "queue", func() { porcupine.CheckOperations(porcupine.Model{BuiltIn: &porcupine.BuiltIn{Name: "qeue"}}, nil) })
	t.Setenv("SQUALL_BINARY", "false")
	expectPanic(t, "did not respond", func() { porcupine.CheckOperations(builtInQueue, nil) })
	t.Setenv("SQUALL_BINARY", "no-such-squall")
	expectPanic(t, "cargo install", func() { porcupine.CheckOperations(builtInQueue, nil) })
	if err := porcupine.Visualize(queueModel, porcupine.LinearizationInfo{}, io.Discard); !errors.Is(err, porcupine.ErrNoCommand) {
		t.Error(err)
	}
}

func TestTheReportHasAnnotationsAndMetadataAsText(t *testing.T) {
	const markup = "</script><img src=x>"
	history := sequence(request{element: 1}, nil, request{}, 2)
	history[0].Metadata = "sent to n3"
	_, info := porcupine.CheckOperationsVerbose(queueModel, history, 0)
	info.AddAnnotations([]porcupine.Annotation{{ClientId: 4, Start: -7, End: 2, Description: markup}})
	var page bytes.Buffer
	if err := porcupine.Visualize(queueModel, info, &page); err != nil {
		t.Fatal(err)
	}
	encoded := regexp.MustCompile(`"packed":"([^"]*)"`).FindSubmatch(page.Bytes())[1]
	reader, err := zlib.NewReader(base64.NewDecoder(base64.StdEncoding, bytes.NewReader(encoded)))
	if err != nil {
		t.Fatal(err)
	}
	data, _ := io.ReadAll(reader)
	for _, expected := range []string{markup, "process 4", "sent to n3", "step 1 of the legal order", "not-linearizable"} {
		if !bytes.Contains(data, []byte(expected)) {
			t.Errorf("the report is missing %q: %s", expected, data)
		}
	}
	if strings.Contains(page.String(), "<img") {
		t.Error("an annotation was not HTML-escaped")
	}
}
