package cluster

import (
	"testing"

	"github.com/waystation/waystation/cluster/replica"
)

// Publishers must not be slowed for entries that a snapshot's receiver already has.
func TestHeldBytesFallAsTheReceiverCatchesUp(t *testing.T) {
	g := &raftGroup{}
	g.sizes.init(1, 0, 0, 100)
	for index := range uint64(10) {
		g.sizes.add(index+1, 100)
	}
	g.snapshotSends.Store(1)
	g.bytesAtSnapshot.Store(200)
	for match, want := range map[uint64]int64{0: 800, 2: 800, 7: 300, 10: 0} {
		g.status.Store(&publishedStatus{progress: []replica.Progress{{Replica: 2, Match: 10}, {Replica: 3, Match: match}}})
		if got := (&truncator{}).heldBytes(g); got != want {
			t.Errorf("acknowledged up to %d: %d bytes held, want %d", match, got, want)
		}
	}
}
