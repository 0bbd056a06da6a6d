package porcupine

import "fmt"

// describeValue formats a state or metadata value for display. describe may be nil.
func describeValue(describe func(any) string, value any) (text string) {
	if value == "" && describe == nil {
		return `""`
	}
	if describe == nil {
		return fmt.Sprintf("%v", value)
	}
	defer showPanic(&text)
	return describe(value)
}

// describeOperation formats an operation for display.
func describeOperation(model *Model, operation Operation) (text string) {
	if model.DescribeOperation == nil {
		return fmt.Sprintf("%v -> %v", operation.Input, operation.Output)
	}
	defer showPanic(&text)
	return model.DescribeOperation(operation.Input, operation.Output)
}

// showPanic recovers from a panic and uses it as the description, so that a faulty callback cannot hide the verdict.
func showPanic(text *string) {
	if cause := recover(); cause != nil {
		*text = fmt.Sprintf("(the description panicked: %v)", cause)
	}
}
