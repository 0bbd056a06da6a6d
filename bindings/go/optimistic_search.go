package porcupine

import (
	"context"
	"reflect"
)

// An optimisticSearch is a [plainSearch] that assumes that the model never mutates a state, which saves the cost of a
// [stateTable]. If the type of a state allows mutation, the result must be confirmed: a linearization by replaying it, and
// anything else by searching again with a stateTable.
type optimisticSearch struct {
	search
	direct *directStates
	// isConfirming is true once the second search has started, and firstWork is the work of the first.
	isConfirming bool
	firstWork    int64
}

func newOptimisticSearch(ctx context.Context, model *Model, entries []entry) *optimisticSearch {
	direct := &directStates{boundModel: boundModel{ctx, model, entries}}
	return &optimisticSearch{search: newPlainSearch[any](entries, direct), direct: direct}
}

func (s *optimisticSearch) advance() CheckResult {
	direct := s.direct
	if s.isConfirming {
		result := s.search.advance()
		if result == Ok {
			direct.mustAllow(s.longestOrder())
		}
		return result
	}
	result, isReliable := s.tryAdvance()
	if isReliable || isCanceled(direct.ctx) {
		return result
	}
	if result == Ok && fingerprint(direct.model.Init()) != direct.initialFingerprint {
		// The replay failed, and a second search would start from a mutated initial state too.
		panic(errUnrepeatable)
	}
	s.isConfirming, s.firstWork = true, s.search.cost().work
	s.search = newPlainSearch[int](direct.entries, newStateTable(direct.ctx, direct.model, direct.entries))
	return Unknown
}

func (s *optimisticSearch) cost() cost {
	return s.search.cost().plus(cost{work: s.firstWork})
}

func (s *optimisticSearch) tryAdvance() (result CheckResult, isReliable bool) {
	defer func() {
		// A mutated state can make the model panic. A panic with another cause recurs in the second search.
		if !isReliable && s.direct.isMutable {
			_ = recover()
		}
	}()
	result = s.search.advance()
	if result == Unknown || !s.direct.isMutable {
		return result, true
	}
	order := s.search.longestOrder()
	// Mutation is harmless if no state was used twice: all steps are in the order, except for an illegal last one.
	if result == Illegal {
		return result, s.direct.steps == len(order)+1
	}
	return result, s.direct.steps == len(order) || s.direct.allows(order)
}

// directStates is the [stateSpace] of the model's own values.
type directStates struct {
	boundModel
	steps              int
	initialFingerprint uint64
	// isMutable is true if any state so far could be mutated. lastType is the most recent type that was examined.
	isMutable bool
	lastType  reflect.Type
}

func (d *directStates) initial() any {
	state := d.model.Init()
	d.initialFingerprint = fingerprint(state)
	return state
}

func (d *directStates) step(state any, operation int) (any, bool) {
	if own := reflect.TypeOf(state); !d.isMutable && own != d.lastType {
		d.isMutable, d.lastType = hasReferences(own), own
	}
	d.steps++
	isLegal, next := d.apply(state, operation)
	return next, isLegal
}

func (d *directStates) areEqual(one, other any) bool {
	return areEqual(d.model.Equal, one, other)
}

func (d *directStates) hash(state any) uint64 {
	if d.model.Hash == nil {
		return 0
	}
	return d.model.Hash(state)
}

func (d *directStates) cost() cost {
	return cost{}
}

// hasReferences returns true if copies of a value of this type can share mutable memory.
func hasReferences(own reflect.Type) bool {
	if own == nil {
		return false
	}
	switch own.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface, reflect.Func, reflect.Chan, reflect.UnsafePointer:
		return true
	case reflect.Array:
		return hasReferences(own.Elem())
	case reflect.Struct:
		for index := 0; index < own.NumField(); index++ {
			if hasReferences(own.Field(index).Type) {
				return true
			}
		}
	}
	return false
}
