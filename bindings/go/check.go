package porcupine

import (
	"context"
	"encoding/json"
	"fmt"
	"time"
)

// CheckOperations reports whether a history is linearizable. It panics if the check hits a resource limit, because the
// verdict is then unknown.
func CheckOperations(model Model, history []Operation) bool {
	return isOk(check(&model, must(fromOperations(&model, history)), 0, false))
}

// CheckOperationsTimeout checks a history with a time limit. A timeout of 0 means no limit.
func CheckOperationsTimeout(model Model, history []Operation, timeout time.Duration) CheckResult {
	return check(&model, must(fromOperations(&model, history)), timeout, false).result()
}

// CheckOperationsVerbose is like [CheckOperationsTimeout], but also returns the explanation, the longest legal orders,
// and the data that [Visualize] needs.
func CheckOperationsVerbose(model Model, history []Operation, timeout time.Duration) (CheckResult, LinearizationInfo) {
	info := check(&model, must(fromOperations(&model, history)), timeout, true)
	return info.result(), info
}

// CheckEvents is [CheckOperations] for events.
func CheckEvents(model Model, history []Event) bool {
	return isOk(check(&model, must(fromEvents(&model, history)), 0, false))
}

// CheckEventsTimeout is [CheckOperationsTimeout] for events.
func CheckEventsTimeout(model Model, history []Event, timeout time.Duration) CheckResult {
	return check(&model, must(fromEvents(&model, history)), timeout, false).result()
}

// CheckEventsVerbose is [CheckOperationsVerbose] for events.
func CheckEventsVerbose(model Model, history []Event, timeout time.Duration) (CheckResult, LinearizationInfo) {
	info := check(&model, must(fromEvents(&model, history)), timeout, true)
	return info.result(), info
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(fmt.Errorf("squall: %w", err))
	}
	return value
}

func isOk(info LinearizationInfo) bool {
	if info.result() == Unknown {
		panic(fmt.Errorf("squall: the verdict is unknown: %s; raise Model.MemoryBytes, or use partitions or a built-in model",
			info.answer.Reason))
	}
	return info.result() == Ok
}

// A checkTask holds the check settings that are sent to the squall process.
type checkTask struct {
	Model       string          `json:"model,omitempty"`
	Level       string          `json:"level,omitempty"`
	Initial     json.RawMessage `json:"initial,omitempty"`
	WantsOrders bool            `json:"wants_orders"`
	TimeoutMs   int64           `json:"timeout_ms,omitempty"`
	MemoryBytes int64           `json:"memory_bytes,omitempty"`
}

// A checkAnswer is a check's result in the squall process's format. Operations are indexes into the history's entries.
type checkAnswer struct {
	Check      string
	Verdict    string
	Reason     string
	Violations []violation
	Orders     []partitionOrder
}

type violation struct {
	Text     string
	Evidence json.RawMessage
}

type partitionOrder struct {
	Operations []int
	IsComplete bool `json:"is_complete"`
	IsLongest  bool `json:"is_longest"`
}

// severity ranks verdicts for merging the partitions' results. Vacuous ranks lowest, so it never masks another verdict.
var severity = map[string]int{"vacuous": 1, "valid": 2, "unknown": 3, "invalid": 4}

// add merges another partition's answer into this one.
func (answer *checkAnswer) add(other checkAnswer) {
	if severity[other.Verdict] > severity[answer.Verdict] {
		answer.Check, answer.Verdict, answer.Reason = other.Check, other.Verdict, other.Reason
	}
	answer.Orders = append(answer.Orders, other.Orders...)
}

func linearizability(verdict, reason string) checkAnswer {
	return checkAnswer{Check: "linearizable", Verdict: verdict, Reason: reason}
}

func timedOut(timeout time.Duration) checkAnswer {
	return linearizability("unknown", fmt.Sprintf("the timeout of %v was reached", timeout))
}

func check(model *Model, h history, timeout time.Duration, isVerbose bool) LinearizationInfo {
	if model.BuiltIn == nil {
		return must(checkPartitions(model, h, timeout, isVerbose))
	}
	task := checkTask{WantsOrders: isVerbose, MemoryBytes: model.MemoryBytes}
	return LinearizationInfo{history: h, name: model.BuiltIn.Name, answer: must(checkBuiltIn(model.BuiltIn, h, task, timeout))}
}

// grace is how long after the timeout the squall process may still send its results.
const grace = time.Second

func checkBuiltIn(builtIn *BuiltIn, h history, task checkTask, timeout time.Duration) (answer checkAnswer, err error) {
	if builtIn.Name == "" {
		return answer, fmt.Errorf("BuiltIn has no Name; `squall list models` shows them")
	}
	task.Model, task.Level = builtIn.Name, builtIn.Level
	if task.Initial, err = appendValue(nil, builtIn.Initial); err != nil {
		return answer, err
	}
	lines, err := h.lines(h.origin(), nil)
	if err != nil {
		return answer, err
	}
	started, err := startCommand()
	if err != nil {
		return answer, err
	}
	defer started.end()
	ctx, cancel := withTimeout(timeout)
	defer cancel()
	if timeout > 0 {
		task.TimeoutMs = timeout.Milliseconds() + 1
		defer time.AfterFunc(time.Until(time.Now().Add(timeout).Add(grace)), started.end).Stop()
	}
	_, err = started.exchange(map[string]any{"check": task}, lines, &answer)
	if ctx.Err() != nil && (err != nil || answer.Verdict == "unknown") {
		return timedOut(timeout), nil
	}
	return answer, err
}

func withTimeout(timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout > 0 {
		return context.WithTimeout(context.Background(), timeout)
	}
	return context.WithCancel(context.Background())
}
