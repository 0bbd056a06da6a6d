package porcupine

import "fmt"

// A BuiltIn selects one of Squall's built-in models. Squall's docs/models.md lists the models and their operations.
type BuiltIn struct {
	// Name is the name of the model, such as "kv" or "queue".
	Name string
	// Translate converts an operation's input and output to an [Action]. If it is nil, each input must be an [Action].
	Translate func(input, output any) Action
	// Initial is the value of every register before the first operation. The default is nil.
	Initial any
	// Level is a weaker consistency or isolation level, such as "serializable". The default is linearizability.
	Level string
}

// An Action is an operation in the form that built-in models expect.
type Action struct {
	// Function is the name of the operation, such as "read", "write" or "cas".
	Function string
	// Key identifies the object. Objects with different keys are independent.
	Key string
	// Value is the operation's argument. For a cas, it is []any{old, new}.
	Value any
	// Result is the operation's return value. A cas returns true if it swapped, and a read of an absent key returns nil.
	Result  any
	Outcome Outcome
}

// An Outcome says how an operation ended.
type Outcome int

// The possible outcomes of an operation.
const (
	// Completed means that the operation has returned its result.
	Completed Outcome = iota
	// Failed means that the operation definitely had no effect.
	Failed
	// Indeterminate means that the operation may take effect at any later time or never, for example after a timeout.
	Indeterminate
)

var outcomeNames = map[Outcome]string{Completed: "ok", Failed: "fail", Indeterminate: "info"}

func (builtIn *BuiltIn) translate(operation Operation) (Action, error) {
	if builtIn.Translate != nil {
		return builtIn.Translate(operation.Input, operation.Output), nil
	}
	action, isAction := operation.Input.(Action)
	if !isAction || operation.Output != nil {
		return action, fmt.Errorf("got input %T and output %T; pass an Action and no output, or set BuiltIn.Translate",
			operation.Input, operation.Output)
	}
	return action, nil
}

// appendFields appends the action's JSON fields to its operation's request line.
func (action *Action) appendFields(line []byte) (_ []byte, err error) {
	outcome, isKnown := outcomeNames[action.Outcome]
	if !isKnown {
		return nil, fmt.Errorf("its outcome is %d; expected Completed, Failed or Indeterminate", action.Outcome)
	}
	line = appendText(append(line, `,"outcome":`...), outcome)
	line = appendText(append(line, `,"f":`...), action.Function)
	if action.Key != "" {
		line = appendText(append(line, `,"key":`...), action.Key)
	}
	if line, err = appendValue(append(line, `,"value":`...), action.Value); err != nil {
		return nil, err
	}
	return appendValue(append(line, `,"result":`...), action.Result)
}
