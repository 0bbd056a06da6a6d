package porcupine

import "context"

const (
	defaultMemoryBytes = 1 << 30
	// largePartitionsMax is the number of partitions that may exceed their share of the memory limit at the same time.
	largePartitionsMax = 3

	wordBytes = 8
	// mapEntryBytes estimates the size of a map entry that holds a short slice, including the map's spare capacity.
	mapEntryBytes = 112
)

// A memoryAccount limits the memory of one partition's searches. Each partition has an equal share of the limit, and needs
// a permit to use all of it. A check therefore uses at most largePartitionsMax + 1 times the limit.
type memoryAccount struct {
	limit, share int64
	permits      chan struct{}
	hasPermit    bool
}

// newMemoryAccount returns an account of which each partition gets a copy.
func newMemoryAccount(limit int64, partitions int) memoryAccount {
	if limit == 0 {
		limit = defaultMemoryBytes
	}
	return memoryAccount{limit: limit, share: limit / int64(partitions), permits: make(chan struct{}, largePartitionsMax)}
}

// reserve waits until the partition may use this many bytes in total. It returns false if they exceed the limit, or if the
// check is canceled.
func (account *memoryAccount) reserve(ctx context.Context, bytes int64) bool {
	if bytes > account.share && !account.hasPermit {
		select {
		case account.permits <- struct{}{}:
			account.hasPermit = true
		case <-ctx.Done():
		}
	}
	return bytes <= account.limit && !isCanceled(ctx)
}

func (account *memoryAccount) release() {
	if account.hasPermit {
		<-account.permits
	}
}
