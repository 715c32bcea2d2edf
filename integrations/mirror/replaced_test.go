package mirror

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
	"github.com/waystation/waystation/integrations/work"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// site is an address whose cluster can be replaced.
type site struct {
	atomic.Pointer[clienttest.Relay]
	conns sync.Map // the keys are the connections that were dialled
}

// newCluster returns a cluster that has the namespace "shop", and a mirror's group that allows one attempt.
func newCluster(t *testing.T) *clienttest.Relay {
	r := clienttest.New(t, clienttest.WithLoopback(), clienttest.WithNamespaces("shop"))
	testkit.Must(r.Client(t).CreateGroup(t.Context(), "m", client.GroupSettings{OrderPolicy: new("block"), MaxAttempts: new(1)}))
	return r
}

func newSite(t *testing.T) *site {
	s := &site{}
	s.Store(newCluster(t))
	return s
}

func (s *site) dial(t *testing.T, options ...client.Option) *client.Client {
	return s.Load().Client(t, append(options, client.WithDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.Load().Addr())
		if err == nil {
			s.conns.Store(conn, nil)
		}
		return conn, err
	}))...)
}

func (s *site) disconnect() {
	for conn := range s.conns.Range {
		_ = conn.(net.Conn).Close()
	}
}

// startMirror runs a mirror as the command does, until it has forwarded one packet. The returned function waits until
// the mirror has ended or has forwarded another packet, and returns the mirror's error.
func startMirror(t *testing.T, from *site, target *client.Client) (result func() string) {
	source, o := from.dial(t), &options{group: "m", concurrency: 1}
	m := testkit.Must(o.newMirror(t.Context(), invoked(connectTo(t, from.Load().Addr()), io.Discard), source, target, &work.EmptyWatcher{}))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- m.Run(ctx) }()
	testkit.Equal(t, "state", testkit.Must(source.Call(ctx, &client.Packet{RepoID: "r"}, "m")).State, client.ResultDone)
	return func() string {
		testkit.Until(t, time.Minute, 5*time.Millisecond, "the mirror", func() bool { return len(ended) > 0 || m.Stats().Forwarded > 1 })
		cancel()
		if err := <-ended; err != nil {
			return err.Error()
		}
		return ""
	}
}

func checkPending(t *testing.T, source *client.Client, sequence uint64) {
	t.Helper()
	x, err := source.Result(t.Context(), "r", sequence, "m")
	testkit.NoError(t, err)
	testkit.Equal(t, "the new packet, with the last error "+x.LastError, x.State, client.ResultPending)
}

func TestMirrorStopsAtARecreatedSource(t *testing.T) {
	from, next := newSite(t), newCluster(t)
	result := startMirror(t, from, newSite(t).dial(t))
	c := next.Client(t)
	testkit.Must(c.Publish(t.Context(), &client.Packet{RepoID: "r", Content: []byte("new")}))
	testkit.NoError(t, from.Swap(next).Close())
	got := result()
	testkit.Equal(t, "error "+got, strings.Contains(got, "source was created again"), true)
	checkPending(t, c, 1)
}

func TestMirrorStopsAtARecreatedTarget(t *testing.T) {
	for name, recreate := range map[string]func(*testing.T, *site){
		"cluster": func(t *testing.T, s *site) { testkit.NoError(t, s.Swap(newCluster(t)).Close()) },
		"namespace": func(t *testing.T, s *site) {
			node := connectTo(t, s.Load().Addr())
			testkit.Must(node.DeleteNamespace(t.Context(), &waystationv1.DeleteNamespaceRequest{Name: "shop"}))
			testkit.Until(t, time.Minute, 20*time.Millisecond, "the new namespace", func() bool {
				return testkit.ErrorOf(node.CreateNamespace(t.Context(), &waystationv1.CreateNamespaceRequest{Name: "shop"})) == nil
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			from, to, shop := newSite(t), newSite(t), client.WithNamespace("shop")
			result := startMirror(t, from, to.dial(t, shop))
			recreate(t, to)
			source, target := from.dial(t), to.dial(t, shop)
			testkit.Must(source.Publish(t.Context(), &client.Packet{RepoID: "r", Metadata: map[string]string{Route: testkit.Must(ID(t.Context(), target))}}))
			got := result()
			testkit.Equal(t, "error "+got, strings.Contains(got, "target was created again"), true)
			checkPending(t, source, 2)
			for _, err := range target.AllPackets(t.Context(), "r", 0) {
				testkit.Equal(t, "a packet has returned", err == nil, false)
			}
		})
	}
}

func TestMirrorContinuesAfterAReconnect(t *testing.T) {
	from, to := newSite(t), newSite(t)
	result := startMirror(t, from, to.dial(t, client.WithNamespace("shop")))
	from.disconnect()
	to.disconnect()
	testkit.Must(from.dial(t).Publish(t.Context(), &client.Packet{RepoID: "r"}))
	testkit.Equal(t, "error", result(), "")
}
