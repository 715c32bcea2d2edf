package drive

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/report"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// misbehavingClients run beside the load. They use their own repositories, so they do not disturb
// the checks of the load's order and sequences.
type misbehavingClients struct {
	r *testRun
	// resends counts the answered duplicates, refused the refused copies.
	truncatedCalls, resends, refused, producerRestarts atomic.Int64
	// firstViolation describes the first wrong answer of the relay.
	firstViolation atomic.Pointer[string]
}

// repo returns the full name of one of these clients' repositories.
func (n *misbehavingClients) repo(name string) string { return "rude-" + n.r.names.group + "/" + name }

func (n *misbehavingClients) reportViolation(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	n.firstViolation.CompareAndSwap(nil, &text)
}

const (
	// The times between two truncated calls, two frames of resends, and two producer restarts.
	truncateInterval        = 20 * time.Millisecond
	floodInterval           = 10 * time.Millisecond
	producerRestartInterval = 500 * time.Millisecond
	// floodFramePackets is the number of distinct packets in a frame of resends.
	floodFramePackets = 64
)

// run runs all misbehaving clients until ctx ends.
func (n *misbehavingClients) run(ctx context.Context, nodes []client.NodeInfo) {
	var all sync.WaitGroup
	all.Go(func() { n.truncateCalls(ctx, nodes) })
	all.Go(func() { n.flood(ctx) })
	all.Go(func() { n.restartProducer(ctx) })
	all.Wait()
}

// truncateCalls starts publish calls and disconnects at a random byte. The relay must not accept an
// incomplete packet.
func (n *misbehavingClients) truncateCalls(ctx context.Context, nodes []client.NodeInfo) {
	call, err := encodePublish(&waystationv1.CodePacket{RepoId: n.repo("cut"), Content: make([]byte, 512)})
	if err != nil {
		n.reportViolation("encode a packet: %v", err)
		return
	}
	random := rand.New(rand.NewPCG(n.r.o.Seed, 8))
	for sleep(ctx, truncateInterval) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", nodes[random.IntN(len(nodes))].GRPC)
		if err != nil {
			continue
		}
		_, _ = conn.Write(call[:random.IntN(len(call))]) // the node may have hung up first
		_ = conn.Close()
		n.truncatedCalls.Add(1)
	}
}

// encodePublish returns the bytes of an HTTP/2 connection that publishes one packet.
func encodePublish(packet *waystationv1.CodePacket) ([]byte, error) {
	message, err := proto.Marshal(&waystationv1.PublishRequest{Packet: packet})
	var headers bytes.Buffer
	encoder := hpack.NewEncoder(&headers)
	for _, field := range [][2]string{
		{":method", "POST"},
		{":scheme", "http"},
		{":authority", "localhost"},
		{":path", waystationv1.Waystation_Publish_FullMethodName},
		{"content-type", "application/grpc"},
	} {
		err = errors.Join(err, encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]}))
	}
	call := bytes.NewBufferString(http2.ClientPreface)
	frames, prefix := http2.NewFramer(call, nil), binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message)))
	err = errors.Join(err, frames.WriteSettings(),
		frames.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: headers.Bytes(), EndHeaders: true}),
		frames.WriteData(1, true, append(prefix, message...)))
	return call.Bytes(), err
}

// flood resends the same packets continuously. Each copy must get the first copy's sequence.
func (n *misbehavingClients) flood(ctx context.Context) {
	for round := 0; ctx.Err() == nil; round++ {
		known, end := context.WithTimeout(ctx, floodRoundDuration)
		n.floodRound(known, round)
		end()
	}
}

// floodRoundDuration is half of a node's dedup window, so the node still knows the packets' ids.
const floodRoundDuration = 30 * time.Minute

func (n *misbehavingClients) floodRound(ctx context.Context, round int) {
	packets := make([]*waystationv1.CodePacket, floodFramePackets)
	for i := range packets {
		packets[i] = &waystationv1.CodePacket{RepoId: n.repo("flood"), PacketId: fmt.Sprintf("%d-%d", round, i), Content: make([]byte, 1024)}
	}
	numbers := make([]uint64, floodFramePackets)
	for ctx.Err() == nil {
		n.floodStream(ctx, packets, numbers)
		sleep(ctx, resendRetryDelay)
	}
}

// floodStream resends over one stream, with one frame in flight at a time.
func (n *misbehavingClients) floodStream(ctx context.Context, packets []*waystationv1.CodePacket, numbers []uint64) {
	stream, err := n.r.raw.publishStream(ctx)
	if err != nil {
		return
	}
	defer stream.close()
	for sleep(ctx, floodInterval) {
		results := stream.exchange(packets...)
		for _, result := range results {
			n.checkResend(result, &numbers[result.GetIndex()%floodFramePackets])
		}
		if len(results) < len(packets) {
			return
		}
	}
}

func (n *misbehavingClients) checkResend(result *waystationv1.PublishResult, number *uint64) {
	got := result.GetReceipt()
	switch {
	case result.GetError() != nil:
		n.refused.Add(1)
	case *number == 0:
		*number = got.GetSequence()
	case got.GetSequence() != *number || !got.GetDuplicate():
		n.reportViolation("a resend of sequence %d got sequence %d or was not marked as a duplicate", *number, got.GetSequence())
	default:
		n.resends.Add(1)
	}
}

// restartProducer reopens one named producer periodically. Each restart must get a higher epoch,
// and the previous epoch must be fenced.
func (n *misbehavingClients) restartProducer(ctx context.Context) {
	name, before := n.repo("producer"), uint64(0)
	for sleep(ctx, producerRestartInterval) {
		api, at := n.r.raw.api()
		opened, err := api.OpenProducer(ctx, &waystationv1.OpenProducerRequest{Producer: name})
		if err != nil {
			n.r.raw.failOver(at)
			continue
		}
		epoch := opened.GetEpoch()
		if epoch <= before {
			n.reportViolation("a restarted producer got epoch %d after %d", epoch, before)
		}
		if code, answered := n.publishInEpoch(ctx, name, epoch); answered && !isRetriable(code) && code != "" {
			n.reportViolation("a restarted producer with epoch %d was refused: %s", epoch, code)
		}
		if before > 0 {
			if code, answered := n.publishInEpoch(ctx, name, before); answered && !isRetriable(code) && code != client.CodeFenced {
				n.reportViolation("a producer of epoch %d is not fenced by epoch %d: %q", before, epoch, code)
			}
		}
		before = epoch
		n.producerRestarts.Add(1)
	}
}

// isRetriable reports whether a refusal with this code is temporary.
func isRetriable(code string) bool {
	return code != "" && (&client.Error{Code: code}).Retriable()
}

// publishInEpoch publishes the first packet of an epoch. code is the refusal's code, or empty.
func (n *misbehavingClients) publishInEpoch(ctx context.Context, producer string, epoch uint64) (code string, answered bool) {
	stream, err := n.r.raw.publishStream(ctx)
	if err != nil {
		return "", false
	}
	defer stream.close()
	position := &waystationv1.Position{Producer: producer, Epoch: epoch, Sequence: 1}
	if results := stream.exchange(&waystationv1.CodePacket{RepoId: n.repo("reborn"), Position: position}); len(results) > 0 {
		return results[0].GetError().GetCode(), true
	}
	return "", false
}

// addResults reports what the misbehaving clients did, and the first wrong answer.
func (n *misbehavingClients) addResults(s *report.Scenario) {
	s.Set("cut_calls", float64(n.truncatedCalls.Load()))
	s.Set("copies", float64(n.resends.Load()))
	s.Set("copies_refused", float64(n.refused.Load()))
	s.Set("producer_lives", float64(n.producerRestarts.Load()))
	s.Linef("misbehaving clients: %d calls truncated at a random byte; %d packets resent %d times in total (%d refused for overload); %d producer restarts",
		n.truncatedCalls.Load(), floodFramePackets, n.resends.Load(), n.refused.Load(), n.producerRestarts.Load())
	if wrong := n.firstViolation.Load(); wrong != nil {
		s.Missed = append(s.Missed, "wrong answer to a misbehaving client: "+*wrong)
	}
}
