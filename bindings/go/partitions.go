package porcupine

import (
	"errors"
	"fmt"
	"runtime/debug"
	"time"
)

// A partitionResult is the verdict on one partition.
type partitionResult struct {
	result CheckResult
	// reason says why the result is Unknown.
	reason string
	// order is the longest legal order that was found, as indexes into the partition.
	order []int
	// start and end are the partition's range in the history's entries.
	start, end int
}

var verdictNames = map[CheckResult]string{Ok: "valid", Illegal: "invalid", Unknown: "unknown"}

// checkPartitions checks a history against a Go model. All partitions run concurrently, so that a slow partition cannot
// hide a violation in another. Unless the check is verbose, it stops at the first violation.
func checkPartitions(model *Model, h history, timeout time.Duration, isVerbose bool) (LinearizationInfo, error) {
	info := LinearizationInfo{history: h, answer: linearizability("vacuous", "the history is empty: nothing to check")}
	if err := validate(model, h); err != nil || len(h.entries) == 0 {
		return info, err
	}
	ctx, cancel := withTimeout(timeout)
	defer cancel()
	outcomes := make(chan outcome[partitionResult], h.partitions)
	account := newMemoryAccount(model.MemoryBytes, h.partitions)
	ranges := h.partitionRanges()
	for _, own := range ranges {
		start, end, memory := own[0], own[1], account
		go runModel(outcomes, func() (partitionResult, error) {
			defer memory.release()
			if isCanceled(ctx) {
				return partitionResult{result: Unknown}, nil
			}
			found := checkPartition(ctx, model, h.entries[start:end], &memory)
			found.start, found.end = start, end
			return found, nil
		})
	}
	info.explainer = &explainer{model: model, history: h, timeout: timeout}
	for range ranges {
		var finished outcome[partitionResult]
		select {
		case finished = <-outcomes:
		case <-ctx.Done():
		}
		// A canceled step may report a legal operation as illegal, so later results do not count.
		if ctx.Err() != nil {
			info.answer.add(timedOut(timeout))
			break
		}
		if finished.err != nil {
			return info, finished.err
		}
		info.answer.add(finished.value.answer())
		if finished.value.result == Illegal {
			if !isVerbose {
				break
			}
			info.explainer.illegal = append(info.explainer.illegal, finished.value)
		}
	}
	return info, nil
}

func validate(model *Model, h history) error {
	if model.Init == nil || (model.Step == nil && model.StepContext == nil) {
		return errors.New("the model needs Init and Step, or BuiltIn")
	}
	if model.MemoryBytes < 0 {
		return errors.New("Model.MemoryBytes is negative; set a positive limit, or 0 for the default")
	}
	for index := range h.entries {
		if err := h.entries[index].validateInterval(); err != nil {
			return err
		}
	}
	return nil
}

func (found partitionResult) answer() checkAnswer {
	positions := make([]int, len(found.order))
	for index, operation := range found.order {
		positions[index] = found.start + operation
	}
	answer := linearizability(verdictNames[found.result], found.reason)
	answer.Orders = []partitionOrder{{Operations: positions, IsComplete: found.result == Ok, IsLongest: found.result != Unknown}}
	return answer
}

type outcome[T any] struct {
	value T
	err   error
}

// runModel runs a function that calls the model, and sends exactly one outcome, even if the function does not return.
func runModel[T any](outcomes chan<- outcome[T], run func() (T, error)) {
	end := outcome[T]{err: errors.New("the model exited its goroutine, for example by calling t.Fatal")}
	defer func() {
		if cause := recover(); cause == errUnrepeatable {
			end.err = errUnrepeatable
		} else if cause != nil {
			end.err = fmt.Errorf("the model panicked: %v\n\n%s", cause, debug.Stack())
		}
		outcomes <- end
	}()
	end.value, end.err = run()
}
