package drive

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
	"github.com/waystation/waystation/loadtest/workload"
)

// instantSender answers at once from another goroutine, so the benchmark measures only the load
// test's own cost per packet.
type instantSender struct {
	answers chan func(client.Receipt, error)
}

func (i instantSender) PublishAsync(_ context.Context, _ *client.Packet, done func(client.Receipt, error)) error {
	i.answers <- done
	return nil
}

func BenchmarkPublisher(b *testing.B) {
	b.Run("1KiB", func(b *testing.B) { benchmarkPublisher(b, 1<<10) })
	b.Run("10KiB", func(b *testing.B) { benchmarkPublisher(b, 10<<10) })
}

func benchmarkPublisher(b *testing.B, size int) {
	loading, end := context.WithCancel(b.Context())
	stream := &limitedStream{Stream: workload.NewSynthetic(1000, size, 1), n: int64(b.N), end: end}
	sender := instantSender{make(chan func(client.Receipt, error), 4096)}
	names := newRunNames(stream.Repos())
	p := &publisher{
		sender: sender, stream: stream, verifier: verify.New(1000), names: names, clock: clock{begin: time.Now()},
		random: rand.New(rand.NewPCG(1, 1)), ackLatency: &latencyMeter{latency: report.NewLatency(), end: time.Hour},
		gap: &report.Gap{}, slots: slotPool{window: 4096},
	}
	answered := make(chan struct{})
	go func() {
		var n uint64
		for done := range sender.answers {
			n++
			done(client.Receipt{Sequence: n}, nil)
		}
		close(answered)
	}()
	b.ReportAllocs()
	b.ResetTimer()
	if err := p.run(loading); err != nil {
		b.Fatal(err)
	}
	close(sender.answers)
	<-answered
}
