package drive

import (
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/tokenbucket"
)

// floodTick is the time between two writes of a flood on one connection.
const floodTick = 10 * time.Millisecond

// pacer says how much is due at a rate. What exceeds most is dropped, so a sender that was blocked
// does not catch up.
type pacer struct{ bucket tokenbucket.Bucket }

func newPacer(rate float64, most int) *pacer {
	return &pacer{tokenbucket.Empty(rate, float64(most), time.Now())}
}

func (p *pacer) due() int {
	now := time.Now()
	n := int(p.bucket.Tokens(now))
	p.bucket.Take(float64(n), now)
	return n
}

// stream publishes to one node until ctx ends. next returns the number of packets in the next frame.
func (t *floodingTeam) stream(ctx context.Context, node int, next func() int) {
	option := grpc.ForceCodecV2(codec.NewClient(codec.NewPool()))
	for ctx.Err() == nil {
		if stream, err := t.raw.apis[node].PublishStream(ctx, option); err == nil {
			var reader sync.WaitGroup
			reader.Go(func() { t.countResults(stream) })
			t.sendFrames(ctx, stream, next)
			reader.Wait()
		}
		sleep(ctx, connectRetryDelay)
	}
}

// sendFrames returns when the stream has ended.
func (t *floodingTeam) sendFrames(ctx context.Context, stream grpc.ClientStream, next func() int) {
	for {
		n := next()
		if n > 0 && stream.SendMsg(t.frames.encode(n)) != nil || n < t.frames.maxPackets && !sleep(ctx, floodTick) {
			return
		}
	}
}

func (t *floodingTeam) countResults(stream grpc.ClientStream) {
	var answer codec.Raw
	for stream.RecvMsg(&answer) == nil {
		accepted, refused := countReceipts(answer.Bytes)
		t.accepted.Add(accepted)
		t.refused.Add(refused)
	}
}

// The flood client reads only these protobuf fields of the answers. The usual parser would allocate strings for each refusal.
const (
	answerResultsField = 1 // of PublishStreamResponse
	resultErrorField   = 3 // of PublishResult
)

// countReceipts counts the results in an encoded PublishStreamResponse.
func countReceipts(answer []byte) (accepted, refused int64) {
	eachMessage(answer, answerResultsField, func(result []byte) {
		accepted++
		eachMessage(result, resultErrorField, func([]byte) { accepted, refused = accepted-1, refused+1 })
	})
	return accepted, refused
}

// eachMessage visits the values of one field of an encoded message.
func eachMessage(b []byte, field protowire.Number, visit func([]byte)) {
	for {
		number, kind, size := protowire.ConsumeField(b)
		if size < 0 {
			return
		}
		if number == field && kind == protowire.BytesType {
			value, _ := protowire.ConsumeBytes(b[protowire.SizeTag(number):])
			visit(value)
		}
		b = b[size:]
	}
}

// frameEncoder makes a flood's frames. It is safe for concurrent use after prepare.
type frameEncoder struct {
	repos      []string
	content    []byte
	maxPackets int
	lastID     atomic.Int64
	buffers    sync.Pool
}

func (e *frameEncoder) prepare(repos, size int) {
	const maxRepos, frameBytes, framePackets = 10_000, 256 << 10, 256
	for i := range min(repos, maxRepos) {
		e.repos = append(e.repos, fmt.Sprintf("%s/%d", workingGroup(i), i))
	}
	e.content, e.maxPackets = make([]byte, size), min(framePackets, frameBytes/max(size, 1))
	_, _ = rand.Read(e.content) // never fails
	e.buffers.New = func() any { return new([]byte) }
}

// encode returns a PublishStreamRequest with n packets, each with a new id.
func (e *frameEncoder) encode(n int) *codec.Raw {
	buffer, _ := e.buffers.Get().(*[]byte)
	b, last := (*buffer)[:0], e.lastID.Add(int64(n))
	var digits [24]byte
	for id := last - int64(n); id < last; id++ {
		packet := wire.PacketFields{RepoID: e.repos[id%int64(len(e.repos))], Content: e.content, PacketID: string(strconv.AppendInt(digits[:0], id, 10))}
		b = wire.AppendFramePacket(b, &packet)
	}
	*buffer = b
	return &codec.Raw{Bytes: b, Release: func() { e.buffers.Put(buffer) }}
}
