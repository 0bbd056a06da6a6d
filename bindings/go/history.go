package porcupine

import (
	"fmt"
	"math"
	"strconv"
)

// A history is the list of operations to check. With a Go model, the entries of each partition are adjacent.
type history struct {
	entries    []entry
	partitions int
}

// An entry is an operation together with its partition and its index in that partition.
type entry struct {
	Operation
	partition int
	// id is the operation's zero-based index in its partition.
	id int
	// action is the operation as translated for a built-in model.
	action *Action
}

func (e *entry) validateInterval() error {
	if e.Return < e.Call {
		return fmt.Errorf("the operation %v returns at %d, before its call at %d; if it never returned, give it a "+
			"Return after all others", e.Input, e.Return, e.Call)
	}
	return nil
}

func fromOperations(model *Model, operations []Operation) (history, error) {
	if model.BuiltIn != nil {
		return fromActions(model.BuiltIn, operations)
	}
	if model.Partition == nil {
		return fromPartitions([][]Operation{operations}), nil
	}
	return fromPartitions(model.Partition(operations)), nil
}

func fromEvents(model *Model, events []Event) (history, error) {
	parts := [][]Event{events}
	if model.BuiltIn == nil && model.PartitionEvent != nil {
		parts = model.PartitionEvent(events)
	}
	positions := make(map[eventName]int64, len(events))
	for position := len(events) - 1; position >= 0; position-- {
		positions[eventName{events[position].Id, events[position].Kind}] = int64(position)
	}
	partitions := make([][]Operation, len(parts))
	for index, part := range parts {
		var err error
		if partitions[index], err = pair(part, positions); err != nil {
			return history{}, err
		}
	}
	if model.BuiltIn != nil {
		return fromActions(model.BuiltIn, partitions[0])
	}
	return fromPartitions(partitions), nil
}

type eventName struct {
	id   int
	kind EventKind
}

// pair matches calls with returns. An event's timestamp is its position in the full history, provided that this
// preserves the order of the events.
func pair(events []Event, positions map[eventName]int64) ([]Operation, error) {
	operations, open, time := make([]Operation, 0, len(events)/2), map[int]int{}, int64(-1)
	for _, event := range events {
		if time++; positions[eventName{event.Id, event.Kind}] > time {
			time = positions[eventName{event.Id, event.Kind}]
		}
		index, isOpen := open[event.Id]
		switch {
		case event.Kind == CallEvent && isOpen:
			return nil, fmt.Errorf("operation %d is called again before it returns; give each operation a unique Id", event.Id)
		case event.Kind == CallEvent:
			open[event.Id] = len(operations)
			operations = append(operations, Operation{ClientId: event.ClientId, Input: event.Value, Call: time, Metadata: event.Metadata})
		case !isOpen:
			return nil, fmt.Errorf("the operation %d returns without a call; record its CallEvent first, in the same partition", event.Id)
		default:
			delete(open, event.Id)
			operations[index].Output, operations[index].Return = event.Value, time
			if event.Metadata != nil {
				operations[index].Metadata = event.Metadata
			}
		}
	}
	for _, event := range events {
		if _, isOpen := open[event.Id]; isOpen {
			return nil, fmt.Errorf("the operation %d never returns; add its ReturnEvent at the end, with an output for unknown results", event.Id)
		}
	}
	return operations, nil
}

func fromPartitions(partitions [][]Operation) history {
	count := 0
	for _, operations := range partitions {
		count += len(operations)
	}
	joined := history{entries: make([]entry, 0, count), partitions: len(partitions)}
	for partition, operations := range partitions {
		for id, operation := range operations {
			joined.entries = append(joined.entries, entry{Operation: operation, partition: partition, id: id})
		}
	}
	return joined
}

// fromActions translates operations for a built-in model. Each key is a partition.
func fromActions(builtIn *BuiltIn, operations []Operation) (history, error) {
	entries, actions := make([]entry, len(operations)), make([]Action, len(operations))
	partitions, sizes := map[string]int{}, []int{}
	for index, operation := range operations {
		var err error
		if actions[index], err = builtIn.translate(operation); err != nil {
			return history{}, fmt.Errorf("operation %d: %w", index, err)
		}
		partition, isKnown := partitions[actions[index].Key]
		if !isKnown {
			partition = len(sizes)
			partitions[actions[index].Key], sizes = partition, append(sizes, 0)
		}
		entries[index] = entry{operation, partition, sizes[partition], &actions[index]}
		sizes[partition]++
	}
	return history{entries, len(sizes)}, nil
}

// partitionRanges returns the start and end in entries of each non-empty partition of a Go model.
func (h history) partitionRanges() (ranges [][2]int) {
	for index := range h.entries {
		if h.entries[index].id == 0 {
			ranges = append(ranges, [2]int{index, index})
		}
		ranges[len(ranges)-1][1]++
	}
	return ranges
}

// origin returns the earliest timestamp in the history.
func (h history) origin() int64 {
	origin := int64(math.MaxInt64)
	for index := range h.entries {
		if h.entries[index].Call < origin {
			origin = h.entries[index].Call
		}
	}
	return origin
}

// stamp converts a time to a protocol timestamp, which is unsigned and reserves its maximum value for "never".
func stamp(time, origin int64) uint64 {
	if since := uint64(time) - uint64(origin); since < math.MaxUint64 {
		return since
	}
	return math.MaxUint64 - 1
}

// lines encodes the operations as request lines. If more is not nil, it appends extra fields to each entry's line.
func (h history) lines(origin int64, more func(line []byte, index int) []byte) (lines []byte, err error) {
	lines = make([]byte, 0, 256*len(h.entries))
	for index := range h.entries {
		entry := &h.entries[index]
		lines = strconv.AppendUint(append(lines, `{"process":`...), uint64(uint32(entry.ClientId)), 10)
		lines = strconv.AppendUint(append(lines, `,"start":`...), stamp(entry.Call, origin), 10)
		if entry.action == nil || entry.action.Outcome != Indeterminate {
			if err := entry.validateInterval(); err != nil {
				return nil, err
			}
			lines = strconv.AppendUint(append(lines, `,"end":`...), stamp(entry.Return, origin), 10)
		}
		if entry.action == nil {
			lines = append(lines, `,"outcome":"ok","f":"call"`...)
		} else if lines, err = entry.action.appendFields(lines); err != nil {
			return nil, fmt.Errorf("operation %d: %w", index, err)
		}
		if more != nil {
			lines = more(lines, index)
		}
		lines = append(lines, "}\n"...)
	}
	return lines, nil
}
