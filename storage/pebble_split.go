package storage

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// minSplitStateBytes is the size from which a state keeps payloads in tables of their own. In a
// smaller one the additional files would cost more than they save.
const minSplitStateBytes = 128 << 20

// tableSplitter ends tables at StateConfig.NextBoundary. Payloads are written once and in key order,
// so tables that hold nothing else rarely overlap, and Pebble moves them down without rewriting them.
// In a table with frequently changed records they would be rewritten with those.
type tableSplitter struct {
	nextBoundary func(key []byte) []byte
	minBytes     int64
	active       atomic.Bool
}

// spanPolicy implements pebble.SpanPolicyFunc.
func (s *tableSplitter) spanPolicy(first []byte) (policy pebble.SpanPolicy, end []byte, err error) {
	if s.active.Load() {
		end = s.nextBoundary(first)
	}
	return policy, end, nil
}

// update turns the splitter on or off for the state's present size. s may be nil.
func (s *tableSplitter) update(kv KV) {
	if s != nil {
		s.active.Store(kv.DiskBytes() >= s.minBytes)
	}
}
