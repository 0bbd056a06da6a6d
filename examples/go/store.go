// Package store keeps lists, with a planted bug: an append reads and writes without a lock.
package store

import (
	"sync"
	"time"
)

// A Store holds one list per key.
type Store struct {
	lists sync.Map
}

// Get returns the list stored at key.
func (store *Store) Get(key string) []int {
	found, _ := store.lists.Load(key)
	list, _ := found.([]int)
	return list
}

// Append adds an element to the list stored at key.
func (store *Store) Append(key string, element int) {
	longer := append(append([]int(nil), store.Get(key)...), element)
	time.Sleep(2 * time.Millisecond) // simulates a disk write
	store.lists.Store(key, longer)
}
