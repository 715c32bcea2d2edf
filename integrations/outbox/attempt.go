package outbox

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/nsmeta"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// A call's time limit is callTimeout plus the time to transfer its packet over a slow link. The link may be slower
// still, so each timeout of a packet halves the assumed rate, down to 128 bytes a second.
const (
	callTimeout        = 15 * time.Second
	slowBytesPerSecond = 32 << 10
	maxHalvings        = 8
)

func (e turn) timeLimit() time.Duration {
	rate := int64(slowBytesPerSecond) >> min(e.timeouts, maxHalvings)
	return callTimeout + time.Duration(e.size/rate)*time.Second
}

// verdict classifies the result of an attempt. The order of the constants matters: a verdict <= refused is final for
// this turn, and a verdict >= unreachable makes all repositories wait.
type verdict int

const (
	accepted    verdict = iota // the node has the packet
	vanished                   // the packet's file was deleted
	barred                     // the packet is refused, and its repository's later packets wait for it
	refused                    // the packet is refused, and no other packet waits for it
	deferred                   // the packet's repository must wait before a retry
	undecided                  // the repository must wait, but a retry on another node may succeed
	unreachable                // no node answers
	denied                     // the destination's settings are wrong, so all packets must wait
)

// outcome is the result of one attempt to send a packet or to connect.
type outcome struct {
	verdict    verdict
	reason     string
	field      string // the packet's field that the node has refused
	retryAfter time.Duration
	timedOut   bool
	withdrawn  bool // the packet is a duplicate of a packet that somebody has withdrawn
}

// attempt sends the oldest packet of a repository. It then removes the file or sets it aside, if the outcome is
// final. Attempts of different repositories run concurrently.
func (s *sender) attempt(ctx context.Context, conn *grpc.ClientConn, e turn) outcome {
	path := s.outbox.packetPath(e.dir, e.number)
	packet, ifTooLarge, err := readPacket(path)
	var result outcome
	switch {
	case errors.Is(err, fs.ErrNotExist):
		result.verdict = vanished
	case err != nil:
		result = outcome{verdict: refused, reason: err.Error()}
	case composed(packet.GetRepoId()) != e.repo:
		result = outcome{verdict: refused, reason: "the file could not be read at its turn: retry it"}
	case e.barredFor != "":
		result = outcome{verdict: barred, reason: e.barredFor}
	default:
		result = s.checkLevel(ctx, conn, packet)
		if result.verdict == accepted {
			result = publish(ctx, conn, packet, e.timeLimit())
		}
	}
	if result.verdict == refused && result.field == "content" && len(ifTooLarge) > 0 {
		proto.Merge(packet, &waystationv1.CodePacket{Metadata: ifTooLarge})
		packet.Content, packet.ContentCrc32C, packet.ContentEncoding = nil, nil, 0
		result = publish(ctx, conn, packet, callTimeout)
	}
	switch {
	case result.verdict == barred && e.barredFor == "":
		result.reason = noAccessPrefix + result.reason
	case result.verdict == refused && e.repo != "" && !packet.GetUnordered() && !result.withdrawn:
		result = outcome{verdict: barred, reason: blockingPrefix + result.reason}
	}
	switch {
	case result.verdict > refused:
		return result
	case !s.outbox.ownsLock(s.lock): // the folder was replaced, so path may name another packet
		err = errGone
	case result.verdict >= barred:
		err = s.outbox.setAside(e.number, result.reason)
	default:
		err = os.Remove(path) // not synced: if a power failure restores the file, the node recognises the resend
		if err == nil && e.dir == asideDir {
			err = os.Remove(path + reasonSuffix)
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return outcome{verdict: deferred, reason: err.Error()}
	}
	return result
}

// checkLevel holds a packet back while the cluster is so old that it would silently ignore the packet's options. Otherwise the verdict is `accepted`.
func (s *sender) checkLevel(ctx context.Context, conn *grpc.ClientConn, packet *waystationv1.CodePacket) outcome {
	hasOptions := packet.GetIdWindow() != nil || packet.GetForgetIdle() || packet.GetUnordered() || packet.GetIdByContent()
	if !hasOptions || s.levelConfirmed.Load() {
		return outcome{verdict: accepted}
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	cluster, err := waystationv1.NewWaystationClient(conn).DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	if err != nil {
		return outcomeOf(err, callTimeout)
	}
	if err := feature.CheckCluster(cluster.GetFeatureLevel()); err != nil {
		return outcome{verdict: undecided, reason: err.Error()}
	}
	s.levelConfirmed.Store(true)
	return outcome{verdict: accepted}
}

func publish(ctx context.Context, conn *grpc.ClientConn, packet *waystationv1.CodePacket, limit time.Duration) outcome {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	resp, err := waystationv1.NewWaystationClient(conn).Publish(ctx, &waystationv1.PublishRequest{Packet: packet})
	// The packet was cancelled in the cluster. Set it aside, so that the user notices. An erased packet is deleted instead: no copy may remain.
	if why := resp.GetReceipt().GetWithdrawn(); why != "" && !strings.HasPrefix(why, "erased") {
		return outcome{verdict: refused, reason: why, withdrawn: true}
	}
	return outcomeOf(err, limit)
}

// outcomeOf converts a call's error to an outcome. The time limit is used only in the message for a timeout.
func outcomeOf(err error, limit time.Duration) outcome {
	if err == nil {
		return outcome{verdict: accepted}
	}
	st := status.Convert(err)
	for _, detail := range st.Details() {
		if refusal, ok := detail.(*waystationv1.Error); ok {
			return outcome{verdict: judge(refusal), reason: st.Message(), field: refusal.GetField(), retryAfter: time.Duration(refusal.GetRetryAfterMs()) * time.Millisecond}
		}
	}
	switch st.Code() { // the error comes from gRPC or a proxy, so it says nothing about the packet
	case codes.DeadlineExceeded:
		return outcome{verdict: undecided, reason: fmt.Sprintf("no answer within %v", limit), timedOut: true}
	case codes.Unavailable:
		return outcome{verdict: unreachable, reason: "the connection has failed: " + st.Message()}
	}
	return outcome{verdict: denied, reason: st.Message()}
}

// judge interprets a node's refusal. A refusal is final only if the packet itself is at fault.
func judge(refusal *waystationv1.Error) verdict {
	field := refusal.GetField()
	switch refusal.GetCode() {
	case client.CodeInvalidArgument:
		if field == nsmeta.Field {
			return denied
		}
		return refused
	case client.CodePermissionDenied:
		if field == "repo_id" {
			return barred
		}
		return denied
	case client.CodeFenced:
		return refused
	case client.CodeUnauthenticated, client.CodeNotFound, client.CodeUnimplemented:
		return denied
	case client.CodeResourceExhausted:
		return deferred
	}
	return undecided
}
