package porcupine

import (
	"context"
	"errors"
	"reflect"
)

// comparedMax limits the equality checks per state, so that a weak hash does not make the check quadratic.
const comparedMax = 64

// A stateTable assigns ids to model states, so that the squall process can refer to them.
//
// Many models accidentally mutate a state that they returned earlier:
//
//	a := append(queue, 1)
//	b := append(queue, 2) // If queue has spare capacity, a ends with 2 now.
//
// The search backtracks to old states, so the table detects such mutations by fingerprint and recomputes the state.
type stateTable struct {
	ctx    context.Context
	model  *Model
	calls  []Operation
	states []numberedState
	// State ids, indexed by fingerprint and by the model's own hash.
	byContent, byHash map[uint64][]int
}

type numberedState struct {
	value       any
	fingerprint uint64
	// The parent state and the call that produced this state. The initial state has id 0 and no parent.
	parent, call int
}

var errUnrepeatable = errors.New("the model rejected a step that it allowed earlier; its result must depend only on its arguments")

func newStateTable(ctx context.Context, model *Model, calls []Operation) *stateTable {
	table := &stateTable{ctx: ctx, model: model, calls: calls, byContent: map[uint64][]int{}, byHash: map[uint64][]int{}}
	table.number(model.Init(), 0, 0)
	return table
}

// step returns the id of the state after a call, or false if the call is illegal.
func (table *stateTable) step(state, call int) (int, bool, error) {
	value, err := table.value(state)
	if err != nil {
		return 0, false, err
	}
	isLegal, next := table.apply(value, call)
	if !isLegal {
		return 0, false, nil
	}
	return table.number(next, state, call), true, nil
}

func (table *stateTable) apply(state any, call int) (bool, any) {
	operation := &table.calls[call]
	if table.model.StepContext != nil {
		return table.model.StepContext(table.ctx, state, operation.Input, operation.Output)
	}
	return table.model.Step(state, operation.Input, operation.Output)
}

// number returns a state's id, assigning the next id if the state is new.
func (table *stateTable) number(value any, parent, call int) int {
	content := fingerprint(value)
	known, isKnown := table.find(value, table.byContent[content])
	var hash uint64
	if !isKnown && table.model.Hash != nil {
		hash = table.model.Hash(value)
		known, isKnown = table.find(value, table.byHash[hash])
	}
	if isKnown {
		return known
	}
	number := len(table.states)
	table.states = append(table.states, numberedState{value, content, parent, call})
	table.byContent[content] = append(table.byContent[content], number)
	if table.model.Hash != nil {
		table.byHash[hash] = append(table.byHash[hash], number)
	}
	return number
}

// find looks for a state among the most recent candidates. A miss only costs time, because the state gets a second id.
func (table *stateTable) find(value any, candidates []int) (int, bool) {
	if len(candidates) > comparedMax {
		candidates = candidates[len(candidates)-comparedMax:]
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
func (table *stateTable) value(number int) (any, error) {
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
			return nil, errUnrepeatable
		}
		table.replace(changed[index], value)
	}
	return value, nil
}

func (table *stateTable) replace(number int, value any) {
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
