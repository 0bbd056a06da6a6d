package porcupine

import (
	"fmt"
	"strings"
)

// A LinearizationInfo holds a checked history with its verdict. The zero value has no history.
type LinearizationInfo struct {
	history history
	// The name of a built-in model.
	name        string
	answer      checkAnswer
	annotations []Annotation
	// explainer is nil for a built-in model, whose answer already has the violations.
	explainer *explainer
}

// A LegalOrder is an ordering of one partition's operations that the model allows and that respects real-time order.
type LegalOrder struct {
	// Partition is the partition index. With a built-in model, each key is a partition, numbered in order of first use.
	Partition  int
	Operations []Operation
	// IsComplete is true if the order is a linearization of the partition.
	IsComplete bool
	// IsLongest is false if the search hit a limit, so a longer order may exist.
	IsLongest bool
	ids       []int
}

func (li LinearizationInfo) result() CheckResult {
	switch li.answer.Verdict {
	case "valid", "vacuous":
		return Ok
	case "invalid":
		return Illegal
	}
	return Unknown
}

// Explanation returns a human-readable verdict, with a diagram of the few operations that prove a violation.
//
// For a Go model, the first call of Explanation or [Visualize] calls the model again, to describe its states.
func (li *LinearizationInfo) Explanation() string {
	answer := li.answer
	texts, err := li.explainer.texts()
	if err != nil {
		answer.Reason = err.Error()
	}
	for _, violation := range answer.Violations {
		texts = append(texts, violation.Text)
	}
	parts := []string{fmt.Sprintf("%s: %d operations", answer.Verdict, len(li.history.entries))}
	if answer.Reason != "" {
		parts[0] += "; " + answer.Reason
	}
	for _, text := range texts {
		parts = append(parts, strings.TrimRight(text, "\n"))
	}
	return strings.Join(parts, "\n\n")
}

// LongestOrders returns the longest legal order of each partition that has at least one legal operation. Some orders may
// be missing if the check timed out.
func (li *LinearizationInfo) LongestOrders() []LegalOrder {
	byPartition := make([][]LegalOrder, li.history.partitions)
	for _, found := range li.answer.Orders {
		order := LegalOrder{IsComplete: found.IsComplete, IsLongest: found.IsLongest}
		for _, position := range found.Operations {
			entry := &li.history.entries[position]
			order.Partition = entry.partition
			order.Operations, order.ids = append(order.Operations, entry.Operation), append(order.ids, entry.id)
		}
		if len(order.ids) > 0 {
			byPartition[order.Partition] = append(byPartition[order.Partition], order)
		}
	}
	var orders []LegalOrder
	for _, own := range byPartition {
		orders = append(orders, own...)
	}
	return orders
}

// PartialLinearizations returns each partition's order from [LinearizationInfo.LongestOrders], as operation indexes
// within the partition. Unlike Porcupine, it omits shorter orders.
func (li *LinearizationInfo) PartialLinearizations() [][][]int {
	partitions := make([][][]int, li.history.partitions)
	for _, order := range li.LongestOrders() {
		partitions[order.Partition] = append(partitions[order.Partition], order.ids)
	}
	return partitions
}

// PartialLinearizationsOperations is like [LinearizationInfo.PartialLinearizations], but returns operations, not indexes.
func (li *LinearizationInfo) PartialLinearizationsOperations() [][][]Operation {
	partitions := make([][][]Operation, li.history.partitions)
	for _, order := range li.LongestOrders() {
		partitions[order.Partition] = append(partitions[order.Partition], order.Operations)
	}
	return partitions
}
