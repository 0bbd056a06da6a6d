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
}

// A LegalOrder is a sequence of operations of one partition that the model allows and that respects real time.
type LegalOrder struct {
	// Partition is the index of the partition. Under a built-in model, keys count in the order of their first use.
	Partition  int
	Operations []Operation
	// IsComplete is true if the order is a linearization of the partition.
	IsComplete bool
	// IsLongest is false if the search for the order reached its bound, so that a longer one may exist.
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

// Explanation returns the verdict in words. It draws the few operations that prove a violation.
func (li *LinearizationInfo) Explanation() string {
	parts := []string{fmt.Sprintf("%s: %d operations", li.answer.Verdict, len(li.history.entries))}
	if li.answer.Reason != "" {
		parts[0] += "; " + li.answer.Reason
	}
	for _, violation := range li.answer.Violations {
		parts = append(parts, strings.TrimRight(violation.Text, "\n"))
	}
	return strings.Join(parts, "\n\n")
}

// LongestOrders returns the longest legal order of each partition in which some operation is legal. A check that has timed
// out may lack some.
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

// PartialLinearizations returns the orders of [LinearizationInfo.LongestOrders] for each partition. An operation is its index
// in the partition. Porcupine also lists shorter orders.
func (li *LinearizationInfo) PartialLinearizations() [][][]int {
	partitions := make([][][]int, li.history.partitions)
	for _, order := range li.LongestOrders() {
		partitions[order.Partition] = append(partitions[order.Partition], order.ids)
	}
	return partitions
}

// PartialLinearizationsOperations is [LinearizationInfo.PartialLinearizations] with the operations themselves.
func (li *LinearizationInfo) PartialLinearizationsOperations() [][][]Operation {
	partitions := make([][][]Operation, li.history.partitions)
	for _, order := range li.LongestOrders() {
		partitions[order.Partition] = append(partitions[order.Partition], order.Operations)
	}
	return partitions
}
