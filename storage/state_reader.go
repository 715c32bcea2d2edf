package storage

import (
	"errors"
	"fmt"
)

// stateReader makes a Reader of a KVReader.
type stateReader struct {
	r  KVReader
	kv KV
}

// Get returns a copy of the value, which belongs to the caller, or ErrNotFound.
func (r *stateReader) Get(key []byte) ([]byte, error) {
	v, closer, err := r.r.Get(key)
	if errors.Is(err, ErrNotFound) {
		return nil, ErrNotFound // the common answer of a filter's false positive: no wrapping
	}
	if err != nil {
		return nil, fmt.Errorf("read state key %x: %w", key, err)
	}
	value := cloneValue(v)
	return value, closer.Close()
}

// cloneValue copies a value. The copy of an empty value is not nil.
func cloneValue(v []byte) []byte { return append(make([]byte, 0, len(v)), v...) }

// Scan visits the keys in [lower, upper) in order until visit returns false.
func (r *stateReader) Scan(lower, upper []byte, visit func(key, value []byte) bool) error {
	it, err := r.r.Iter(lower, upper)
	if err != nil {
		return fmt.Errorf("scan state: %w", err)
	}
	return scanAndClose(it, nil, visit)
}

type failedReader struct{ err error }

func (r failedReader) Get([]byte) ([]byte, error) { return nil, r.err }

func (r failedReader) Scan([]byte, []byte, func(k, v []byte) bool) error { return r.err }
