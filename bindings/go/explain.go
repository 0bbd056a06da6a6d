package porcupine

import (
	"context"
	"fmt"
	"sort"
	"strconv"
	"sync"
	"time"
)

const (
	// explainedMax is the number of violations that the squall process explains.
	explainedMax = 5
	// defaultExplanationTimeout applies if the check had no timeout.
	defaultExplanationTimeout = 30 * time.Second
)

// An explainer has the squall process explain the violations of a Go model. That takes a round trip per step, so it
// happens only on demand, and only once.
type explainer struct {
	model   *Model
	history history
	timeout time.Duration
	illegal []partitionResult

	once       sync.Once
	violations []violation
	// summary replaces the violations if the squall process could not provide them.
	summary string
}

// explainedAnswer returns the check's answer with its violations.
func (li *LinearizationInfo) explainedAnswer() checkAnswer {
	answer := li.answer
	if e := li.explainer; e != nil && len(e.illegal) > 0 {
		e.once.Do(e.explain)
		answer.Violations, answer.Reason = e.violations, e.summary
	}
	return answer
}

func (e *explainer) explain() {
	illegal := e.illegal
	sort.Slice(illegal, func(one, other int) bool { return illegal[one].start < illegal[other].start })
	partitions := map[int]bool{}
	for index := 0; index < len(illegal) && index < explainedMax; index++ {
		partitions[e.history.entries[illegal[index].start].partition] = true
	}
	if e.timeout <= 0 {
		e.timeout = defaultExplanationTimeout
	}
	answer, err := checkInSquall(e.model, e.history, partitions, e.timeout)
	e.violations = answer.Violations
	cause := answer.Reason
	switch {
	case len(e.violations) > 0:
		return
	case err != nil:
		cause = err.Error()
	case answer.Verdict != "unknown":
		cause = "a second check found no violation; the model must be deterministic, and inputs and outputs must not change"
	}
	e.summary = fmt.Sprintf("%s; no detailed explanation is available: %s", e.describeDeadEnd(illegal[0]), cause)
}

// describeDeadEnd names the operation at which a partition's longest legal order ends.
func (e *explainer) describeDeadEnd(found partitionResult) string {
	remaining := newFrontier(e.history.entries[found.start:found.end])
	for _, operation := range found.order {
		remaining.place(operation)
	}
	next := remaining.entries[remaining.nextToReturn()]
	return fmt.Sprintf("the longest legal order of partition %d has length %d, and cannot continue with %s (client %d, call %d)",
		next.partition, len(found.order), describeOperation(e.model, next.Operation), next.ClientId, next.Call)
}

// checkInSquall has the squall process check some partitions, and responds to its model queries.
func checkInSquall(model *Model, h history, partitions map[int]bool, timeout time.Duration) (checkAnswer, error) {
	started, err := startCommand()
	if err != nil {
		return checkAnswer{}, err
	}
	defer started.end()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	outcomes := make(chan outcome[checkAnswer], 1)
	go runModel(outcomes, func() (answer checkAnswer, err error) {
		table := newStateTable(ctx, model, h.entries)
		// A violation refers to operations by their index in the whole history, so all are sent. The process checks share
		// 0 of 2, which consists of the partitions with even numbers.
		task := checkTask{Share: &[2]int{0, 2}, MemoryBytes: model.MemoryBytes}
		lines, err := h.lines(h.origin(), func(line []byte, index int) []byte {
			entry, number := &h.entries[index], 1
			if partitions[entry.partition] {
				number = 2 * entry.partition
			}
			line = strconv.AppendInt(append(line, `,"call":{"number":`...), int64(table.calls[index]), 10)
			line = strconv.AppendInt(append(line, `,"partition":`...), int64(number), 10)
			if model.ReadOnly != nil && model.ReadOnly(entry.Input, entry.Output) {
				line = append(line, `,"read_only":true`...)
			}
			return append(line, '}')
		})
		if err != nil {
			return answer, err
		}
		reply := func(query *message) ([]byte, error) { return respond(table, query), ctx.Err() }
		err = started.exchange(map[string]any{"check": task}, lines, &answer, reply)
		return answer, err
	})
	var finished outcome[checkAnswer]
	select {
	case finished = <-outcomes:
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return timedOut(timeout), nil
	}
	return finished.value, finished.err
}

// respond returns the response to a model query, or nil if the message needs none.
func respond(table *stateTable, query *message) []byte {
	switch {
	case query.Violated:
		return nil
	case query.Init:
		return stateReply(table.initial(), true)
	case query.Describe != nil && query.Describe.Input != nil:
		return textReply(describeOperation(table.model, table.entries[*query.Describe.Input].Operation))
	case query.Describe != nil:
		return textReply(describeValue(table.model.DescribeState, table.value(*query.Describe.State)))
	}
	return stateReply(table.step(query.State, query.Input))
}

func stateReply(state int, isLegal bool) []byte {
	line := append(make([]byte, 0, 32), `{"states":[`...)
	if isLegal {
		line = strconv.AppendInt(line, int64(state), 10)
	}
	return append(line, "]}\n"...)
}

func textReply(text string) []byte {
	return append(appendText([]byte(`{"text":`), text), "}\n"...)
}
