package server

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/testkit"
)

// BenchmarkSlowPartition measures the receipts of five partitions, first alone and then while the sixth partition's state is locked
// for 200 ms at a time, as by slow reads. One client sends a packet every millisecond, to all six. Use -benchtime 5000x.
func BenchmarkSlowPartition(b *testing.B) {
	w, ready := newWatchedRun(b), make(chan struct{})
	w.cfg.Partitions, w.hooks.Disk, w.onBanner = 6, nil, func() error { close(ready); return nil }
	ctx, stop := context.WithCancel(b.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { testkit.NoError(b, w.run(ctx)) })
	<-ready
	c := testkit.Must(client.Dial(ctx, w.ports.grpc.Addr().String()))
	defer c.Close()
	relay, run := w.node.relay, 0
	p99 := func() float64 {
		var mu sync.Mutex
		var took []time.Duration
		var senders sync.WaitGroup
		run++
		for i := 0; i < b.N && cadence.Sleep(ctx, time.Millisecond); i++ {
			senders.Go(func() {
				began, repo := time.Now(), fmt.Sprint("r", i%600)
				_, err := c.Publish(ctx, &client.Packet{RepoID: repo, PacketID: fmt.Sprint(run, "-", i), Content: make([]byte, 1024)})
				testkit.NoError(b, err)
				if mu.Lock(); relay.PartitionOf([]byte(repo)) != 0 {
					took = append(took, time.Since(began))
				}
				mu.Unlock()
			})
		}
		senders.Wait()
		slices.Sort(took)
		return append(took, 0)[len(took)*99/100].Seconds() * 1000
	}
	without := p99()
	running.Go(func() {
		for cadence.Sleep(ctx, time.Millisecond) {
			relay.Partition(0).Read(func(*repository.View) { cadence.Sleep(ctx, 200*time.Millisecond) })
		}
	})
	with := p99()
	b.ReportMetric(without, "p99-ms")
	b.ReportMetric(with, "slow-p99-ms")
}
