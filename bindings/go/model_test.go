package porcupine_test

import (
	"math"
	"math/rand"
	"reflect"
	"runtime"
	"testing"

	"squall/porcupine"
)

// stepCounter increments a counter in place, or reads it if the operation has an output.
func stepCounter(counter *int, output any) bool {
	if output == nil {
		*counter++
	}
	return output == nil || output == *counter
}

func TestHiddenMutationIsNeverOk(t *testing.T) {
	type large struct {
		counter int
		padding [100_001]bool
	}
	models := map[string]porcupine.Model{
		"closure": {
			Init: func() any {
				counter := 0
				return func(output any) bool { return stepCounter(&counter, output) }
			},
			Step: func(state, _, output any) (bool, any) { return state.(func(any) bool)(output), state },
		},
		"large state": {
			Init:  func() any { return &large{} },
			Step:  func(state, _, output any) (bool, any) { return stepCounter(&state.(*large).counter, output), state },
			Equal: func(_, _ any) bool { return false },
		},
	}
	// The counter reaches 4 only if the search applies both orders of the increments to the same state.
	history := []porcupine.Operation{{Input: 1}, {Input: 2}, {Call: 1, Output: 4, Return: 1}}
	for name, model := range models {
		t.Run(name, func(t *testing.T) {
			expectPanic(t, "copy a state", func() { t.Error(porcupine.CheckOperationsTimeout(model, history, 0)) })
		})
	}
}

func TestAMutatedSharedInitialStateIsAnError(t *testing.T) {
	for name, history := range map[string][]porcupine.Operation{
		"valid":   {{Output: 1}, {}, {Call: 1, Output: 1, Return: 1}},
		"invalid": {{}, {Call: 1, Output: 2, Return: 1}, {Call: 1, Output: 2, Return: 1}},
	} {
		counter := 0
		model := porcupine.Model{
			Init: func() any { return &counter },
			Step: func(state, _, output any) (bool, any) { return stepCounter(state.(*int), output), state },
		}
		t.Run(name, func(t *testing.T) {
			expectPanic(t, "copy a state", func() { t.Error(porcupine.CheckOperationsTimeout(model, history, 0)) })
		})
	}
}

func TestAWrongReadOnlyIsNeverOk(t *testing.T) {
	model := porcupine.Model{
		Init: func() any { return 0 },
		Step: func(state, _, output any) (bool, any) {
			counter := state.(int)
			isLegal := stepCounter(&counter, output)
			return isLegal, counter
		},
		ReadOnly: func(_, _ any) bool { return true },
	}
	history := append(make([]porcupine.Operation, 30), porcupine.Operation{Call: 1, Output: 0, Return: 1})
	expectPanic(t, "ReadOnly", func() { t.Error(porcupine.CheckOperationsTimeout(model, history, 0)) })
}

func TestAModelThatExitsItsGoroutineIsAnError(t *testing.T) {
	model := queueModel
	model.Init = func() any {
		runtime.Goexit()
		return nil
	}
	expectPanic(t, "t.Fatal", func() { porcupine.CheckOperations(model, sequence(request{element: 1}, nil)) })
}

// registerHistory has many equal timestamps and some unfinished writes. With an odd seed, its last read is illegal.
func registerHistory(seed int64) (history []porcupine.Operation) {
	random, value := rand.New(rand.NewSource(seed)), 0
	for now := int64(0); now < 80; now++ {
		operation := porcupine.Operation{Call: now - random.Int63n(9), Output: value, Return: now + random.Int63n(9)}
		if random.Intn(2) == 0 {
			value = random.Intn(20)
			operation.Input, operation.Output = value, nil
			if random.Intn(20) == 0 {
				operation.Return = math.MaxInt64
			}
		}
		history = append(history, operation)
	}
	if seed%2 == 1 {
		value = -1
	}
	return append(history, porcupine.Operation{Call: 100, Output: value, Return: 100})
}

var registerModel = porcupine.Model{
	Init: func() any { return 0 },
	Step: func(state, input, output any) (bool, any) {
		if input != nil {
			return true, input
		}
		return state == output, state
	},
}

func TestACheckIsReproducible(t *testing.T) {
	type run struct {
		result porcupine.CheckResult
		orders [][][]int
		steps  int
	}
	check := func(seed, memoryBytes int64) (own run) {
		model := porcupine.Model{
			Init: func() any { return 0 },
			Step: func(state, input, output any) (bool, any) {
				own.steps++
				return registerModel.Step(state, input, output)
			},
			MemoryBytes: memoryBytes,
		}
		result, info := porcupine.CheckOperationsVerbose(model, registerHistory(seed), 0)
		own.result, own.orders = result, info.PartialLinearizations()
		return own
	}
	results := map[porcupine.CheckResult]bool{}
	for seed := int64(0); seed < 10; seed++ {
		for _, memoryBytes := range []int64{0, 200_000} {
			first, second := check(seed, memoryBytes), check(seed, memoryBytes)
			if !reflect.DeepEqual(first, second) {
				t.Fatalf("seed %d: first %v, then %v", seed, first, second)
			}
			results[first.result] = true
		}
	}
	if len(results) != 3 {
		t.Errorf("not all results occurred: %v", results)
	}
}
