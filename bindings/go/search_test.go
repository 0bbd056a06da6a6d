package porcupine

import (
	"context"
	"flag"
	"math/rand"
	"reflect"
	"sort"
	"strings"
	"testing"
)

var seeds = flag.Int64("seeds", 10_000, "the number of random histories")

// A transition is an arbitrary operation on three states. It maps each state to the next one, or to none if it is illegal.
type transition [3]int

var pureModel = Model{
	Init: func() any { return 0 },
	Step: func(state, input, _ any) (bool, any) {
		next := input.(transition)[state.(int)]
		return next != none, next
	},
	ReadOnly: func(input, _ any) bool { return input == transition{0, none, none} },
}

// These models are equivalent to pureModel.
var equivalentModels = map[string]Model{
	"pure": pureModel,
	"mutating if legal": {
		Init: func() any { return map[string]string{} },
		Step: func(state, input, _ any) (bool, any) {
			values := state.(map[string]string)
			next := input.(transition)[len(values["x"])]
			if next != none {
				values["x"] = strings.Repeat("x", next)
			}
			return next != none, values
		},
	},
	"mutating": {
		Init: func() any { return new(int) },
		Step: func(state, input, _ any) (bool, any) {
			value := state.(*int)
			*value = input.(transition)[*value]
			return *value != none, value
		},
		Equal: reflect.DeepEqual,
	},
	"appending in place": {
		Init: func() any { return make([]int, 1, 16) },
		Step: func(state, input, _ any) (bool, any) {
			next := input.(transition)[last(state)]
			if next == none {
				return false, nil
			}
			return true, append(state.([]int), next)
		},
		Equal: func(one, other any) bool { return last(one) == last(other) },
		Hash:  func(state any) uint64 { return uint64(last(state) / 2) },
	},
}

func last(state any) int {
	log := state.([]int)
	return log[len(log)-1]
}

func randomHistory(random *rand.Rand) []Operation {
	transitions := make([]transition, 2+random.Intn(4))
	for index := range transitions {
		transitions[index] = transition{random.Intn(4) - 1, random.Intn(4) - 1, random.Intn(4) - 1}
	}
	operations := make([]Operation, 1+random.Intn(9))
	for index := range operations {
		call := random.Int63n(12)
		operations[index] = Operation{Input: transitions[random.Intn(len(transitions))], Call: call, Return: call + random.Int63n(8)}
	}
	return operations
}

// stateAfter returns the state after an operation, or none if it cannot follow the operations in the bit set placed.
func stateAfter(operations []Operation, placed, state, next int) int {
	for index, other := range operations {
		isPlaced := placed&(1<<index) != 0
		if (isPlaced && index == next) || (!isPlaced && other.Return < operations[next].Call) {
			return none
		}
	}
	return operations[next].Input.(transition)[state]
}

func longestLength(operations []Operation, placed, state int) (longest int) {
	for index := range operations {
		if next := stateAfter(operations, placed, state, index); next != none {
			if length := 1 + longestLength(operations, placed|1<<index, next); length > longest {
				longest = length
			}
		}
	}
	return longest
}

func isLegalOrder(operations []Operation, order []int) bool {
	placed, state := 0, 0
	for _, index := range order {
		if state = stateAfter(operations, placed, state, index); state == none {
			return false
		}
		placed |= 1 << index
	}
	return true
}

func finish(s search) CheckResult {
	for {
		if result := s.advance(); result != Unknown {
			return result
		}
	}
}

func TestEachSearchAgreesWithBruteForce(t *testing.T) {
	ctx, counts := context.Background(), map[CheckResult]int64{}
	for seed := int64(0); seed < *seeds; seed++ {
		operations := randomHistory(rand.New(rand.NewSource(seed)))
		h, longest, expected := fromPartitions([][]Operation{operations}), longestLength(operations, 0, 0), Illegal
		if longest == len(operations) {
			expected = Ok
		}
		counts[expected]++
		for name, model := range equivalentModels {
			for _, s := range []search{newOptimisticSearch(ctx, &model, h.entries), newPruningSearch(ctx, &model, h.entries)} {
				result := finish(s)
				if order := s.longestOrder(); result != expected || len(order) != longest || !isLegalOrder(operations, order) {
					t.Fatalf("seed %d, %s, %T: got %v with %v, expected %v with length %d", seed, name, s, result, order, expected, longest)
				}
			}
		}
	}
	if counts[Ok] < *seeds/4 || counts[Illegal] < *seeds/4 {
		t.Fatalf("the histories are one-sided: %v", counts)
	}
}

// concurrentThenIllegal returns concurrent operations with the inputs 0 to count - 1, followed by one without an input.
func concurrentThenIllegal(count int) (operations []Operation) {
	for input := 0; input < count; input++ {
		operations = append(operations, Operation{Input: input, Return: 1})
	}
	return append(operations, Operation{Call: 2, Return: 3})
}

func TestEqualStatesAreMergedWithoutAHash(t *testing.T) {
	basket := func(sorted func(items []int) []int) Model {
		return Model{
			Init: func() any { return []int{} },
			Step: func(state, input, _ any) (bool, any) {
				item, isAdd := input.(int)
				return isAdd, append([]int{item}, state.([]int)...)
			},
			Equal: func(one, other any) bool { return reflect.DeepEqual(sorted(one.([]int)), sorted(other.([]int))) },
		}
	}
	sortInPlace := func(items []int) []int {
		sort.Ints(items)
		return items
	}
	lossy := NondeterministicModel{
		Init: func() []any { return []any{nil} },
		Step: func(state, input, _ any) []any {
			if input == nil {
				return nil
			}
			return []any{state, input}
		},
	}
	for name, model := range map[string]Model{
		"sorting a copy":   basket(func(items []int) []int { return sortInPlace(append([]int{}, items...)) }),
		"sorting in place": basket(sortInPlace),
		"nondeterministic": lossy.ToModel(),
	} {
		// This is enough for the 2^10 subsets, but not for the 10! orders.
		model.MemoryBytes = 10_000_000
		if result := CheckOperationsTimeout(model, concurrentThenIllegal(10), 0); result != Illegal {
			t.Errorf("%s: %v", name, result)
		}
	}
}

func TestConcurrentReadsAndIdenticalUpdatesArePruned(t *testing.T) {
	counter := Model{
		Init: func() any { return 0 },
		Step: func(state, input, _ any) (bool, any) {
			if input == "increment" {
				return true, state.(int) + 1
			}
			return input != nil, state
		},
		MemoryBytes: 10_000_000,
	}
	operations := concurrentThenIllegal(80)
	for index := range operations[:40] {
		operations[index].Input = "increment"
	}
	if result := CheckOperationsTimeout(counter, operations, 0); result != Illegal {
		t.Error(result)
	}
}

func TestBlockedPartitionsDoNotHideAViolation(t *testing.T) {
	model := Model{
		Partition: func(operations []Operation) (partitions [][]Operation) {
			for _, operation := range operations {
				partitions = append(partitions, nil, []Operation{operation})
			}
			return partitions
		},
		Init: pureModel.Init,
		StepContext: func(ctx context.Context, state, input, _ any) (bool, any) {
			if input != nil {
				<-ctx.Done()
			}
			return false, state
		},
	}
	if CheckOperations(model, concurrentThenIllegal(100)) {
		t.Error("the history is illegal")
	}
}

func TestAVerdictNeedsNoBinary(t *testing.T) {
	t.Setenv("SQUALL_BINARY", "no-such-squall")
	operations := []Operation{{Input: transition{1, 1, 1}}, {Input: transition{0, none, none}, Call: 1, Return: 1}}
	_, info := CheckOperationsVerbose(pureModel, operations, 0)
	for _, expected := range []string{"invalid", "cannot continue with [0 -1 -1]", "cargo install"} {
		if text := info.Explanation(); !strings.Contains(text, expected) {
			t.Errorf("%q is missing from: %s", expected, text)
		}
	}
}
