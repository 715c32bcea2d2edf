package sqs_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/nodetest"
)

// faulty is a connection that passes each call to a function, with the call's short name and its response. For a stream,
// it does so for each response.
type faulty struct {
	*grpc.ClientConn
	around func(method string, response any, call func() error) error
}

func (f faulty) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	return f.around(method[strings.LastIndex(method, "/")+1:], response, func() error { return f.ClientConn.Invoke(ctx, method, request, response) })
}

func (f faulty) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := f.ClientConn.NewStream(ctx, desc, method)
	return faultyStream{stream, f}, err
}

type faultyStream struct {
	grpc.ClientStream
	f faulty
}

func (s faultyStream) RecvMsg(response any) error {
	return s.f.around("PublishStream", response, func() error { return s.ClientStream.RecvMsg(response) })
}

var errElection = nodetest.Unavailable("no leader", time.Second)

// losingReceipts returns a client whose packets are stored, but get an unknown outcome whenever the function says so.
func (c *client) losingReceipts(lose func(*waystationv1.Receipt) bool) *client {
	other, _ := c.through(faulty{c.conn, func(_ string, response any, call func() error) error {
		err := call()
		frame, _ := response.(*waystationv1.PublishStreamResponse)
		for _, r := range frame.GetResults() {
			if lose(r.GetReceipt()) {
				r.Receipt, r.Error = nil, &waystationv1.Error{Code: refuse.CodeUnknown, RetryAfterMs: 1000}
			}
		}
		return err
	}})
	return other
}

func TestRetriesNeitherDoubleNorReorder(t *testing.T) {
	withNode(t, func(c *client) {
		flaky := c.losingReceipts(func(r *waystationv1.Receipt) bool { return !r.GetDuplicate() })
		for _, url := range []string{c.create("jobs"), c.create("jobs.fifo")} {
			sent := flaky.send(url, "a1", "a2", "a3", "b1")
			testkit.Equal(c.t, "ids", column(c.receive(url, "a1 a2 a3 b1"), "MessageId"), column(sent, "MessageId"))
			c.receive(url, "")
		}
	})
}

func TestFailedMessageStopsItsGroup(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs.fifo")
		broken := c.losingReceipts(func(r *waystationv1.Receipt) bool { return strings.HasSuffix(r.GetRepoId(), "/a") })
		out := broken.do("SendMessageBatch", batch(url, "a1", "b1", "a2"))
		testkit.Prints(c.t, "failed entries", "0 2 false false", column(out.list("Failed"), "Id"), column(out.list("Failed"), "SenderFault"))
		broken.refused("SendMessageBatch", batch(url, "a1", "a2"), "ServiceUnavailable")
		c.receive(url, "a1 b1")
	})
}

func TestActionsSurviveAnElection(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs")
		var until time.Time
		other, _ := c.through(faulty{c.conn, func(method string, _ any, call func() error) error {
			if method != "ResolveGroup" && time.Now().Before(until) {
				return errElection
			}
			return call()
		}})
		c.do("SendMessage", args{"QueueUrl": url, "MessageBody": "a", "DelaySeconds": 15})
		until = time.Now().Add(10 * time.Second)
		m := other.receive(url, "a", "WaitTimeSeconds", 20)[0]
		until = time.Now().Add(10 * time.Second)
		other.do("DeleteMessage", about(url, m))
		c.counts(url, "0", "0", "0")
	})
}

// cutOffConn is a node that cannot catch up with the cluster before a certain time, and answers from its own copy.
type cutOffConn struct {
	*grpc.ClientConn
	until time.Time
}

func (c cutOffConn) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	if resolve, _ := request.(*waystationv1.ResolveGroupRequest); resolve.GetCurrent() && time.Now().Before(c.until) {
		return errElection
	}
	return c.ClientConn.Invoke(ctx, method, request, response)
}

func TestEmptyReceiveFailsOnlyWhileThereIsNoMajority(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs")
		other, _ := c.through(cutOffConn{c.conn, time.Now().Add(4 * time.Second)})
		other.refused("ReceiveMessage", args{"QueueUrl": url}, "ServiceUnavailable", "majority")
		other.receive(url, "", "WaitTimeSeconds", 20)
	})
}

func TestMessagesReturnAtOnceIfTheirReceiverHasGone(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs.fifo")
		c.send(url, "a1", "a2", "b1")
		ctx, leave := context.WithCancel(c.t.Context())
		other, _ := c.through(faulty{c.conn, func(method string, _ any, call func() error) error {
			if method == "Pull" {
				defer leave()
			}
			return call()
		}})
		other.try(ctx, "ReceiveMessage", args{"QueueUrl": url, "MaxNumberOfMessages": 10})
		testkit.Equal(c.t, "receives", column(c.receive(url, "a1 a2 b1"), "Attributes/ApproximateReceiveCount"), "1 1 1")
	})
}

func TestLaggingNodeSendsToTheNewQueue(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs")
		lagging, _ := c.through(&laggingConn{ClientConn: c.conn})
		lagging.send(url, "old")
		c.do("DeleteQueue", args{"QueueUrl": url})
		c.create("jobs")
		lagging.send(url, "new")
		c.receive(url, "new")
	})
}

// frozenConn is a node that can no longer catch up once its laggingConn knows a group.
type frozenConn struct{ *laggingConn }

func (f frozenConn) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	if resolve, _ := request.(*waystationv1.ResolveGroupRequest); resolve.GetCurrent() && f.known != nil {
		return errElection
	}
	return f.laggingConn.Invoke(ctx, method, request, response)
}

func TestNodeThatCannotCatchUpAcknowledgesNoSendToADeletedQueue(t *testing.T) {
	withNode(t, func(c *client) {
		for _, name := range []string{"jobs", "jobs.fifo"} {
			url := c.create(name)
			frozen, _ := c.through(frozenConn{&laggingConn{ClientConn: c.conn}})
			frozen.send(url, "a1")
			pass(time.Second)
			frozen.send(url, "a2")
			c.receive(url, "a1 a2")
			c.do("DeleteQueue", args{"QueueUrl": url})
			c.create(name)
			frozen.refused("SendMessageBatch", batch(url, "a3"), "ServiceUnavailable", "another node")
			c.send(url, "a4")
			frozen.refused("DeleteMessage", about(url, c.receive(url, "a4")[0]), "ServiceUnavailable", "another node")
		}
	})
}

func TestMessageWhoseMoveHasAnUnknownOutcomeIsNotDelivered(t *testing.T) {
	withNode(t, func(c *client) {
		dead := c.create("dead.fifo")
		url := c.create("jobs.fifo", "RedrivePolicy", redrive("dead.fifo", 1))
		c.send(url, "a1", "a2")
		c.receive(url, "a1", "MaxNumberOfMessages", 1, "VisibilityTimeout", 0)
		until := time.Now().Add(4 * time.Second)
		stalled := c.losingReceipts(func(*waystationv1.Receipt) bool { return time.Now().Before(until) })
		stalled.want(stalled.receive(url, "a2", "WaitTimeSeconds", 20)[0], "Attributes/ApproximateReceiveCount", "1")
		c.receive(dead, "a1")
	})
}

func TestMessageWhoseEarlierMoveHadAnUnknownOutcomeIsNotDelivered(t *testing.T) {
	withNode(t, func(c *client) {
		dead := c.create("dead.fifo")
		url := c.create("jobs.fifo", "RedrivePolicy", redrive("dead.fifo", 1))
		c.send(url, "a1")
		c.receive(url, "a1", "VisibilityTimeout", 0)
		c.losingReceipts(func(*waystationv1.Receipt) bool { return true }).receive(url, "")
		for _, failing := range []string{"PublishStream", "ResolveGroup"} {
			pulled := false
			other, _ := c.through(faulty{c.conn, func(method string, response any, call func() error) error {
				if frame, ok := response.(*waystationv1.PublishStreamResponse); ok && method == failing {
					frame.Results = []*waystationv1.PublishResult{{Error: &waystationv1.Error{Code: refuse.CodeUnavailable, RetryAfterMs: 1000}}}
					return nil
				}
				if pulled = pulled || method == "Pull"; pulled && method == failing {
					return errElection
				}
				return call()
			}})
			c.want(other.try(c.t.Context(), "ReceiveMessage", args{"QueueUrl": url}), "Messages", "")
		}
		c.receive(url, "")
		c.counts(url, "0", "0", "0")
		c.receive(dead, "a1")
	})
}

func TestStalledMoveDoesNotShortenTheTimeoutsOfOtherMessages(t *testing.T) {
	for _, timeout := range []int{2, 30} {
		withNode(t, func(c *client) {
			c.create("dead.fifo")
			url := c.create("jobs.fifo", "RedrivePolicy", redrive("dead.fifo", 1))
			c.send(url, "a1")
			c.receive(url, "a1", "VisibilityTimeout", 0)
			c.send(url, "b1", "c1")
			got := c.losingReceipts(func(*waystationv1.Receipt) bool { return true }).receive(url, "b1 c1", "VisibilityTimeout", timeout)
			pass(time.Duration(timeout)*time.Second - time.Second/2)
			c.do("DeleteMessage", about(url, got[0]))
			pass(2 * time.Second)
			c.counts(url, "2", "0", "0")
		})
	}
}

func TestMovedMessageLeavesItsQueueAlthoughAnotherMoveStalls(t *testing.T) {
	withNode(t, func(c *client) {
		dead := c.create("dead.fifo")
		url := c.create("jobs.fifo", "RedrivePolicy", redrive("dead.fifo", 1))
		c.send(url, "a1", "b1")
		c.receive(url, "a1 b1", "VisibilityTimeout", 0)
		stalled := c.losingReceipts(func(r *waystationv1.Receipt) bool { return strings.HasSuffix(r.GetRepoId(), "/b") })
		stalled.receive(url, "")
		c.do("SetQueueAttributes", args{"QueueUrl": url, "Attributes": args{"RedrivePolicy": redrive("dead.fifo", 5)}})
		pass(time.Minute)
		c.receive(url, "b1")
		c.receive(dead, "a1 b1")
	})
}

// A node takes back the leases of a request that fails. After an empty answer, the group would wait for its visibility timeout.
func TestReceiveFailsIfAMovedMessageMayStillBeLeased(t *testing.T) {
	withNode(t, func(c *client) {
		c.create("dead.fifo")
		url := c.create("jobs.fifo", "RedrivePolicy", redrive("dead.fifo", 1))
		c.send(url, "a1")
		c.receive(url, "a1", "VisibilityTimeout", 0)
		cutOff, _ := c.through(faulty{c.conn, func(method string, _ any, call func() error) error {
			if method == "Settle" {
				return errElection
			}
			return call()
		}})
		cutOff.refused("ReceiveMessage", args{"QueueUrl": url}, "ServiceUnavailable")
	})
}

func TestDeduplicationIDOfAMovedMessageCanBeUsedAgain(t *testing.T) {
	withNode(t, func(c *client) {
		c.create("dead.fifo")
		url := c.create("jobs.fifo", "RedrivePolicy", redrive("dead.fifo", 1))
		c.bury(url, "a1")
		c.do("StartMessageMoveTask", args{"SourceArn": arn("dead.fifo")})
		moved := c.receive(url, "a1", "WaitTimeSeconds", 20)[0]
		c.do("DeleteMessage", about(url, moved))
		pass(6 * time.Minute)
		c.do("SendMessage", args{"QueueUrl": url, "MessageBody": "a2", "MessageGroupId": "a", "MessageDeduplicationId": moved.at("Attributes/MessageDeduplicationId")})
		c.receive(url, "a2")
	})
}

// laggingConn is a node that learns of a group's changes only when it is asked to catch up.
type laggingConn struct {
	*grpc.ClientConn
	known proto.Message
}

func (l *laggingConn) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	resolve, ok := request.(*waystationv1.ResolveGroupRequest)
	if ok && !resolve.GetCurrent() && l.known != nil {
		proto.Merge(response.(proto.Message), l.known)
		return nil
	}
	if ok {
		l.known = response.(proto.Message)
	}
	return l.ClientConn.Invoke(ctx, method, request, response)
}
