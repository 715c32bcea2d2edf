package cluster

import (
	"log/slog"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

func TestOnlyASoleVoterKeepsTheRestOfADamagedEntry(t *testing.T) {
	for _, c := range []struct {
		sole      bool
		err, want error
	}{{true, storage.ErrCorrupt, nil}, {false, storage.ErrCorrupt, storage.ErrCorrupt}, {true, errInjected, errInjected}} {
		withRig(t, func(r *engineRig) {
			r.traceRangeReads()
			g, log := r.addWithEntries(2, 1, 4), r.logAt(slog.LevelError)
			g.status.Store(&publishedStatus{Status: replica.Status{SoleVoter: c.sole}})
			r.failAt("read log", c.err)
			data, err := g.readEntry(nil, 6)
			r.is(err, c.want)
			r.equal("read, logged", all(len(data) == 4, strings.Contains(log(), "entry damaged")), all(c.want == nil, c.want == nil))
			r.take()
			g.cache.Put([]*pb.Entry{{Index: new(uint64(6)), Data: []byte{7}}})
			r.equal("a cached entry", all(g.readEntry(nil, 6)), "[[7] <nil>]")
			r.expect()
		})
	}
}
