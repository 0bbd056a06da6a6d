package porcupine

import "fmt"

// A BuiltIn chooses a model of the command. docs/models.md of Squall lists the models and their operations.
type BuiltIn struct {
	// Name is the name of the model, such as "kv" or "queue".
	Name string
	// Translate says what an operation means to that model. If it is nil, each input must be an [Action].
	Translate func(input, output any) Action
	// Initial is the value of every register before the first operation. The default is nil.
	Initial any
	// Level is a weaker consistency or isolation level, such as "serializable". The default is linearizability.
	Level string
}

// An Action is an operation in the terms of a built-in model.
type Action struct {
	// Function is the name of the operation, such as "read", "write" or "cas".
	Function string
	// Key names the object. Objects do not affect each other.
	Key string
	// Value is the argument. That of a cas is []any{old, new}.
	Value any
	// Result is what the operation returned. That of a cas is true if it has swapped. A read of an absent key returns nil.
	Result  any
	Outcome Outcome
}

// An Outcome says how an operation ended.
type Outcome int

// The outcomes.
const (
	// Completed means that the operation has returned its result.
	Completed Outcome = iota
	// Failed means that the operation certainly had no effect.
	Failed
	// Indeterminate means that it may take effect at any later time, or never, as after a timeout.
	Indeterminate
)

var outcomeNames = map[Outcome]string{Completed: "ok", Failed: "fail", Indeterminate: "info"}

func (builtIn *BuiltIn) translate(operation Operation) (Action, error) {
	if builtIn.Translate != nil {
		return builtIn.Translate(operation.Input, operation.Output), nil
	}
	action, isAction := operation.Input.(Action)
	if !isAction || operation.Output != nil {
		return action, fmt.Errorf("it has a %T and a %T; give an Action and no output, or set BuiltIn.Translate",
			operation.Input, operation.Output)
	}
	return action, nil
}

// appendFields adds the fields of an action to the line of its operation.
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
