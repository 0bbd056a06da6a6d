package porcupine

import (
	"context"
	"sort"
)

// A pruningSearch is a depth-first search that tries operations in return order. It takes two rules from Squall's own
// search (checker/src/search/depth_first.rs):
//
//   - An open operation that is legal and leaves the state unchanged becomes provisional: it counts as linearized there,
//     unless it is placed later to change the state. So n concurrent reads cost n positions instead of 2^n.
//   - Of several open operations with the same input and output, only the first to return is tried.
type pruningSearch struct {
	frontier
	table      *stateTable
	isReadOnly []bool
	// current is the end of the path, and deepest is the end of the path with the longest order so far.
	current, deepest *node
	// deadEnds holds the sets of provisional operations with which a position failed. It also fails with their subsets.
	deadEnds map[position][][]int
	spent    cost
}

type position struct {
	placed setHash
	state  int
}

// A move places an operation, which leads to a state. If that is the same state, the operation was provisional.
type move struct{ operation, state int }

// A node is a position on a search path.
type node struct {
	parent *node
	// move leads from the parent to this node.
	move
	depth int
	// provisional is in call order.
	provisional []int
	untried     []move
}

func (n *node) orderLength() int {
	return n.depth + len(n.provisional)
}

func newPruningSearch(ctx context.Context, model *Model, entries []entry) search {
	s := &pruningSearch{
		frontier:   newFrontier(entries),
		table:      newStateTable(ctx, model, entries),
		isReadOnly: make([]bool, len(entries)),
		deadEnds:   map[position][][]int{},
	}
	for operation, entry := range entries {
		s.isReadOnly[operation] = model.ReadOnly != nil && model.ReadOnly(entry.Input, entry.Output)
	}
	root := &node{move: move{none, s.table.initial()}}
	s.expand(root, nil)
	s.deepest = root
	s.enter(root)
	return s
}

func (s *pruningSearch) advance() CheckResult {
	s.spent.work++
	switch current := s.current; {
	case current.orderLength() == len(s.entries):
		s.table.mustAllow(s.longestOrder())
		return Ok
	case len(current.untried) > 0:
		next := current.untried[0]
		current.untried = current.untried[1:]
		s.spent.bytes -= 2 * wordBytes
		s.try(next)
	case current.parent == nil:
		return Illegal
	default:
		own := position{s.placed, current.state}
		s.deadEnds[own] = append(s.deadEnds[own], current.provisional)
		s.unplace(current.operation)
		s.current = current.parent
	}
	return Unknown
}

// try makes a move, unless it leads to a known dead end.
func (s *pruningSearch) try(next move) {
	s.place(next.operation)
	inherited := make([]int, 0, len(s.current.provisional))
	for _, operation := range s.current.provisional {
		if operation != next.operation {
			inherited = append(inherited, operation)
		}
	}
	// A dead end's set already contains the operations that become provisional in its state.
	for _, failed := range s.deadEnds[position{s.placed, next.state}] {
		s.spent.work++
		if isSubsequence(inherited, failed) {
			s.unplace(next.operation)
			return
		}
	}
	child := &node{parent: s.current, move: next, depth: s.current.depth + 1}
	s.expand(child, inherited)
	s.enter(child)
}

func (s *pruningSearch) enter(n *node) {
	s.current = n
	s.spent.bytes += mapEntryBytes + wordBytes*int64(cap(n.provisional)+2*len(n.untried))
	if n.orderLength() > s.deepest.orderLength() {
		s.deepest = n
	}
}

// expand computes a node's provisional operations and moves, given the operations that were already provisional.
func (s *pruningSearch) expand(n *node, inherited []int) {
	var candidates []candidate
	for operation := s.openAfter(none); operation != none; operation = s.openAfter(operation) {
		s.spent.work++
		isProvisional := len(inherited) > 0 && inherited[0] == operation
		if isProvisional {
			inherited = inherited[1:]
		}
		if next, isLegal := s.table.step(n.state, operation); isLegal {
			if next == n.state || s.isReadOnly[operation] {
				isProvisional = true
			} else {
				candidates = append(candidates, candidate{move{operation, next}, isProvisional})
			}
		}
		if isProvisional {
			n.provisional = append(n.provisional, operation)
			if operation == s.nextToReturn() {
				n.untried = append(n.untried, move{operation, n.state})
			}
		}
	}
	n.untried = s.appendDistinct(n.untried, candidates)
}

// A candidate is a move that changes the state.
type candidate struct {
	move
	isProvisional bool
}

// appendDistinct appends the candidates in return order, except those that an identical earlier one can replace. A
// provisional operation cannot replace a required one, which would then remain to be placed.
func (s *pruningSearch) appendDistinct(moves []move, candidates []candidate) []move {
	sort.SliceStable(candidates, func(one, other int) bool {
		return s.entries[candidates[one].operation].Return < s.entries[candidates[other].operation].Return
	})
	wasProvisional := map[int]bool{}
	for _, own := range candidates {
		call := s.table.calls[own.operation]
		if earlier, isKnown := wasProvisional[call]; !isKnown || (earlier && !own.isProvisional) {
			wasProvisional[call] = own.isProvisional
			moves = append(moves, own.move)
		}
	}
	return moves
}

func isSubsequence(part, whole []int) bool {
	for _, operation := range whole {
		if len(part) > 0 && part[0] == operation {
			part = part[1:]
		}
	}
	return len(part) == 0
}

// longestOrder lists each operation where it changed the state, or else where it became provisional.
func (s *pruningSearch) longestOrder() (order []int) {
	path, hasPlace := make([]*node, s.deepest.depth+1), make([]bool, len(s.entries))
	changesState := func(n *node) bool { return n.parent != nil && n.state != n.parent.state }
	for n := s.deepest; n != nil; n = n.parent {
		path[n.depth] = n
		if changesState(n) {
			hasPlace[n.operation] = true
		}
	}
	for _, n := range path {
		if changesState(n) {
			order = append(order, n.operation)
		}
		for _, operation := range n.provisional {
			if !hasPlace[operation] {
				hasPlace[operation] = true
				order = append(order, operation)
			}
		}
	}
	return order
}

func (s *pruningSearch) cost() cost {
	return s.spent.plus(s.table.cost())
}
