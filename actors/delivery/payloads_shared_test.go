package delivery

import (
	"bytes"
	"sync"
	"testing"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// entryCache holds a copy of each entry that was asked for, after a test has changed it.
type entryCache struct {
	mu      sync.Mutex
	log     *deliveryHarness
	change  func(entry []byte) []byte
	entries map[[2]uint64][]byte
}

func (c *entryCache) get(g storage.RaftGroupID, index uint64, _ int) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := [2]uint64{uint64(g), index}
	if c.entries[key] == nil {
		var entry []byte
		for step := 1 << 20; step > 0; step /= 2 { // the log does not tell an entry's length
			entry, _ = c.log.proposer.ReadAt(g, index, len(entry), step, entry)
		}
		c.entries[key] = c.change(entry)
	}
	return c.entries[key]
}

func TestStreamSharesCachedEntriesWithinBounds(t *testing.T) {
	content := actorstest.Noise(100 << 10)
	for name, c := range map[string]struct {
		change     func([]byte) []byte
		takeBytes  int
		wantCopies bool
	}{
		"cached":                     {func(e []byte) []byte { return e }, 4 << 20, false},
		"not cached":                 {func([]byte) []byte { return nil }, 4 << 20, true},
		"damaged":                    {func(e []byte) []byte { e[len(e)/2]++; return e }, 4 << 20, true},
		"cut short":                  {func(e []byte) []byte { return e[:len(e)/2] }, 4 << 20, true},
		"mostly other packets":       {func(e []byte) []byte { return append(e, make([]byte, 2<<20)...) }, 4 << 20, true},
		"larger than the node's cap": {func(e []byte) []byte { return append(e, make([]byte, 1<<20)...) }, 512 << 10, true},
	} {
		pool, cache := &spoilingPool{}, &entryCache{change: c.change, entries: map[[2]uint64][]byte{}}
		withDelivery(t, func(s *harnessSettings) {
			s.delivery.Buffers, s.delivery.TakeBytes, s.relay.CachedEntry = pool, c.takeBytes, cache.get
		}, func(t *testing.T, d *deliveryHarness) {
			cache.log = d
			for range 3 {
				d.publish(actorstest.Packet(wire.PacketFields{RepoID: "r", Content: content}))
			}
			list := d.open(SessionConfig{}).take(3)
			for i := range list {
				wantContent(t, &list[i], content)
			}
			testkit.Equal(t, name+": copied", pool.out > 0, c.wantCopies)
			NewRecycler(list).Recycle()
			for _, entry := range cache.entries {
				testkit.Equal(t, name+": the entry survives the recycling", c.wantCopies || bytes.Contains(entry, content), true)
			}
		})
	}
}
