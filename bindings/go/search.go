package porcupine

import (
	"context"
	"fmt"
	"time"
)

// A search looks for a linearization of one partition.
type search interface {
	// advance makes one move, and returns Unknown until the search has finished.
	advance() CheckResult
	// longestOrder returns the longest legal order so far, as indexes into the partition.
	longestOrder() []int
	// memoryBytes estimates the size of the search's tables, without the contents of the model's states.
	memoryBytes() int64
}

const (
	// The plain search first runs alone for this many moves per operation, which is enough for most histories.
	headStartMoves = 32
	timeSlice      = 500 * time.Microsecond
	// Reading the clock costs about as much as a move.
	movesPerClockRead = 16
)

// checkPartition alternates between two searches until one has a verdict, because either can be exponentially faster than
// the other. If they exceed the memory limit together, the smaller one continues alone.
func checkPartition(ctx context.Context, model *Model, entries []entry, memory *memoryAccount) partitionResult {
	plain := newOptimisticSearch(ctx, model, entries)
	for moves := 0; moves < headStartMoves*len(entries) && memory.reserve(ctx, plain.memoryBytes()); moves++ {
		if result := plain.advance(); result != Unknown {
			return partitionResult{result: result, order: plain.longestOrder()}
		}
	}
	if ctx.Err() != nil {
		return partitionResult{result: Unknown}
	}
	pruning := newPruningSearch(ctx, model, entries)
	unknown := partitionResult{result: Unknown, reason: fmt.Sprintf("the search reached its memory limit of %d bytes", memory.limit)}
	var plainTime, pruningTime time.Duration
	for !isCanceled(ctx) && (plain != nil || pruning != nil) {
		current, spent := search(plain), &plainTime
		if plain == nil || (pruning != nil && plainTime > timeFactor(plain)*pruningTime) {
			current, spent = pruning, &pruningTime
		}
		start := time.Now()
		if result := runSlice(ctx, current); result != Unknown {
			return partitionResult{result: result, order: current.longestOrder()}
		}
		*spent += time.Since(start)
		var plainBytes, pruningBytes int64
		if plain != nil {
			plainBytes = plain.memoryBytes()
		}
		if pruning != nil {
			pruningBytes = pruning.memoryBytes()
		}
		if memory.reserve(ctx, plainBytes+pruningBytes) {
			continue
		}
		if pruning == nil || plainBytes > pruningBytes {
			plain = nil
		} else {
			// Only this search's order is known to be legal before there is a verdict.
			unknown.order, pruning = pruning.longestOrder(), nil
		}
	}
	return unknown
}

// runSlice advances a search for one time slice.
func runSlice(ctx context.Context, s search) CheckResult {
	for start := time.Now(); time.Since(start) < timeSlice && !isCanceled(ctx); {
		for moves := 0; moves < movesPerClockRead && !isCanceled(ctx); moves++ {
			if result := s.advance(); result != Unknown {
				return result
			}
		}
	}
	return Unknown
}

// timeFactor returns how many times as long as the pruning search the plain search runs. A pruning search that does not
// help then adds only a third. It catches up when a violation needs confirming, at which it is usually faster.
func timeFactor(plain *optimisticSearch) time.Duration {
	if plain.isConfirming() {
		return 1
	}
	return 3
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
