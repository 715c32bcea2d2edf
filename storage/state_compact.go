package storage

import (
	"context"
	"fmt"
)

// compactableKV is a KV in which deleted data uses disk space until it is compacted.
type compactableKV interface {
	usage(lower, upper []byte) (int64, error)
	compact(ctx context.Context, lower, upper []byte) error
}

// EstimateDiskUsage estimates the disk space of the keys in [lower, upper). It includes deleted
// keys that are not compacted yet, and excludes unflushed data.
func (s *State) EstimateDiskUsage(lower, upper []byte) (int64, error) {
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

// Compact frees the disk space of deleted keys in [lower, upper), which otherwise happens only
// after enough further writes. It blocks until it is done, and needs space to rewrite the live
// keys. If ctx ends, Compact returns, but running compactions continue.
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
