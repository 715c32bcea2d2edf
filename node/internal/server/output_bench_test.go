package server_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

// BenchmarkLiveOutput measures how long written output takes to reach a reader on another node. It runs 100 concurrent
// streams on three nodes. One operation writes 64 bytes to each stream. There are ten operations per second.
func BenchmarkLiveOutput(b *testing.B) {
	const streams, interval, chunk = 100, 100 * time.Millisecond, "%63d\n"
	nodes := startCluster(b)
	writers, readers := make([]*outputWriter, streams), make([]*outputReader, streams)
	for i := range streams {
		nodes[0].publish(fmt.Sprint("r", i), "x")
		writers[i] = nodes[i%3].lease("ci")
		readers[i] = nodes[(i+1)%3].follow(writers[i].GetPacket().GetRepoId() + "/results/1/output?group=ci&by=sequence")
		writers[i].write("x")
		readers[i].want("attempt")
		readers[i].wantOutput(0, "x")
	}
	var running sync.WaitGroup
	delays, begin := make([][]time.Duration, streams), time.Now()
	b.ResetTimer()
	for i := range streams {
		running.Go(func() {
			for k := range b.N {
				<-time.After(time.Until(begin.Add(interval*time.Duration(k) + interval*time.Duration(i)/streams)))
				if writers[i].write(fmt.Sprintf(chunk, time.Since(begin))) {
					b.Error("the output is truncated: use fewer operations")
				}
			}
		})
		running.Go(func() {
			for len(delays[i]) < b.N {
				for written := range strings.FieldsSeq(readers[i].want("output").Text) {
					delays[i] = append(delays[i], time.Since(begin)-time.Duration(testkit.Must(strconv.ParseInt(written, 10, 64))))
				}
			}
		})
	}
	running.Wait()
	b.StopTimer()
	all := slices.Sorted(slices.Values(slices.Concat(delays...)))
	b.ReportMetric(all[len(all)/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(all[len(all)*99/100].Seconds()*1000, "p99-ms")
}

// BenchmarkSuperseded compares the CPU time of superseding a packet with the CPU time of delivering and settling it.
// Both cases publish to 100 repositories, and then process the backlog. The measurement includes the client's CPU time.
func BenchmarkSuperseded(b *testing.B) {
	const repos = 100
	b.Run("settled", func(b *testing.B) { benchmarkBacklog(b, `{"name":"ci"}`, repos, b.N) })
	b.Run("superseded", func(b *testing.B) { benchmarkBacklog(b, `{"name":"ci","newest_by":"repo"}`, repos, min(repos, b.N)) })
}

func benchmarkBacklog(b *testing.B, group string, repos, delivered int) {
	n := start(b, dataDir(b), func(c *config.Config) { c.MemoryLimit = config.GiB })
	n.must("POST /v1/groups", group, nil)
	c, content := dial(b, n.Addresses.GRPC), make([]byte, 100)
	used := host.CPUTime()
	b.ResetTimer()
	for i := range b.N {
		testkit.NoError(b, c.PublishAsync(b.Context(), &client.Packet{RepoID: fmt.Sprint("r", i%repos), Content: content}, func(_ client.Receipt, err error) {
			if err != nil {
				b.Error(err)
			}
		}))
	}
	testkit.NoError(b, c.Flush(b.Context()))
	testkit.NoError(b, c.Work(b.Context(), "ci", func(context.Context, *client.Delivery) error { return nil }, client.WithMaxPackets(delivered), client.WithCredit(1024)))
	await(b, "an empty backlog", func() bool {
		for i := range min(repos, b.N) {
			var state struct{ Backlog string }
			if n.must(fmt.Sprint("GET /v1/repos/r", i), "", &state); state.Backlog != "0" {
				return false
			}
		}
		return true
	})
	b.StopTimer()
	b.ReportMetric(float64((host.CPUTime()-used).Nanoseconds())/1000/float64(b.N), "cpu-µs/packet")
	n.stop()
}
