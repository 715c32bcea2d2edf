package httpapi

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/access/edge"
	"github.com/waystation/waystation/node/internal/access/quota"
	"github.com/waystation/waystation/node/internal/api/apitest"
)

const burstToken = "the-token-of-a-webhook"

// burstFixture is a node that takes 5 ms to store a packet, and whose mailbox has 8 MiB.
type burstFixture struct {
	*fixture
	t    *testing.T
	gate *apitest.Gate
	*apitest.Relay
	inMailbox, overflows, read atomic.Int64
}

func newBurstFixture(t *testing.T, ofNamespace quota.Limits) *burstFixture {
	f := &burstFixture{fixture: newFixture(), t: t}
	f.Relay = f.relay
	f.setRelay(f)
	f.gate = f.setGate(t, ofNamespace)
	return f
}

func (f *burstFixture) Offer(frame *actors.Frame, sink actors.Sink) {
	size := int64(frame.Bytes)
	if f.inMailbox.Add(size) > 8<<20 {
		f.inMailbox.Add(-size)
		f.overflows.Add(1)
		(&apitest.Relay{Refuse: &refuse.Refusal{Code: refuse.CodeResourceExhausted, RetryAfter: 10 * time.Millisecond}}).Offer(frame, sink)
		return
	}
	time.AfterFunc(5*time.Millisecond, func() { f.inMailbox.Add(-size); f.Relay.Offer(frame, sink) })
}

func (f *burstFixture) hookKey(repo string, limits quota.Limits) {
	f.gate.Put(access.RecordName(namespace.Default, false, repo), &peerv1.StoredKey{
		Secret: []byte(burstToken), Limits: limits.Proto(true), Grant: &waystationv1.Grant{Allow: []string{"publish"}, Repos: []string{repo}, Webhook: "gitlab"},
	})
}

// networkBody arrives in pieces of 32 KiB, a millisecond apart. Its content is not used.
type networkBody struct {
	left int
	read *atomic.Int64
}

func (b *networkBody) Read(p []byte) (int, error) {
	if b.left == 0 {
		return 0, io.EOF
	}
	<-time.After(time.Millisecond)
	n := min(len(p), b.left, 32<<10)
	b.left -= n
	b.read.Add(int64(n))
	return n, nil
}

// remoteConn is a fake connection that has a remote address but no socket.
type remoteConn struct {
	net.Conn
	net.Listener
	from string
}

func (c remoteConn) Accept() (net.Conn, error) { return c, nil }
func (remoteConn) Close() error                { return nil }
func (remoteConn) LocalAddr() net.Addr         { return nil }
func (c remoteConn) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(c.from), 1))
}

// send posts a webhook on a connection of its own, which stays open unless the node closes it.
func (f *burstFixture) send(from, repo string, body io.Reader, length int, headers ...string) *timedWriter {
	conn, err := edge.NewListener(remoteConn{from: from}, edge.Config{Strangers: edge.NewStrangers(f.gate.LimitsStrangers)}).Accept()
	testkit.NoError(f.t, err)
	ctx := context.WithValue(f.t.Context(), http.LocalAddrContextKey, conn.LocalAddr())
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/v1/repos/"+repo+"/webhook", body)
	r.ContentLength = int64(length)
	for headers = append([]string{"X-Gitlab-Token", burstToken}, headers...); len(headers) > 0; headers = headers[2:] {
		r.Header.Set(headers[0], headers[1])
	}
	w := serve(f.t, f.http, r)
	if w.Header().Get("Connection") == "close" {
		testkit.NoError(f.t, conn.Close())
	}
	return w
}

// burst sends n webhooks at once, and counts their statuses. The last argument is their Content-Length.
func (f *burstFixture) burst(repo string, n, size, length int) map[int]int {
	var mu sync.Mutex
	var senders sync.WaitGroup
	statuses := map[int]int{}
	for range n {
		senders.Go(func() {
			w := f.send("127.0.0.1", repo, &networkBody{size, &f.read}, length)
			mu.Lock()
			defer mu.Unlock()
			statuses[w.Code]++
		})
	}
	senders.Wait()
	return statuses
}

func TestBurstOfWebhooksWaitsItsTurn(t *testing.T) {
	const size = 200_000
	for name, x := range map[string]struct {
		n, size, length int
		key, namespace  quota.Limits
	}{
		"60":                      {n: 60, size: size, length: size},
		"600":                     {n: 600, size: size / 4, length: size / 4},
		"large":                   {n: 3, size: 7 << 20, length: 7 << 20},
		"of unknown length":       {n: 60, size: size, length: -1},
		"a key's requests":        {n: 60, size: size, length: size, key: quota.Limits{Requests: 1}},
		"a key's connections":     {n: 60, size: 9, length: 9, key: quota.Limits{Connections: 2}},
		"a key's rates":           {n: 60, size: 999, length: 999, key: quota.Limits{Packets: 20, Bytes: 16 << 10}},
		"a namespace's slots":     {n: 60, size: 9, length: 9, key: quota.Limits{Requests: 3}, namespace: quota.Limits{Requests: 2, Connections: 5}},
		"a namespace's body size": {n: 60, size: size, length: size, namespace: quota.Limits{Packets: 10}},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			f := newBurstFixture(t, x.namespace)
			f.hookKey("a", x.key)
			testkit.Equal(t, name, []any{f.burst("a", x.n, x.size, x.length), len(f.Taken), f.overflows.Load()}, []any{map[int]int{200: x.n}, x.n, int64(0)})
		})
	}
}

func TestWaitingWebhookIsAnsweredBeforeItsSenderGivesUp(t *testing.T) {
	for header, timeout := range map[string]time.Duration{"X-Slack-Signature": 3 * time.Second, "X-Gitea-Delivery": 5 * time.Second, "X-GitHub-Delivery": 9 * time.Second} {
		testkit.Bubble(t, func(t *testing.T) {
			f := newBurstFixture(t, quota.Limits{Requests: 1})
			f.hookKey("a", quota.Limits{})
			want := func(status int, cause string) {
				begin := time.Now()
				w := f.send("127.0.0.1", "a", strings.NewReader("x"), 1, header, "1")
				if took := time.Since(begin); w.Code != status || !strings.Contains(w.Body.String(), cause) || took >= timeout || took < timeout/2 {
					t.Errorf("%s: %d %s after %v", header, w.Code, w.Body, took)
				}
			}
			key, _ := f.gate.NewKey("k", "publish", quota.Limits{})
			ctx, other := hold(t, f.gate, key)
			want(http.StatusTooManyRequests, "limit of 1 requests")
			other.Finish(ctx, nil)
			f.Refuse = &refuse.Refusal{Code: refuse.CodeUnavailable, RetryAfter: 100 * time.Millisecond, Message: "no leader"}
			want(http.StatusServiceUnavailable, "error")
			<-time.After(time.Second) // wait until the last offer to the relay has finished
		})
	}
}

// Two teams send webhooks from one address. One team is over its rate limit. Its webhooks must not fill memory or delay the other team.
func TestWebhooksThatWaitForTheirLimitHoldLittleAndDelayNoOthers(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := newBurstFixture(t, quota.Limits{})
		f.hookKey("slow", quota.Limits{Requests: 1, Packets: 1})
		f.hookKey("other", quota.Limits{})
		var slow sync.WaitGroup
		defer slow.Wait()
		slow.Go(func() { f.burst("slow", 100, 200_000, 200_000) })
		<-time.After(time.Second)
		if n := f.read.Load(); n > 8<<20 {
			t.Errorf("%d of 20 million bytes were read", n)
		}
		begin := time.Now()
		testkit.Equal(t, "statuses, at once", []any{f.burst("other", 20, 200_000, 200_000), time.Since(begin) < time.Second}, []any{map[int]int{200: 20}, true})
	})
}

func TestStrangersWhoStallDelayNoBurst(t *testing.T) {
	for from, sent := range map[string]int{"127.0.0.2": 1 << 20, "127.0.0.1": 10} {
		testkit.Bubble(t, func(t *testing.T) {
			f := newBurstFixture(t, quota.Limits{})
			f.hookKey("a", quota.Limits{})
			var strangers sync.WaitGroup
			defer strangers.Wait()
			stall, end := io.Pipe()
			defer end.Close()
			for range 40 {
				strangers.Go(func() {
					f.send(from, "a", io.MultiReader(&networkBody{sent, &f.read}, stall), 8<<20, "X-Gitlab-Token", "wrong")
				})
			}
			<-time.After(time.Second)
			if n := f.read.Load(); n > 8<<20 {
				t.Errorf("%d bytes of strangers were read", n)
			}
			testkit.Equal(t, "strangers at "+from, f.burst("a", 60, 200_000, 200_000), map[int]int{200: 60})
		})
	}
}
