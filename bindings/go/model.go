// Package porcupine checks histories for linearizability with Squall. It has the API of
// github.com/anishathalye/porcupine, so a test for that checker needs only this import.
//
// The package runs the command squall. It takes the one that the environment variable SQUALL_BINARY names, or else the one
// in PATH. Porcupine's functions return no errors, so they panic if the command is missing or a history is malformed.
//
// A model in Go stays in the process of the test, and the command asks it for each step. A [BuiltIn] model runs inside the
// command, and is faster.
package porcupine

import "context"

// An Operation is a call and its return. Its interval is closed: operations that touch are concurrent.
type Operation struct {
	// ClientId chooses the lane in a report.
	ClientId int
	Input    any
	// Call is the time of the invocation, in any unit.
	Call   int64
	Output any
	// Return is the time of the return, by the same clock.
	Return int64
	// Metadata appears in the report. No check uses it.
	Metadata any
}

// An EventKind tells a call from a return.
type EventKind bool

// The kinds of events.
const (
	CallEvent   EventKind = false
	ReturnEvent EventKind = true
)

// An Event is a call or a return. The order of the events replaces their times.
type Event struct {
	// ClientId chooses the lane in a report.
	ClientId int
	Kind     EventKind
	// Value is the input of a call, or the output of a return.
	Value any
	// Id is the same for a call and its return.
	Id int
	// Metadata appears in the report. That of a return replaces that of its call.
	Metadata any
}

// A Model says which sequences of operations are legal. It needs Init and one of Step and StepContext, or else BuiltIn.
//
// The functions may be called from several goroutines at once. The same arguments must always give the same result.
type Model struct {
	// Partition splits operations into histories that do not affect each other, such as those of each key.
	Partition func(history []Operation) [][]Operation
	// PartitionEvent does the same for events.
	PartitionEvent func(history []Event) [][]Event
	// Init returns the state of a partition before its first operation.
	Init func() any
	// Step returns true and the next state if the input may have this output in this state.
	Step func(state, input, output any) (bool, any)
	// StepContext replaces Step. Its context is canceled when the check needs no more answers.
	StepContext func(ctx context.Context, state, input, output any) (bool, any)
	// Equal compares two states. The default is ==.
	Equal func(state1, state2 any) bool
	// Hash returns the same number for equal states. Without it, only states with the same content are compared.
	Hash func(state any) uint64
	// DescribeOperation returns the words for an operation in explanations and reports.
	DescribeOperation func(input, output any) string
	// DescribeState returns the words for a state.
	DescribeState func(state any) string
	// DescribeOperationMetadata returns the words for the metadata of an operation.
	DescribeOperationMetadata func(info any) string

	// Porcupine does not have the fields below.

	// ReadOnly returns true for an operation that never changes the state. It makes explanations shorter.
	ReadOnly func(input, output any) bool
	// BuiltIn names a model of the command. It replaces the partitions, the states and the steps above.
	BuiltIn *BuiltIn
	// MemoryBytes bounds the search in each process of the command. The default is 1 GiB.
	MemoryBytes int64
}

// A CheckResult is the verdict on a history.
type CheckResult string

// The verdicts.
const (
	// Unknown means that the check reached its timeout or another bound.
	Unknown CheckResult = "Unknown"
	// Ok means that the history is linearizable.
	Ok CheckResult = "Ok"
	// Illegal means that it is not.
	Illegal CheckResult = "Illegal"
)
