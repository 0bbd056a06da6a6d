package porcupine

import (
	"context"
	"fmt"
	"sort"
	"sync"
	"time"
)

const (
	// explainedMax is the number of violations that are explained.
	explainedMax = 5
	// stepsShown is the number of legal steps in an explanation.
	stepsShown = 4
	// defaultExplanationTimeout applies if the check had no timeout.
	defaultExplanationTimeout = 30 * time.Second
)

// A deadEnd is the end of the longest legal order of an illegal partition, from which the squall process words the
// violation. Operations are indexes into the history's entries.
type deadEnd struct {
	// Hidden is the number of operations in the order before the first of Steps, and State is the state after them.
	Hidden int         `json:"hidden"`
	State  string      `json:"state"`
	Steps  []legalStep `json:"steps"`
	// Stuck is the operation that returns first among those that are not in the order.
	Stuck int `json:"stuck"`
}

type legalStep struct {
	Operation int    `json:"operation"`
	State     string `json:"state"`
}

// An explainer finds the dead ends of a Go model. That calls the model again, so it happens only on demand, and only once.
type explainer struct {
	model   *Model
	history history
	timeout time.Duration
	illegal []partitionResult

	once     sync.Once
	deadEnds []deadEnd
	err      error
}

// findDeadEnds returns the dead ends of the first illegal partitions. Its error includes a summary of the first violation.
func (e *explainer) findDeadEnds() ([]deadEnd, error) {
	if e == nil || len(e.illegal) == 0 {
		return []deadEnd{}, nil
	}
	e.once.Do(func() {
		sort.Slice(e.illegal, func(one, other int) bool { return e.illegal[one].start < e.illegal[other].start })
		if e.deadEnds, e.err = e.replayAll(); e.err != nil {
			e.deadEnds, e.err = []deadEnd{}, e.summary(e.err)
		}
	})
	return e.deadEnds, e.err
}

func (e *explainer) replayAll() ([]deadEnd, error) {
	timeout := e.timeout
	if timeout <= 0 {
		timeout = defaultExplanationTimeout
	}
	ctx, cancel := withTimeout(timeout)
	defer cancel()
	outcomes := make(chan outcome[[]deadEnd], 1)
	go runModel(outcomes, func() (ends []deadEnd, _ error) {
		for index := 0; index < len(e.illegal) && index < explainedMax; index++ {
			ends = append(ends, e.replay(ctx, e.illegal[index]))
		}
		return ends, nil
	})
	var finished outcome[[]deadEnd]
	select {
	case finished = <-outcomes:
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return nil, fmt.Errorf("the timeout of %v was reached", timeout)
	}
	return finished.value, finished.err
}

// replay applies a partition's longest legal order. It describes each state before the next step, which may mutate it.
func (e *explainer) replay(ctx context.Context, found partitionResult) deadEnd {
	bound := boundModel{ctx, e.model, e.history.entries[found.start:found.end]}
	shown := shownSteps(&bound, found.order)
	end := deadEnd{Steps: []legalStep{}, Stuck: found.start + stuckOperation(bound.entries, found.order)}
	if len(shown) > 0 {
		end.Hidden = shown[0]
	}
	state := e.model.Init()
	describe := func() string { return describeValue(e.model.DescribeState, state) }
	for place := 0; ; place++ {
		if place == end.Hidden {
			end.State = describe()
		}
		if len(shown) == 0 {
			return end
		}
		var isLegal bool
		if isLegal, state = bound.apply(state, found.order[place]); !isLegal {
			panic(errUnrepeatable)
		}
		if place == shown[0] {
			end.Steps, shown = append(end.Steps, legalStep{found.start + found.order[place], describe()}), shown[1:]
		}
	}
}

// shownSteps returns the places in an order of the steps that an explanation shows. These are the last updates, and for
// each the first read of its state to return, if that proves that the update took effect before it returned:
//
//	write 2     ├──────────────────────────┤
//	read -> 2      ├──┤
//	read -> 1              ├──┤               Without the first read, this one would be legal.
func shownSteps(bound *boundModel, order []int) (shown []int) {
	entryAt := func(place int) *entry { return &bound.entries[order[place]] }
	read := none
	for place := len(order) - 1; place >= 0 && len(shown) < stepsShown; place-- {
		own := entryAt(place)
		if bound.model.ReadOnly != nil && bound.model.ReadOnly(own.Input, own.Output) {
			if read == none || own.Return <= entryAt(read).Return {
				read = place
			}
			continue
		}
		if read != none && entryAt(read).Return < own.Return {
			shown = append(shown, read)
		}
		shown, read = append(shown, place), none
	}
	sort.Ints(shown)
	return shown
}

// stuckOperation returns the operation that returns first among those that are not in an incomplete order.
func stuckOperation(entries []entry, order []int) int {
	isPlaced := make([]bool, len(entries))
	for _, operation := range order {
		isPlaced[operation] = true
	}
	stuck := none
	for operation := range entries {
		if !isPlaced[operation] && (stuck == none || entries[operation].Return < entries[stuck].Return) {
			stuck = operation
		}
	}
	return stuck
}

// summary names the operation at which the first illegal partition's order ends, and says why there is nothing more.
func (e *explainer) summary(cause error) error {
	found := e.illegal[0]
	entries := e.history.entries[found.start:found.end]
	next := entries[stuckOperation(entries, found.order)]
	return fmt.Errorf("the longest legal order of partition %d has length %d, and cannot continue with %s (client %d, call %d); "+
		"no detailed explanation is available: %w",
		next.partition, len(found.order), describeOperation(e.model, next.Operation), next.ClientId, next.Call, cause)
}

// texts has the squall process word the violations. It sends only their operations.
func (e *explainer) texts() (texts []string, _ error) {
	ends, err := e.findDeadEnds()
	if len(ends) == 0 {
		return nil, err
	}
	var few history
	keep := func(operation int) int {
		few.entries = append(few.entries, e.history.entries[operation])
		return len(few.entries) - 1
	}
	renumbered := make([]deadEnd, len(ends))
	for index, end := range ends {
		renumbered[index] = deadEnd{end.Hidden, end.State, []legalStep{}, keep(end.Stuck)}
		for _, step := range end.Steps {
			renumbered[index].Steps = append(renumbered[index].Steps, legalStep{keep(step.Operation), step.State})
		}
	}
	lines, err := few.lines(few.origin(), func(line []byte, index int) []byte {
		return appendText(append(line, `,"description":`...), describeOperation(e.model, few.entries[index].Operation))
	})
	if err == nil {
		_, err = request(map[string]any{"explain": renumbered}, lines, &texts)
	}
	if err != nil {
		return nil, e.summary(err)
	}
	return texts, nil
}
