package server

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// wantAttempt pulls one packet of the group "g", which must arrive within the time of guarantee P8.
func (f *fixture) wantAttempt(attempt uint32) {
	f.t.Helper()
	list := testkit.Must(f.rpc.Pull(f.ctx, &waystationv1.PullRequest{Group: "g", Max: 1, WaitMs: 15_000})).GetDeliveries()
	if len(list) == 0 {
		f.t.Fatal("the packet is still leased")
	}
	testkit.Equal(f.t, "attempt", list[0].GetAttempt(), attempt)
}

func TestWorkerThatStopsWithItsLeaderLeavesNoLease(t *testing.T) {
	for _, gap := range []time.Duration{0, 100 * time.Millisecond} {
		t.Run(gap.String(), func(t *testing.T) {
			withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
				leader, c := nodes[0], team{fixture: nodes[1]}
				c.do("POST /v1/groups", `{"name":"g","lease":"1h"}`, nil)
				c.send(c.repoIn(0), 2)
				worker := testkit.Must(client.Dial(c.ctx, leader.cfg.Listen, client.WithLogger(noLog()), client.WithDialer(func(ctx context.Context, target string) (net.Conn, error) {
					return c.run.hooks.Network.Dial(ctx, "tcp", target)
				})))
				defer worker.Close()
				var stopping sync.WaitGroup
				defer stopping.Wait()
				ctx, signal := context.WithCancel(c.ctx)
				defer signal()
				// The rate limit keeps the second packet unstarted.
				testkit.NoError(t, worker.Work(ctx, "g", func(context.Context, *client.Delivery) error {
					stopping.Go(func() {
						<-time.After(100 * time.Millisecond)
						stopping.Go(leader.shutDown)
						<-time.After(gap)
						signal()
					})
					return nil
				}, client.WithRateLimit(0.5, 1), client.WithCredit(2)))
				c.wantAttempt(1)
			})
		})
	}
}

// freezer stops a node's connections to its peers once they carry a packet with the content "frozen".
type freezer struct {
	once           sync.Once
	frozen, thawed chan struct{}
}

type freezingConn struct {
	net.Conn
	*freezer
}

func (c freezingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if bytes.Contains(b[:n], []byte("frozen")) {
		c.once.Do(func() {
			close(c.frozen)
			<-c.thawed
		})
	}
	return n, err
}

// withFreezingFollower runs a test in which the first delivery of "frozen" to another node stands still until thaw is called.
func withFreezingFollower(t *testing.T, test func(t *testing.T, nodes []*fixture, frozen <-chan struct{}, thaw func())) {
	var z freezer
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		z.frozen, z.thawed = make(chan struct{}), make(chan struct{})
		thaw := sync.OnceFunc(func() { close(z.thawed) })
		defer thaw()
		test(t, nodes, z.frozen, thaw)
	}, func(in *instance) {
		dial := in.hooks.Network.Dial
		in.hooks.Network.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return freezingConn{conn, &z}, nil
		}
	})
}

func sqsRequest(ctx context.Context, action, body string) *http.Request {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "http://127.0.0.1/", strings.NewReader(body))
	r.Header.Set("Content-Type", "application/x-amz-json-1.0")
	r.Header.Set("X-Amz-Target", "AmazonSQS."+action)
	return r
}

type sqsAnswer struct {
	QueueURL string
	Messages []struct{ Body string }
}

func (f *fixture) sqs(action, body string) (answer sqsAnswer) {
	f.t.Helper()
	w := httptest.NewRecorder()
	f.run.servers.http.Handler.ServeHTTP(w, sqsRequest(f.ctx, action, body))
	if w.Code != http.StatusOK {
		f.t.Errorf("%s: %d %s", action, w.Code, w.Body)
	}
	testkit.NoError(f.t, json.Unmarshal(w.Body.Bytes(), &answer))
	return answer
}

// newImpatientQueue creates a queue with the message "frozen", which moves to a dead-letter queue after one receive.
// It returns the body of a receive.
func newImpatientQueue(nodes []*fixture) (receive string) {
	f := nodes[0]
	dead := f.sqs("CreateQueue", `{"QueueName":"dead"}`).QueueURL
	account := strings.Split(dead, "/")[3]
	policy := fmt.Sprintf(`{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:%s:dead","maxReceiveCount":1}`, account)
	url := f.sqs("CreateQueue", fmt.Sprintf(`{"QueueName":"jobs","Attributes":{"VisibilityTimeout":"2","RedrivePolicy":%q}}`, policy)).QueueURL
	f.sqs("SendMessage", fmt.Sprintf(`{"QueueUrl":%q,"MessageBody":"frozen"}`, url))
	return fmt.Sprintf(`{"QueueUrl":%q,"WaitTimeSeconds":5}`, url)
}

func TestFrozenFollowerCostsAMessageNoReceive(t *testing.T) {
	withFreezingFollower(t, func(t *testing.T, nodes []*fixture, frozen <-chan struct{}, thaw func()) {
		testkit.Equal(t, "partitions of the leader", len(nodes[0].led()), 3)
		receive, first := newImpatientQueue(nodes), make(chan sqsAnswer)
		go func() { first <- nodes[1].sqs("ReceiveMessage", receive) }()
		<-frozen
		testkit.Equal(t, "messages after the visibility timeout", len(nodes[0].sqs("ReceiveMessage", receive).Messages), 1)
		thaw()
		testkit.Equal(t, "messages of the frozen node", len((<-first).Messages), 0)
		testkit.Equal(t, "messages after one receive", len(nodes[2].sqs("ReceiveMessage", receive).Messages), 0)
	})
}

// stalledWriter is a client's connection to a node that freezes just before it answers.
type stalledWriter struct {
	*httptest.ResponseRecorder
	stalled, thawed chan struct{}
}

func (w stalledWriter) Write([]byte) (int, error) {
	close(w.stalled)
	<-w.thawed
	return 0, net.ErrClosed
}

func TestReceiveCountsOnceItsAnswerHasLeft(t *testing.T) {
	for entry, name := range []string{"at the leader", "at a follower"} {
		t.Run(name, func(t *testing.T) {
			withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
				f, receive := nodes[entry], newImpatientQueue(nodes)
				w := stalledWriter{httptest.NewRecorder(), make(chan struct{}), make(chan struct{})}
				defer close(w.thawed)
				go f.run.servers.http.Handler.ServeHTTP(w, sqsRequest(f.ctx, "ReceiveMessage", receive))
				<-w.stalled
				testkit.Equal(t, "messages after an unsent answer", len(f.sqs("ReceiveMessage", receive).Messages), 1)
				testkit.Equal(t, "messages after a sent answer", len(f.sqs("ReceiveMessage", receive).Messages), 0)
			})
		})
	}
}

func TestFrozenFollowerCostsAStreamsPacketNoAttempt(t *testing.T) {
	withFreezingFollower(t, func(t *testing.T, nodes []*fixture, frozen <-chan struct{}, _ func()) {
		c := team{fixture: nodes[0]}
		c.do("POST /v1/groups", `{"name":"g","lease":"4s"}`, nil)
		defer openSilentWorker(nodes[1], nodes[1]).kill()
		c.do("POST /v1/repos/"+c.repoIn(0)+"/packets", "frozen", nil)
		<-frozen
		c.wantAttempt(1)
	})
}
