package porcupine

import "fmt"

// describeValue returns the words for a state or for metadata. describe may be nil.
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

// describeOperation returns the words for an operation.
func describeOperation(model *Model, operation Operation) (text string) {
	if model.DescribeOperation == nil {
		return fmt.Sprintf("%v -> %v", operation.Input, operation.Output)
	}
	defer showPanic(&text)
	return model.DescribeOperation(operation.Input, operation.Output)
}

// showPanic turns a panic into the description. A missing description must not hide the verdict.
func showPanic(text *string) {
	if cause := recover(); cause != nil {
		*text = fmt.Sprintf("(the description panicked: %v)", cause)
	}
}
