package server

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

// mutedConn is a connection to a peer. Once it has received a packet with the content "muted", its writes wait until the test ends.
type mutedConn struct {
	net.Conn
	muted atomic.Bool
	over  <-chan struct{}
}

func (c *mutedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if bytes.Contains(b[:n], []byte("muted")) {
		c.muted.Store(true)
	}
	return n, err
}

func (c *mutedConn) Write(b []byte) (int, error) {
	if c.muted.Load() {
		<-c.over
	}
	return c.Conn.Write(b)
}

// withMutedFollower runs a test in which a node hands out the packet "muted", but cannot confirm that to the leader.
func withMutedFollower(t *testing.T, test func(t *testing.T, nodes []*fixture)) {
	var over chan struct{}
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		defer close(over)
		test(t, nodes)
	}, func(in *instance) {
		if over == nil {
			over = make(chan struct{})
		}
		dial := in.hooks.Network.Dial
		in.hooks.Network.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &mutedConn{Conn: conn, over: over}, nil
		}
	})
}

func TestWorkersRenewalReplacesALostConfirmation(t *testing.T) {
	for name, x := range map[string]struct {
		node   int
		length string
	}{
		"at the leader":                {0, ""},
		"at a follower":                {2, ""},
		"at the leader, with a length": {0, `,"lease_ms":1000`},
		"at a follower, with a length": {2, `,"lease_ms":1000`},
	} {
		t.Run(name, func(t *testing.T) {
			withMutedFollower(t, func(t *testing.T, nodes []*fixture) {
				c := team{fixture: nodes[0]}
				repo := c.repoIn(0)
				c.do("POST /v1/groups", `{"name":"g"}`, nil)
				c.do("POST /v1/repos/"+repo+"/packets", "muted", nil)
				var taken struct {
					Result struct {
						StructuredContent struct {
							LeaseToken uint64 `json:"lease_token"`
						}
					}
				}
				team{fixture: nodes[1]}.do("POST /mcp", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"take","arguments":{"group":"g","lease_seconds":4}}}`,
					&taken, "Content-Type", "application/json")
				token := taken.Result.StructuredContent.LeaseToken
				nodes[x.node].postOK("/v1/groups/g/renew", fmt.Sprintf(`{"leases":[{"repo_id":%q,"lease_token":"%d"%s}]}`, repo, token, x.length))
				c.wantAttempt(2)
			})
		})
	}
}

// A receive renews its leases while it moves a message to the dead-letter queue. No client has the other messages yet.
func TestNodesOwnRenewalConfirmsNothing(t *testing.T) {
	for entry, name := range []string{"at the leader", "at a follower"} {
		t.Run(name, func(t *testing.T) {
			withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
				f, receive := nodes[entry], newImpatientQueue(nodes)
				testkit.Equal(t, "messages of the first receive", len(f.sqs("ReceiveMessage", receive).Messages), 1)
				f.sqs("SendMessage", strings.Replace(receive, `"WaitTimeSeconds":5`, `"MessageBody":"unseen"`, 1))
				advance(5 * time.Second)
				w := stalledWriter{httptest.NewRecorder(), make(chan struct{}), make(chan struct{})}
				defer close(w.thawed)
				go f.run.servers.http.Handler.ServeHTTP(w, sqsRequest(f.ctx, "ReceiveMessage", strings.Replace(receive, "{", `{"MaxNumberOfMessages":2,`, 1)))
				<-w.stalled
				testkit.Equal(t, "messages after an unsent answer", fmt.Sprint(f.sqs("ReceiveMessage", receive).Messages), "[{unseen}]")
			})
		})
	}
}
