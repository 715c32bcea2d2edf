package cluster

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/internal/testkit"
)

func TestCacheGrowsOnlyForReadersThatItCanServe(t *testing.T) {
	const entry, base, extra = 256 << 10, 1 << 20, 8 << 20
	for name, c := range map[string]struct {
		behind    uint64 // entries
		readBytes int    // the number of bytes read from each entry
		grows     bool
	}{
		"readers keep up":      {1, entry, false},
		"readers fall behind":  {30, entry / 8, true},
		"occasional reads":     {30, 100, false},
		"backlog does not fit": {50, entry, false},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(r *engineRig) {
				r.cfg.CacheBytes, r.cfg.FollowerCacheBytes, r.cfg.ExtraCacheBytes = base, base, extra
				r.leader()
				fromDisk := func() float64 { return r.metric("log_payload_read_bytes_total") }
				var before float64
				for index := uint64(7); index < 120; index++ {
					r.propose(6, entry)
					r.deliver(pb.MsgAppResp, 2, 6, index)
					if before = fromDisk(); index >= 7+c.behind {
						testkit.Must(r.ReadAt(r.main, index-c.behind, 0, c.readBytes, nil))
					}
					time.Sleep(20 * time.Millisecond)
				}
				cached := r.Status(r.main).CacheBytes
				r.equal("grown, within the limit", all(cached > base, cached <= base+extra), all(c.grows, true))
				r.equal("the last read came from memory", fromDisk() == before, c.grows || c.behind == 1)
				time.Sleep(20 * time.Second)
				r.equal("shrunk when idle", r.Status(r.main).CacheBytes <= base, true)
			})
		})
	}
}
