package server_test

import (
	"fmt"
	"regexp"
	"strconv"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

// BenchmarkFrames measures the gain from several packets per frame, both when each frame waits for
// its receipts and with 4,096 packets in flight, where the node batches across frames anyway. An
// operation is one packet of 1 KiB. The CPU time includes the client.
func BenchmarkFrames(b *testing.B) {
	for _, flight := range []struct {
		name   string
		window int
	}{{"one-at-a-time", 1}, {"4096-in-flight", 4096}} {
		for _, size := range []int{1, 8, 64, 256} {
			b.Run(fmt.Sprintf("%s/%d", flight.name, size), func(b *testing.B) { benchmarkFrames(b, size, max(flight.window/size, 1)) })
		}
	}
}

// benchFrames generates packets for many repositories in turn, each with its producer's position.
type benchFrames struct {
	content  []byte
	producer string
	sent     int
}

const framesRepos = 1000

func (f *benchFrames) next(size int) []byte {
	var frame []byte
	for range size {
		frame = wire.AppendFramePacket(frame, &wire.PacketFields{
			RepoID: fmt.Sprintf("acme/repo-%d", f.sent%framesRepos), Content: f.content,
			Producer: f.producer, Epoch: 1, Sequence: uint64(f.sent/framesRepos + 1),
		})
		f.sent++
	}
	return frame
}

func benchmarkFrames(b *testing.B, size, ahead int) {
	n := start(b, dataDir(b), func(c *config.Config) { c.MemoryLimit = config.GiB })
	stream, err := n.conn.NewStream(b.Context(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true},
		waystationv1.Waystation_PublishStream_FullMethodName, grpc.ForceCodecV2(codec.NewClient(codec.NewPool())))
	testkit.NoError(b, err)
	f := benchFrames{content: make([]byte, 1024), producer: fmt.Sprintf("bench-%d", time.Now().UnixNano())}
	receipts := 0
	receive := func() {
		var answer codec.Raw
		testkit.NoError(b, stream.RecvMsg(&answer))
		s := wire.ScanResults(answer.Bytes)
		for ; s.Next(); receipts++ {
			if s.Refused {
				b.Fatalf("%s: %s", s.Result.Code, s.Result.Message)
			}
		}
		if err := s.Err(); err != nil {
			b.Fatal(err)
		}
	}
	publish := func(upTo int) {
		for f.sent < upTo {
			testkit.NoError(b, stream.SendMsg(&codec.Raw{Bytes: f.next(size)}))
			for f.sent-receipts > (ahead-1)*size {
				receive()
			}
		}
		for receipts < f.sent {
			receive()
		}
	}
	publish(framesRepos) // each repository has its actor then
	syncs, used := syncsOf(n), host.CPUTime()
	b.ResetTimer()
	begin := f.sent
	publish(begin + b.N)
	b.StopTimer()
	packets := float64(f.sent - begin)
	b.ReportMetric(float64((host.CPUTime()-used).Nanoseconds())/1000/packets, "cpu-µs/packet")
	b.ReportMetric((syncsOf(n)-syncs)/packets, "fsyncs/packet")
	b.ReportMetric(packets/b.Elapsed().Seconds(), "packets/s")
	n.stop()
}

var syncsLine = regexp.MustCompile(`(?m)^waystation_fsync_duration_seconds_count\S* (\S+)$`)

// syncsOf is how often the node has synced a file so far.
func syncsOf(n *node) (syncs float64) {
	n.t.Helper()
	for _, m := range syncsLine.FindAllStringSubmatch(n.metrics(), -1) {
		v, err := strconv.ParseFloat(m[1], 64)
		testkit.NoError(n.t, err)
		syncs += v
	}
	return syncs
}
