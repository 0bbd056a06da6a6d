package porcupine

import (
	"context"
	"fmt"
)

// A search looks for a linearization of one partition.
type search interface {
	// advance makes one move, and returns Unknown until the search has finished.
	advance() CheckResult
	// longestOrder returns the longest legal order so far, as indexes into the partition.
	longestOrder() []int
	cost() cost
}

// A cost is counted instead of measured, so that a check is reproducible.
type cost struct {
	// work estimates the time spent. Its unit is one table lookup.
	work int64
	// bytes estimates the size of the tables, without the contents of the model's states.
	bytes int64
}

func (c cost) plus(other cost) cost {
	return cost{c.work + other.work, c.bytes + other.bytes}
}

const (
	// modelWork is the work of a step or a comparison of states in the plain search.
	modelWork = 16
	// tableWork is the work of adding a step to a [stateTable], which computes up to three fingerprints. It is deliberately
	// high, so that a pruning search that only finds new states takes the smaller part of the time.
	tableWork = 32 * modelWork
	// The plain search first runs alone for this much work per operation, which is enough for most histories.
	headStartWork = 64 * modelWork
)

// checkPartition alternates between two searches until one has a verdict, because either can be exponentially faster than
// the other. If they exceed the memory limit together, the smaller one continues alone.
//
// The result is meaningless if ctx was canceled.
func checkPartition(ctx context.Context, model *Model, entries []entry, memory *memoryAccount) partitionResult {
	var plain search = newOptimisticSearch(ctx, model, entries)
	var plainCost, pruningCost cost
	headStart := headStartWork * int64(len(entries))
	for plainCost.work < headStart && memory.reserve(ctx, plainCost.bytes) {
		if result := plain.advance(); result != Unknown {
			return partitionResult{result: result, order: plain.longestOrder()}
		}
		plainCost = plain.cost()
	}
	unknown := partitionResult{result: Unknown, reason: fmt.Sprintf("the search reached its memory limit of %d bytes", memory.limit)}
	if isCanceled(ctx) {
		return unknown
	}
	pruning := newPruningSearch(ctx, model, entries)
	for plain != nil || pruning != nil {
		current, spent := plain, &plainCost
		if plain == nil || (pruning != nil && headStart+pruningCost.work < plainCost.work) {
			current, spent = pruning, &pruningCost
		}
		if result := current.advance(); result != Unknown {
			return partitionResult{result: result, order: current.longestOrder()}
		}
		*spent = current.cost()
		if memory.reserve(ctx, plainCost.bytes+pruningCost.bytes) {
			continue
		}
		if pruning == nil || plainCost.bytes > pruningCost.bytes {
			plain, plainCost = nil, cost{}
		} else {
			// Only this search's order is known to be legal before there is a verdict.
			unknown.order = pruning.longestOrder()
			pruning, pruningCost = nil, cost{}
		}
	}
	return unknown
}

// isCanceled is for inner loops, because ctx.Err takes a lock that all partitions share.
func isCanceled(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return true
	default:
		return false
	}
}
