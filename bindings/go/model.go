// Package porcupine checks histories for linearizability with Squall. It has the same API as
// github.com/anishathalye/porcupine, so existing tests only need to change their import path.
//
// A Go model is checked in the test process. Explanations, reports and [BuiltIn] models use the squall binary, which is
// found through the SQUALL_BINARY environment variable or else in PATH. Porcupine's check functions do not return errors,
// so they panic if a history is malformed, or if a built-in model needs the binary and it is missing.
package porcupine

import "context"

// An Operation is a call and its return. Its interval is closed, so operations that share an endpoint are concurrent.
type Operation struct {
	// ClientId selects the timeline lane in the report.
	ClientId int
	Input    any
	// Call is the time of the invocation, in any unit.
	Call   int64
	Output any
	// Return is the completion time, on the same clock as Call.
	Return int64
	// Metadata is shown in the report and does not affect the check.
	Metadata any
}

// An EventKind distinguishes calls from returns.
type EventKind bool

// The kinds of events.
const (
	CallEvent   EventKind = false
	ReturnEvent EventKind = true
)

// An Event is a call or a return. Events have no timestamps; their order in the history is used instead.
type Event struct {
	// ClientId selects the timeline lane in the report.
	ClientId int
	Kind     EventKind
	// Value is the input of a call, or the output of a return.
	Value any
	// Id is the same for a call and its return.
	Id int
	// Metadata is shown in the report. A return's metadata overrides its call's.
	Metadata any
}

// A Model defines which operation sequences are legal. Set either BuiltIn, or Init and one of Step and StepContext.
//
// The functions must be deterministic, and may be called concurrently from several goroutines.
type Model struct {
	// Partition splits a history into independent subhistories, for example by key.
	Partition func(history []Operation) [][]Operation
	// PartitionEvent is like Partition, but for event histories.
	PartitionEvent func(history []Event) [][]Event
	// Init returns the state of a partition before its first operation. If Step mutates states, each call must return
	// a new one.
	Init func() any
	// Step reports whether input can produce output in state and, if so, returns the next state.
	Step func(state, input, output any) (bool, any)
	// StepContext is an alternative to Step. Its context is canceled when the checker stops needing the result.
	StepContext func(ctx context.Context, state, input, output any) (bool, any)
	// Equal compares two states. The default is ==.
	Equal func(state1, state2 any) bool
	// Hash must return the same value for equal states. It is optional, and saves calls of Equal.
	Hash func(state any) uint64
	// DescribeOperation formats an operation for explanations and reports.
	DescribeOperation func(input, output any) string
	// DescribeState formats a state for display.
	DescribeState func(state any) string
	// DescribeOperationMetadata formats an operation's metadata for display.
	DescribeOperationMetadata func(info any) string

	// The fields below are Squall extensions that Porcupine does not have.

	// ReadOnly returns true for an operation that never changes the state. Explanations then omit irrelevant reads.
	ReadOnly func(input, output any) bool
	// BuiltIn selects one of Squall's built-in models, replacing the partition, state and step functions above.
	BuiltIn *BuiltIn
	// MemoryBytes limits the memory of a partition's search, not counting the contents of states. The default is 1 GiB.
	MemoryBytes int64
}

// A CheckResult is the verdict on a history.
type CheckResult string

// The verdicts.
const (
	// Unknown means that the check hit its timeout or another limit.
	Unknown CheckResult = "Unknown"
	// Ok means that the history is linearizable.
	Ok CheckResult = "Ok"
	// Illegal means that the history is not linearizable.
	Illegal CheckResult = "Illegal"
)
