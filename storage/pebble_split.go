package storage

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// minSplitStateBytes is the size from which a state keeps payloads in tables of their own. In a
// smaller one the additional files would cost more than they save.
const minSplitStateBytes = 128 << 20

// scarceDiskFactor times minSplitStateBytes is the free space below which every state splits payloads off. A compaction
// of mixed tables rewrites the whole state at once, and would not fit.
const scarceDiskFactor = 4

// largePayloadBytes is the size of a batch of payloads that has them split off in any state. A value
// is one block, which a seek for the keys before it loads too. The cache may not keep a block of
// this size, so each check for due maintenance would read it again.
const largePayloadBytes = 2 << 20

// tableSplitter ends tables at StateConfig.NextBoundary. Payloads are written once and in key order,
// so tables that hold nothing else rarely overlap, and Pebble moves them down without rewriting them.
// In a table with frequently changed records they would be rewritten with those.
type tableSplitter struct {
	nextBoundary func(key []byte) []byte
	minBytes     int64
	fs           FS
	dir          string
	wanted       atomic.Bool
	// largePayloads is set from the first large batch until the state is too small to contain one.
	largePayloads atomic.Bool
	// roomWanted is set once work has waited for disk space. The disk need not look scarce then, because the node leaves its reserve alone.
	roomWanted atomic.Bool
}

// spanPolicy implements pebble.SpanPolicyFunc.
func (s *tableSplitter) spanPolicy(first []byte) (policy pebble.SpanPolicy, end []byte, err error) {
	if s.wanted.Load() || s.largePayloads.Load() || s.roomWanted.Load() {
		end = s.nextBoundary(first)
	}
	return policy, end, nil
}

// update turns the splitter on or off for the state's present size. s may be nil.
func (s *tableSplitter) update(kv KV) {
	if s == nil {
		return
	}
	size := kv.DiskBytes()
	s.wanted.Store(size >= s.minBytes || s.diskIsScarce())
	if size < largePayloadBytes {
		s.largePayloads.Store(false)
	}
}

func (s *tableSplitter) diskIsScarce() bool {
	usage, err := s.fs.GetDiskUsage(s.dir)
	return err == nil && int64(usage.AvailBytes) < scarceDiskFactor*s.minBytes
}

// wantRoom turns the splitter on until the state is closed. s may be nil.
func (s *tableSplitter) wantRoom() {
	if s != nil {
		s.roomWanted.Store(true)
	}
}

// expect announces a batch with that many bytes of payloads. s may be nil.
func (s *tableSplitter) expect(bytes int) {
	if s != nil && bytes >= largePayloadBytes {
		s.largePayloads.Store(true)
	}
}
