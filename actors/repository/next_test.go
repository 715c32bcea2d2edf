package repository

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func nextOf(seq Seq, content string) SettleResult {
	return SettleResult{Seq: seq, Next: []PublishPacket{*packet(content)}}
}

func TestNextPacketsArePublishedOnce(t *testing.T) {
	c := newCostlyCluster(t, nil)
	c.do(settings(func(c *Config) { c.Version, c.BacklogPackets, c.BacklogBytes = 2, 3, 3 }))
	c.publishRun("r", 3)
	s := Settle{Group: 1, Repo: []byte("r"), Token: c.mustGrant(1, "r", 3).Token, Through: 1, Results: []SettleResult{nextOf(1, "after 1"), nextOf(2, "after 2")}}
	stale, failed := s, s
	stale.Token++
	failed.Through, failed.Kind, failed.Failed, failed.Results = 2, SettleRetry, 3, append(failed.Results, nextOf(3, "after 3"))
	res := c.do(together(settleOf(stale), settleOf(s), settleOf(s), publishOf("other", packet("x"))))
	testkit.Equal(t, "results of the entry's own packets", len(res.Publish), 1)
	c.do(together(settleOf(failed), settleOf(failed)))
	c.spillAll(c.replicas[0])
	var got []string
	for _, p := range testkit.Must(c.first().Packets([]byte("r"), 0, 9, nil)) {
		got = append(got, c.payload(c.replicas[0], p.Ref))
	}
	testkit.Equal(t, "stored, in spite of the full backlog", got, []string{"x", "after 1", "after 2"})
}

func TestNextPacketEvictsAKeptOne(t *testing.T) {
	c := newCostlyCluster(t, nil)
	c.do(setNamespaceOf(0, 1, Limits{KeepMs: day, BacklogPackets: 2}))
	c.publishRun("r", 1)
	for seq := Seq(1); seq <= 4; seq++ {
		c.mustGrant(1, "r", 1)
		c.settleLease("r", Settle{Results: []SettleResult{nextOf(seq, "next")}})
	}
	testkit.Equal(t, "stored", c.retainedSeqs("r"), []Seq{4, 5})
}

func TestEachPacketVisitsNextPackets(t *testing.T) {
	data := entry(1, settleOf(Settle{Group: 1, Repo: []byte("r"), Results: []SettleResult{nextOf(300, "next")}}))
	var got []string
	testkit.Must(EachPacket(data, func(_ namespace.ID, offset int, p []byte) error {
		got = append(got, string(p), string(data[offset:][:len(p)]))
		return nil
	}))
	testkit.Equal(t, "payloads", got, []string{"next", "next"})
}

func TestPacketsFromWorkersAreAcceptedUpToTwiceTheBacklogLimits(t *testing.T) {
	fromWorker := testkit.Must(proto.Marshal(&waystationv1.CodePacket{Content: []byte("x"), FromWorker: true}))
	size := uint64(len(fromWorker))
	for name, limits := range map[string]Limits{"packets": {BacklogPackets: 3}, "bytes": {BacklogBytes: 3 * size}} {
		c := newClusterAt(t, feature.Newest, nil)
		c.do(setNamespaceOf(0, 1, limits))
		for range 9 {
			c.do(publishOf("r", packet(string(fromWorker))))
		}
		testkit.Equal(t, "stored under the limit of "+name, len(c.retainedSeqs("r")), 6)
	}
}

// Senders can take a namespace far beyond a small limit before all partitions know that it is full.
func TestPacketsFromWorkersAreAcceptedAfterSendersHaveExceededTheDiskLimit(t *testing.T) {
	const limit = 1 << 20
	fromWorker := testkit.Must(proto.Marshal(&waystationv1.CodePacket{Content: []byte("x"), FromWorker: true}))
	for elsewhere, want := range map[uint64]Code{limit: OK, 2*limit + 64<<20 - 1: OK, 2*limit + 64<<20: NamespaceFull} {
		c := newClusterAt(t, feature.Newest, nil)
		c.do(setNamespaceOf(0, 1, Limits{DiskBytes: limit}))
		c.advanceTo(c.now + 60_000)
		c.do(func(e *EntryBuilder) { e.AddNamespaceUsage(0, elsewhere) })
		got := []Code{c.publishOne("r", packet("x")).Code, c.publishOne("r", packet(string(fromWorker))).Code}
		testkit.Equal(t, fmt.Sprint("a sender's and a worker's packet at ", elsewhere), got, []Code{NamespaceFull, want})
	}
}

func TestLoweringTheDiskLimitDoesNotStopWorkers(t *testing.T) {
	const limit, room = 1 << 20, 65 << 20
	fromWorker := packet(string(testkit.Must(proto.Marshal(&waystationv1.CodePacket{Content: []byte("x"), FromWorker: true}))))
	c := newClusterAt(t, feature.Newest, nil)
	c.do(setNamespaceOf(0, 1, Limits{DiskBytes: limit}))
	for _, step := range []struct {
		elsewhere uint64
		want      Code
	}{{1 << 30, OK}, {1<<30 + room/2, OK}, {1<<30 + room, NamespaceFull}, {1 << 29, OK}, {1<<29 + room, NamespaceFull}} {
		c.do(func(e *EntryBuilder) { e.AddNamespaceUsage(0, step.elsewhere) })
		got := []Code{c.publishOne("r", packet("x")).Code, c.publishOne("r", fromWorker).Code}
		testkit.Equal(t, fmt.Sprint("a sender's and a worker's packet at ", step.elsewhere), got, []Code{NamespaceFull, step.want})
		c.advanceTo(c.now + 60_000)
	}
}

func TestLoweringABacklogLimitDoesNotStopWorkers(t *testing.T) {
	fromWorker := string(testkit.Must(proto.Marshal(&waystationv1.CodePacket{Content: []byte("x"), FromWorker: true})))
	for _, id := range []namespace.ID{namespace.Default, 7} {
		for name, lower := range map[string]func(c *testCluster){
			"packets": func(c *testCluster) { c.do(setNamespaceOf(id, 2, Limits{BacklogPackets: 3})) },
			"bytes":   func(c *testCluster) { c.do(setNamespaceOf(id, 2, Limits{BacklogBytes: 3 * uint64(len(fromWorker))})) },
			"the cluster's": func(c *testCluster) {
				cfg := c.first().Config()
				cfg.Version, cfg.BacklogPackets = cfg.Version+1, 3
				c.do(func(e *EntryBuilder) { e.AddConfigure(&cfg) })
			},
		} {
			c, repo := newClusterAt(t, feature.Newest), id.Qualify("r")
			c.do(together(setNamespaceOf(id, 1, Limits{}), setGroupIn(id, 1, nil)))
			c.do(backfillOf(1, 10))
			send := func() int {
				for range 10 {
					c.do(publishOf(repo, packet(fromWorker)))
				}
				return len(c.retainedSeqs(repo))
			}
			send()
			for other := namespace.ID(10); other < 20; other++ { // so that small caches drop the namespace
				c.do(setNamespaceOf(other, 1, Limits{}))
			}
			lower(c)
			testkit.Equal(t, "stored after lowering "+name, send(), 13)
			c.complete(1, repo, 13)
			testkit.Equal(t, "stored once the backlog has been empty", send(), 6)
		}
	}
}
