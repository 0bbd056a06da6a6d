package porcupine

// A stateSpace is a model applied to the operations of one partition.
type stateSpace[State any] interface {
	initial() State
	step(state State, operation int) (next State, isLegal bool)
	areEqual(one, other State) bool
	hash(state State) uint64
	cost() cost
}

// A plainSearch is Wing and Gong's depth-first search with memoization (Lowe, "Testing for linearizability", 2017). Like
// Porcupine, it tries operations in call order, and compares a state with all others that have the same placed operations
// and the same hash. It therefore takes as many steps as Porcupine.
type plainSearch[State any] struct {
	frontier
	space stateSpace[State]
	// path holds the placed operations, and states holds the initial state and the state after each of them.
	path   []int
	states []hashedState[State]
	// tried is the last operation that was tried in the current state.
	tried int
	// deadEnds holds the states from which the remaining operations cannot be linearized.
	deadEnds map[plainPosition][]State
	spent    cost
	// longest is the longest path so far. Its first sharedLength operations are still on the current path.
	longest      []int
	sharedLength int
}

// A hashedState caches a state's hash, which is computed only if it is needed.
type hashedState[State any] struct {
	value    State
	hash     uint64
	isHashed bool
}

type plainPosition struct {
	placed    setHash
	stateHash uint64
}

func newPlainSearch[State any](entries []entry, space stateSpace[State]) *plainSearch[State] {
	return &plainSearch[State]{
		frontier: newFrontier(entries),
		space:    space,
		states:   append(make([]hashedState[State], 0, len(entries)+1), hashedState[State]{value: space.initial()}),
		tried:    none,
		deadEnds: map[plainPosition][]State{},
	}
}

func (s *plainSearch[State]) advance() CheckResult {
	if s.nextToReturn() == none {
		return Ok
	}
	s.spent.work += modelWork
	state := &s.states[len(s.path)]
	if s.tried = s.openAfter(s.tried); s.tried == none {
		if len(s.path) == 0 {
			return Illegal
		}
		s.backtrack(state)
	} else if value, isLegal := s.space.step(state.value, s.tried); isLegal {
		if next := (hashedState[State]{value: value}); !s.isDeadEnd(s.tried, &next) {
			s.descend(s.tried, next)
		}
	}
	return Unknown
}

func (s *plainSearch[State]) hash(state *hashedState[State]) uint64 {
	if !state.isHashed {
		state.hash, state.isHashed = s.space.hash(state.value), true
	}
	return state.hash
}

func (s *plainSearch[State]) isDeadEnd(operation int, next *hashedState[State]) bool {
	if len(s.path) == len(s.longest) {
		// The search has never been this deep, which saves hashing the state.
		return false
	}
	for _, known := range s.deadEnds[plainPosition{s.placed.toggled(operation), s.hash(next)}] {
		s.spent.work += modelWork
		if s.space.areEqual(known, next.value) {
			return true
		}
	}
	return false
}

func (s *plainSearch[State]) descend(operation int, next hashedState[State]) {
	s.place(operation)
	s.path, s.states, s.tried = append(s.path, operation), append(s.states, next), none
	if len(s.path) > len(s.longest) {
		s.longest = append(s.longest[:s.sharedLength], s.path[s.sharedLength:]...)
		s.sharedLength = len(s.path)
	}
}

func (s *plainSearch[State]) backtrack(state *hashedState[State]) {
	position := plainPosition{s.placed, s.hash(state)}
	s.deadEnds[position] = append(s.deadEnds[position], state.value)
	s.spent.bytes += mapEntryBytes
	last := len(s.path) - 1
	s.tried = s.path[last]
	s.unplace(s.tried)
	s.path, s.states = s.path[:last], s.states[:last+1]
	if s.sharedLength > last {
		s.sharedLength = last
	}
}

func (s *plainSearch[State]) longestOrder() []int {
	return s.longest
}

func (s *plainSearch[State]) cost() cost {
	return s.spent.plus(s.space.cost())
}
