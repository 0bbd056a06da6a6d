package porcupine

import (
	"context"
	"reflect"
)

// These limit the equality checks per state, so that a weak hash does not make the table quadratic. The second applies to
// states that merely result from the same calls, and are less likely to be equal.
const (
	comparedMax        = 64
	comparedByCallsMax = 8
)

// A stateTable is a [stateSpace] that assigns ids to the model's states and caches its steps.
//
// Many models accidentally mutate a state that they returned earlier:
//
//	a := append(queue, 1)
//	b := append(queue, 2) // If queue has spare capacity, a ends with 2 now.
//
// The search backtracks to old states, so the table detects such mutations by fingerprint and recomputes the state.
type stateTable struct {
	boundModel
	// calls maps each operation to the first one with the same input and output.
	calls []int
	// steps maps a state and a call to the next state, or to none.
	steps  map[[2]int]int
	states []numberedState
	// State ids, indexed by fingerprint and by hash.
	byContent, byHash map[uint64][]int
	hasSeenMutation   bool
}

type numberedState struct {
	value       any
	fingerprint uint64
	// hash is the result of Model.Hash. Without that function, it is an order-independent hash of the calls that led here,
	// so that Equal can recognize the results of calls that commute.
	hash uint64
	// The parent state and the call that produced this state. The initial state has id 0 and no parent.
	parent, call int
}

func newStateTable(ctx context.Context, model *Model, entries []entry) *stateTable {
	table := &stateTable{
		boundModel: boundModel{ctx, model, entries},
		calls:      numberCalls(entries),
		steps:      map[[2]int]int{},
		byContent:  map[uint64][]int{},
		byHash:     map[uint64][]int{},
	}
	table.number(model.Init(), none, none)
	return table
}

func numberCalls(entries []entry) []int {
	calls, first := make([]int, len(entries)), map[[2]any]int{}
	number := func(operation int) {
		calls[operation] = operation
		// Slices and maps cannot be map keys, so each operation that contains one stands for itself.
		defer func() { _ = recover() }()
		call := [2]any{entries[operation].Input, entries[operation].Output}
		if known, isKnown := first[call]; isKnown {
			calls[operation] = known
		} else {
			first[call] = operation
		}
	}
	for operation := range entries {
		number(operation)
	}
	return calls
}

func (table *stateTable) initial() int {
	return 0
}

func (table *stateTable) step(state, operation int) (int, bool) {
	call := table.calls[operation]
	next, isKnown := table.steps[[2]int{state, call}]
	if !isKnown {
		next = none
		if isLegal, value := table.apply(table.value(state), call); isLegal {
			next = table.number(value, state, call)
		}
		table.steps[[2]int{state, call}] = next
	}
	return next, next != none
}

// areEqual also recognizes equal states that have different ids.
func (table *stateTable) areEqual(one, other int) bool {
	if one == other {
		return true
	}
	if !table.hasSeenMutation && !areEqual(table.model.Equal, table.states[one].value, table.states[other].value) {
		return false
	}
	// Recomputing the second state may mutate the first.
	first, second := table.value(one), table.value(other)
	return !table.hasSeenMutation || (table.isIntact(one) && areEqual(table.model.Equal, first, second))
}

func (table *stateTable) hash(state int) uint64 {
	if table.model.Hash == nil {
		return 0
	}
	return table.states[state].hash
}

func (table *stateTable) cost() cost {
	const stateBytes, stepBytes = 2 * mapEntryBytes, 5 * wordBytes
	states, steps := int64(len(table.states)), int64(len(table.steps))
	return cost{work: steps * tableWork, bytes: states*stateBytes + steps*stepBytes}
}

// number returns a state's id, assigning the next id if the state is new.
func (table *stateTable) number(value any, parent, call int) int {
	state := numberedState{value: value, fingerprint: fingerprint(value), parent: parent, call: call}
	if known, isKnown := table.find(value, table.byContent[state.fingerprint], comparedMax); isKnown {
		return known
	}
	limit := comparedByCallsMax
	if table.model.Hash != nil {
		state.hash, limit = table.model.Hash(value), comparedMax
	} else if parent != none {
		state.hash = table.states[parent].hash + mix(0, uint64(call))
	}
	number := len(table.states)
	// Only a custom Equal can match states with different contents.
	if table.model.Equal != nil {
		if known, isKnown := table.find(value, table.byHash[state.hash], limit); isKnown {
			return known
		}
		table.byHash[state.hash] = append(table.byHash[state.hash], number)
	}
	table.states = append(table.states, state)
	table.byContent[state.fingerprint] = append(table.byContent[state.fingerprint], number)
	return number
}

// find looks for a state among the most recent candidates. A miss only costs time, because the state gets a second id.
func (table *stateTable) find(value any, candidates []int, limit int) (int, bool) {
	if len(candidates) > limit {
		candidates = candidates[len(candidates)-limit:]
	}
	for _, known := range candidates {
		if areEqual(table.model.Equal, table.states[known].value, value) && table.isIntact(known) {
			return known, true
		}
	}
	return 0, false
}

// isIntact returns true if a state has not changed since the model returned it.
func (table *stateTable) isIntact(number int) bool {
	state := &table.states[number]
	_, isText := state.value.(string)
	return isText || fingerprint(state.value) == state.fingerprint
}

// value returns the state with the given id. If it was mutated, it is recomputed from its nearest intact ancestor.
// It panics with errUnrepeatable if that fails.
func (table *stateTable) value(number int) any {
	var changed []int
	for ; !table.isIntact(number); number = table.states[number].parent {
		if number == 0 {
			table.replace(0, table.model.Init())
			break
		}
		changed = append(changed, number)
	}
	value := table.states[number].value
	for index := len(changed) - 1; index >= 0; index-- {
		var isLegal bool
		if isLegal, value = table.apply(value, table.states[changed[index]].call); !isLegal {
			panic(errUnrepeatable)
		}
		table.replace(changed[index], value)
	}
	return value
}

func (table *stateTable) replace(number int, value any) {
	table.hasSeenMutation = true
	table.states[number].value, table.states[number].fingerprint = value, fingerprint(value)
}

// areEqual compares two states with the model's function, which may be nil.
func areEqual(equal func(any, any) bool, one, other any) (result bool) {
	if equal != nil {
		return equal(one, other)
	}
	// The == operator panics on slices and maps.
	defer func() {
		if recover() != nil {
			result = reflect.DeepEqual(one, other)
		}
	}()
	return one == other
}
