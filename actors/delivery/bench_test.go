package delivery

import (
	"bytes"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// BenchmarkDeliver measures the path from a backlog to applied settlements, without network, raft
// and log: 8 sessions with a credit of 256, and 256-byte packets. One op is one settled packet.
func BenchmarkDeliver(b *testing.B) {
	for _, c := range []struct{ repos, each int }{{50_000, 1}, {1000, 32}} {
		b.Run(fmt.Sprintf("repositories=%d/backlog=%d", c.repos, c.each), func(b *testing.B) { benchmarkDeliver(b, c.repos, c.each, nil) })
	}
	// Each repository is a tenant. The limit is lent and checked, but never reached.
	b.Run("tenants", func(b *testing.B) {
		benchmarkDeliver(b, 1000, 32, func(c *repository.GroupConfig) { c.FairBy = "owner" })
	})
	b.Run("tenants+limit", func(b *testing.B) {
		benchmarkDeliver(b, 1000, 32, func(c *repository.GroupConfig) { c.FairBy, c.MaxInFlight = "owner", 10_000 })
	})
}

// benchmarkDeliver processes rounds of backlog with each packets in each of repos repositories.
// Publishing is not timed.
func benchmarkDeliver(b *testing.B, repos, each int, change func(*repository.GroupConfig)) {
	const sessions = 8
	state := actorstest.NewStateOnDisk(b)
	d := deliveryHarnessOver(b, state, func(s *harnessSettings) { s.relay.Partitions = 16 })
	d.group("g", change)
	b.ReportAllocs()
	b.ResetTimer()
	for done := 0; done < b.N; {
		b.StopTimer()
		n := min(each*repos, b.N-done)
		d.backlog(n, repos)
		done += n
		b.StartTimer()
		var settled atomic.Int64
		stop := make(chan struct{})
		var wg sync.WaitGroup
		for range sessions {
			w := d.open(SessionConfig{Credit: 256})
			wg.Go(func() {
				defer w.Close()
				w.grind(b, stop, func(k int) {
					if settled.Add(int64(k)) == int64(n) {
						close(stop)
					}
				})
			})
		}
		wg.Wait()
	}
	b.StopTimer()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "settled/s")
	b.ReportMetric(float64(d.proposer.Proposals())/float64(b.N), "entries/op")
}

// backlog publishes n packets, one repository after the other.
func (d *deliveryHarness) backlog(n, repos int) {
	content := make([]byte, 256)
	for at := 0; at < n; {
		var raws [][]byte
		for ; len(raws) < 512 && at < n; at++ {
			raws = append(raws, actorstest.Packet(wire.PacketFields{RepoID: fmt.Sprintf("org-%d/repository", at%repos), Content: content}))
		}
		for _, a := range d.publish(raws...) {
			if a.refusal != nil {
				d.t.Fatalf("publish: %v", a.refusal)
			}
		}
	}
}

// grind settles what it gets, until told to stop.
func (w *testWorker) grind(b *testing.B, stop chan struct{}, settled func(n int)) {
	var list []Delivery
	var out []Settlement
	answer := func(answers []SettleReply) {
		for i := range answers {
			if r := answers[i].Refusal; r != nil {
				b.Errorf("settle %s %d: %v", answers[i].Repo, answers[i].Seq, r)
			}
		}
		settled(len(answers))
	}
	for {
		list, out = w.Take(256, list[:0]), out[:0]
		if len(list) == 0 {
			select {
			case <-w.Ready():
				continue
			case <-stop:
				return
			}
		}
		for i := range list {
			out = append(out, done(&list[i]))
		}
		w.Settle(out, answer)
	}
}

// BenchmarkResult reads results from the cache and from the state.
func BenchmarkResult(b *testing.B) {
	for _, c := range []struct {
		name string
		hot  int
		size int
	}{{"memory/100B", 64 << 20, 100}, {"state/100B", 1, 100}, {"memory/64KiB", 64 << 20, 64 << 10}, {"state/64KiB", 1, 64 << 10}} {
		b.Run(c.name, func(b *testing.B) { benchmarkResult(b, c.hot, c.size) })
	}
}

func benchmarkResult(b *testing.B, hot, size int) {
	const n = 512
	state := actorstest.NewStateOnDisk(b)
	d := deliveryHarnessOver(b, state, func(s *harnessSettings) { s.query.ResultCacheBytes = hot })
	d.group("g", nil)
	d.backlog(n, n)
	w := d.open(SessionConfig{Group: "g", Credit: n})
	for left := n; left > 0; {
		batch := w.take(1)
		for i := range batch {
			x := done(&batch[i])
			x.Result = bytes.Repeat([]byte("result, "), size/8)
			w.settle(x).want("OK")
		}
		left -= len(batch)
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		x, err := d.queries.Result(b.Context(), query.ResultQuery{Group: "g", Repo: fmt.Sprintf("org/repository-%d", i%n), Seq: 1})
		if err != nil || x.Result == nil {
			b.Fatalf("%+v, %v", x, err)
		}
	}
}
