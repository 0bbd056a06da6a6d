// Package store keeps lists, with a planted bug: an append reads and writes without a lock.
package store

import (
	"sync"
	"time"
)

// A Store has a list for each key.
type Store struct {
	lists sync.Map
}

// Get returns the list of a key.
func (store *Store) Get(key string) []int {
	found, _ := store.lists.Load(key)
	list, _ := found.([]int)
	return list
}

// Append adds an element to the list of a key.
func (store *Store) Append(key string, element int) {
	longer := append(append([]int(nil), store.Get(key)...), element)
	time.Sleep(2 * time.Millisecond) // stands for a write to a disk
	store.lists.Store(key, longer)
}
