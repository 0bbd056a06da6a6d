package porcupine

import "sort"

// A frontier tracks which operations a search has placed (linearized), and which may come next. An unplaced operation is
// open, and may come next, unless another unplaced operation returned before its call.
//
// Operations are indexes into entries.
type frontier struct {
	entries []entry
	// The unplaced operations, sorted by call time and by return time.
	calls, returns linkedList
	placed         setHash
}

// A setHash identifies a set of operations in constant space, as the XOR of 128 pseudorandom bits per operation (Zobrist
// hashing). The probability of any collision among 10^12 sets is below 10^-14.
type setHash [2]uint64

func (set setHash) toggled(operation int) setHash {
	return setHash{set[0] ^ mix(0, mix(0, uint64(2*operation))), set[1] ^ mix(0, mix(0, uint64(2*operation+1)))}
}

func newFrontier(entries []entry) frontier {
	return frontier{
		entries: entries,
		calls:   sortedList(len(entries), func(operation int) int64 { return entries[operation].Call }),
		returns: sortedList(len(entries), func(operation int) int64 { return entries[operation].Return }),
	}
}

// nextToReturn returns the unplaced operation that returns first, or none if all are placed.
func (f *frontier) nextToReturn() int {
	return f.returns.at(none).next
}

// openAfter iterates over the open operations in call order. The iteration starts and ends with none.
func (f *frontier) openAfter(operation int) int {
	next := f.calls.at(operation).next
	if next == none || f.entries[next].Call > f.entries[f.nextToReturn()].Return {
		return none
	}
	return next
}

func (f *frontier) place(operation int) {
	f.calls.remove(operation)
	f.returns.remove(operation)
	f.placed = f.placed.toggled(operation)
}

// unplace reverts the most recent call of place.
func (f *frontier) unplace(operation int) {
	f.calls.restore(operation)
	f.returns.restore(operation)
	f.placed = f.placed.toggled(operation)
}

// none stands for no operation or no state.
const none = -1

// A linkedList is a circular list of operations whose head is none. A removed operation keeps its links, so removals can
// be reverted in reverse order.
type linkedList []links

type links struct{ previous, next int }

func sortedList(count int, time func(operation int) int64) linkedList {
	order := make([]int, count, count+1)
	for operation := range order {
		order[operation] = operation
	}
	sort.Slice(order, func(one, other int) bool {
		first, second := time(order[one]), time(order[other])
		return first < second || (first == second && order[one] < order[other])
	})
	list, previous := make(linkedList, count+1), none
	for _, operation := range append(order, none) {
		list.at(previous).next, list.at(operation).previous = operation, previous
		previous = operation
	}
	return list
}

func (list linkedList) at(operation int) *links {
	return &list[operation-none]
}

func (list linkedList) remove(operation int) {
	own := list.at(operation)
	list.at(own.previous).next, list.at(own.next).previous = own.next, own.previous
}

func (list linkedList) restore(operation int) {
	own := list.at(operation)
	list.at(own.previous).next, list.at(own.next).previous = operation, operation
}
