// Package porcupine declares the two types that the adapter in examples/models/go uses, so that it type-checks without a download.
package porcupine

// Operation is an operation with its result.
type Operation struct {
	ClientId      int
	Input, Output any
}

// Model is a sequential specification.
type Model struct {
	Partition func([]Operation) [][]Operation
	Init      func() any
	Step      func(state, input, output any) (bool, any)
	Equal     func(one, other any) bool

	DescribeOperation func(input, output any) string
	DescribeState     func(state any) string
}
