package porcupine

import (
	"context"
	"errors"
)

var errUnrepeatable = errors.New("the model rejected a step that it allowed earlier; its result must depend only on its arguments, " +
	"so copy a state before changing it, and check that Equal and ReadOnly agree with Step")

// A boundModel is a model together with the operations and the context of a check.
type boundModel struct {
	ctx     context.Context
	model   *Model
	entries []entry
}

// apply runs one step. Once the check is canceled, it rejects every operation without calling the model.
func (b *boundModel) apply(state any, operation int) (bool, any) {
	if isCanceled(b.ctx) {
		return false, nil
	}
	entry := &b.entries[operation]
	if b.model.StepContext != nil {
		return b.model.StepContext(b.ctx, state, entry.Input, entry.Output)
	}
	return b.model.Step(state, entry.Input, entry.Output)
}

// allows replays an order from a new initial state, and returns true if every step is legal. It uses each state only once,
// so mutation is harmless.
func (b *boundModel) allows(order []int) bool {
	state := b.model.Init()
	for _, operation := range order {
		var isLegal bool
		if isLegal, state = b.apply(state, operation); !isLegal {
			return false
		}
	}
	return true
}

// mustAllow panics unless a linearization can be replayed. A [stateTable] can produce a false one, because it trusts
// Model.Equal and cannot see mutation in a closure or a very large state.
func (b *boundModel) mustAllow(order []int) {
	if !b.allows(order) {
		panic(errUnrepeatable)
	}
}
