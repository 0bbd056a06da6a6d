package porcupine

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"strconv"
	"time"
)

// sharesMax is the maximum number of squall processes that check one history's partitions in parallel.
const sharesMax = 8

// A shareEvent reports that a worker has finished or has found a violation.
type shareEvent struct {
	answer      checkAnswer
	err         error
	isViolation bool
}

// checkInShares checks a history against a Go model. A squall process sends one query at a time, so the partitions are
// divided among several processes.
func checkInShares(model *Model, h history, task checkTask, timeout time.Duration) (answer checkAnswer, err error) {
	if model.Init == nil || (model.Step == nil && model.StepContext == nil) {
		return answer, errors.New("the model needs Init and Step, or BuiltIn")
	}
	calls, lines, err := numberCalls(model, h)
	if err != nil {
		return answer, err
	}
	ctx, cancel := withTimeout(timeout)
	defer cancel()
	shares := countShares(h.partitions)
	events := make(chan shareEvent, 2*shares)
	for number := 0; number < shares; number++ {
		started, err := startCommand()
		if err != nil {
			return answer, err
		}
		defer started.end()
		task.Share = &[2]int{number, shares}
		asked := &share{ctx: ctx, model: model, calls: calls, events: events}
		go asked.run(started, task, lines)
	}
	for shares > 0 {
		var event shareEvent
		select {
		case event = <-events:
		case <-ctx.Done():
			event.err = ctx.Err()
		}
		switch {
		case event.err != nil && ctx.Err() != nil:
			answer.add(timedOut(timeout))
			return answer, nil
		case event.err != nil:
			return answer, event.err
		case event.isViolation:
			answer.add(linearizability("invalid", ""))
		default:
			answer.add(event.answer)
			shares--
		}
		if answer.Verdict == "invalid" && !task.WantsOrders {
			break
		}
	}
	return answer, nil
}

// countShares returns the number of workers. It allows two even on a single CPU, so that a slow partition cannot hide a
// violation in another.
func countShares(partitions int) int {
	shares := 1
	for shares < partitions && shares < sharesMax && (shares < 2 || shares < runtime.GOMAXPROCS(0)) {
		shares++
	}
	return shares
}

// numberCalls assigns the same id to operations with the same input and output, so that they share model queries.
func numberCalls(model *Model, h history) (calls []Operation, lines []byte, err error) {
	numbers := map[[2]any]int{}
	number := func(operation Operation) (number int) {
		number = len(calls)
		// Slices and maps cannot be map keys, so each operation that contains one gets its own id.
		defer func() { _ = recover() }()
		call := [2]any{operation.Input, operation.Output}
		if known, isKnown := numbers[call]; isKnown {
			return known
		}
		numbers[call] = number
		return number
	}
	lines, err = h.lines(h.origin(), func(line []byte, index int) []byte {
		entry := &h.entries[index]
		call := number(entry.Operation)
		if call == len(calls) {
			calls = append(calls, entry.Operation)
		}
		line = strconv.AppendInt(append(line, `,"call":{"number":`...), int64(call), 10)
		line = strconv.AppendInt(append(line, `,"partition":`...), int64(entry.partition), 10)
		if model.ReadOnly != nil && model.ReadOnly(entry.Input, entry.Output) {
			line = append(line, `,"read_only":true`...)
		}
		return append(line, '}')
	})
	return calls, lines, err
}

// A share is a worker that responds to the model queries from one squall process.
type share struct {
	ctx    context.Context
	model  *Model
	calls  []Operation
	states *stateTable
	events chan<- shareEvent
}

func (s *share) run(started *command, task checkTask, lines []byte) {
	end := shareEvent{err: errors.New("the model exited its goroutine, for example by calling t.Fatal")}
	defer func() {
		if cause := recover(); cause != nil {
			end.err = fmt.Errorf("the model panicked: %v\n\n%s", cause, debug.Stack())
		}
		s.events <- end
	}()
	end.err = started.exchange(map[string]any{"check": task}, lines, &end.answer, s.reply)
}

func (s *share) reply(question *message) ([]byte, error) {
	switch {
	case s.ctx.Err() != nil:
		return nil, s.ctx.Err()
	case question.Violated:
		s.events <- shareEvent{isViolation: true}
		return nil, nil
	case question.Init:
		s.states = newStateTable(s.ctx, s.model, s.calls)
		return []byte("{\"states\":[0]}\n"), nil
	case question.Describe != nil && question.Describe.Input != nil:
		return textReply(describeOperation(s.model, s.calls[*question.Describe.Input])), nil
	case question.Describe != nil:
		state, err := s.states.value(*question.Describe.State)
		return textReply(describeValue(s.model.DescribeState, state)), err
	}
	next, isLegal, err := s.states.step(question.State, question.Input)
	// A canceled step may report a legal operation as illegal.
	if s.ctx.Err() != nil {
		return nil, s.ctx.Err()
	}
	line := append(make([]byte, 0, 32), `{"states":[`...)
	if isLegal {
		line = strconv.AppendInt(line, int64(next), 10)
	}
	return append(line, "]}\n"...), err
}

func textReply(text string) []byte {
	return append(appendText([]byte(`{"text":`), text), "}\n"...)
}
