package porcupine

import (
	"context"
	"strings"
)

// A NondeterministicModel is a [Model] in which an operation may lead to several states.
type NondeterministicModel struct {
	Partition      func(history []Operation) [][]Operation
	PartitionEvent func(history []Event) [][]Event
	// Init returns the possible initial states.
	Init func() []any
	// Step returns the possible next states, or none if the operation is illegal.
	Step func(state, input, output any) []any
	// StepContext is an alternative to Step that also receives a context.
	StepContext               func(ctx context.Context, state, input, output any) []any
	Equal                     func(state1, state2 any) bool
	Hash                      func(state any) uint64
	DescribeOperation         func(input, output any) string
	DescribeState             func(state any) string
	DescribeOperationMetadata func(info any) string
}

// ToModel returns a deterministic model whose state is the set of all possible states, as a []any.
func (nm *NondeterministicModel) ToModel() Model {
	single := *nm
	model := Model{
		Partition:                 single.Partition,
		PartitionEvent:            single.PartitionEvent,
		Init:                      func() any { return single.union(nil, single.Init()) },
		StepContext:               single.stepAll,
		Equal:                     single.areEqualSets,
		DescribeOperation:         single.DescribeOperation,
		DescribeState:             single.describeAll,
		DescribeOperationMetadata: single.DescribeOperationMetadata,
	}
	model.Step = func(states, input, output any) (bool, any) {
		return single.stepAll(context.Background(), states, input, output)
	}
	if single.Hash != nil {
		model.Hash = single.hashAll
	}
	return model
}

func (nm *NondeterministicModel) stepAll(ctx context.Context, states, input, output any) (bool, any) {
	var next []any
	for _, state := range states.([]any) {
		if ctx.Err() != nil {
			break
		}
		if nm.StepContext != nil {
			next = nm.union(next, nm.StepContext(ctx, state, input, output))
		} else {
			next = nm.union(next, nm.Step(state, input, output))
		}
	}
	if ctx.Err() != nil {
		return false, nil
	}
	return len(next) > 0, next
}

// union adds each of states to set, unless it is already present.
func (nm *NondeterministicModel) union(set, states []any) []any {
	for _, state := range states {
		if !nm.contains(set, state) {
			set = append(set, state)
		}
	}
	return set
}

func (nm *NondeterministicModel) contains(set []any, state any) bool {
	for _, member := range set {
		if areEqual(nm.Equal, member, state) {
			return true
		}
	}
	return false
}

func (nm *NondeterministicModel) areEqualSets(one, other any) bool {
	if len(one.([]any)) != len(other.([]any)) {
		return false
	}
	for _, state := range one.([]any) {
		if !nm.contains(other.([]any), state) {
			return false
		}
	}
	return true
}

// hashAll hashes a set of states by summing their hashes, so that their order does not matter.
func (nm *NondeterministicModel) hashAll(states any) uint64 {
	var sum uint64
	for _, state := range states.([]any) {
		sum += mix(0, nm.Hash(state))
	}
	return sum
}

func (nm *NondeterministicModel) describeAll(states any) string {
	var descriptions []string
	for _, state := range states.([]any) {
		descriptions = append(descriptions, describeValue(nm.DescribeState, state))
	}
	return strings.Join(descriptions, " or ")
}
