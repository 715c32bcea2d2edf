package storage

import (
	"context"
	"fmt"
)

// compactableKV is a KV that keeps what is deleted for a while.
type compactableKV interface {
	usage(lower, upper []byte) (int64, error)
	compact(ctx context.Context, lower, upper []byte) error
}

// Usage estimates the bytes that the keys in [lower, upper) take on disk, with those that are deleted
// and not given back yet; without what no flush has written so far.
func (s *State) Usage(lower, upper []byte) (int64, error) {
	kv, ok := s.kv.(compactableKV)
	if !ok {
		return 0, nil
	}
	n, err := kv.usage(lower, upper)
	if err != nil {
		return 0, fmt.Errorf("measure state: %w", err)
	}
	return n, nil
}

// Compact gives back what the deleted keys in [lower, upper) take on disk, which else happens once enough
// has been written after them. It blocks until that is done, and needs room for what is not deleted: that
// is written anew. When ctx ends it returns, and what has begun goes on.
func (s *State) Compact(ctx context.Context, lower, upper []byte) error {
	err := s.drain(lower, upper)
	if kv, ok := s.kv.(compactableKV); ok && err == nil {
		err = kv.compact(ctx, lower, upper)
	}
	if err != nil {
		return fmt.Errorf("compact state: %w", err)
	}
	return nil
}

func (p *pebbleKV) usage(lower, upper []byte) (int64, error) {
	n, err := p.db.EstimateDiskUsage(lower, upper)
	return int64(n), p.readErr(lower, err)
}

func (p *pebbleKV) compact(ctx context.Context, lower, upper []byte) error {
	return p.faults.faultOr(p.readErr(lower, p.db.Compact(ctx, lower, upper, false)))
}
