package drive

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/rude"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// misbehavingClients are clients that do not behave, beside the load. Their repositories are
// their own, so that the load's order and numbers can be held against nobody else.
type misbehavingClients struct {
	r      *testRun
	random *rand.Rand // of cut
	// truncatedCalls are calls that ended anywhere; resends, copies beyond the first that were
	// answered; refused, those refused for load; producerRestarts, lives of the producer that dies.
	truncatedCalls, resends, refused, producerRestarts atomic.Int64
	// firstViolation is what no relay may answer, the first one.
	firstViolation atomic.Pointer[string]
}

func newMisbehavingClients(r *testRun) *misbehavingClients {
	return &misbehavingClients{r: r, random: rand.New(rand.NewPCG(r.o.Seed, 8))}
}

// repo is a repository of theirs.
func (n *misbehavingClients) repo(name string) string { return "rude-" + n.r.names.group + "/" + name }

func (n *misbehavingClients) reportViolation(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	n.firstViolation.CompareAndSwap(nil, &text)
}

const (
	// truncateInterval is the time between two calls that are cut, floodEvery that between two
	// frames of resends, birthEvery how long a producer lives.
	truncateInterval        = 20 * time.Millisecond
	floodInterval           = 10 * time.Millisecond
	producerRestartInterval = 500 * time.Millisecond
	// floodFramePackets is how many copies a frame has, of as many packets.
	floodFramePackets = 64
)

// run is all of them, until ctx ends.
func (n *misbehavingClients) run(ctx context.Context, nodes []client.NodeInfo) {
	var all sync.WaitGroup
	all.Go(func() { n.truncateCalls(ctx, nodes) })
	all.Go(func() { n.flood(ctx) })
	all.Go(func() { n.restartProducer(ctx) })
	all.Wait()
}

// truncateCalls publishes and hangs up in the midst of it, at any byte: of what did not come
// whole nothing may be accepted.
func (n *misbehavingClients) truncateCalls(ctx context.Context, nodes []client.NodeInfo) {
	message, err := proto.Marshal(&waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{RepoId: n.repo("cut"), Content: make([]byte, 512)}})
	if err != nil {
		n.reportViolation("encode a packet: %v", err)
		return
	}
	call := rude.EncodeCall(waystationv1.Waystation_Publish_FullMethodName, message)
	for sleep(ctx, truncateInterval) {
		addr := nodes[n.random.IntN(len(nodes))].GRPC
		if rude.SendTruncated(ctx, addr, call[:n.random.IntN(len(call))]) == nil {
			n.truncatedCalls.Add(1)
		}
	}
}

// flood sends the same packets again and again. Each copy gets the first one's number.
func (n *misbehavingClients) flood(ctx context.Context) {
	for round := 0; ctx.Err() == nil; round++ {
		known, end := context.WithTimeout(ctx, floodRoundDuration)
		n.floodRound(known, round)
		end()
	}
}

// floodRoundDuration is how long a node is sure to know the packets: half of its dedup window.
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

// floodStream uses one stream, with one frame on its way at a time.
func (n *misbehavingClients) floodStream(ctx context.Context, packets []*waystationv1.CodePacket, numbers []uint64) {
	stream, err := n.r.raw.publishStream(ctx)
	if err != nil {
		return
	}
	defer stream.close()
	for sleep(ctx, floodInterval) {
		if stream.send(packets) != nil {
			return
		}
		for left := len(packets); left > 0; {
			results, ok := <-stream.results
			if !ok {
				return
			}
			left -= len(results)
			for _, result := range results {
				n.checkResend(result, &numbers[result.GetIndex()%floodFramePackets])
			}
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
		n.reportViolation("a copy of number %d got number %d", *number, got.GetSequence())
	default:
		n.resends.Add(1)
	}
}

// restartProducer has a producer with a name of its own die again and again. Each life has
// a higher epoch, and what the one before still sends is refused.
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
			n.reportViolation("a producer that came back got epoch %d after %d", epoch, before)
		}
		if code, answered := n.publishInEpoch(ctx, name, epoch); answered && !isRetriable(code) && code != "" {
			n.reportViolation("a producer that came back with epoch %d is refused: %s", epoch, code)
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

// isRetriable says whether a refusal is for the moment.
func isRetriable(code string) bool {
	return code != "" && (&client.Error{Code: code}).Retriable()
}

// publishInEpoch publishes the first packet of an epoch. code is that of its refusal, if any.
func (n *misbehavingClients) publishInEpoch(ctx context.Context, producer string, epoch uint64) (code string, answered bool) {
	stream, err := n.r.raw.publishStream(ctx)
	if err != nil {
		return "", false
	}
	defer stream.close()
	if stream.send([]*waystationv1.CodePacket{{
		RepoId: n.repo("reborn"), Position: &waystationv1.Position{Producer: producer, Epoch: epoch, Sequence: 1},
	}}) != nil {
		return "", false
	}
	for results := range stream.results {
		if len(results) > 0 { // else it is news of the cluster
			return results[0].GetError().GetCode(), true
		}
	}
	return "", false
}
