package server

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// stall blocks all data that one node receives from the other nodes, until the test ends the stall.
type stall struct{ over atomic.Pointer[chan struct{}] }

func (s *stall) begin() (end func()) {
	over := make(chan struct{})
	s.over.Store(&over)
	return sync.OnceFunc(func() { close(over) })
}

func (s *stall) install(n *Network) {
	dial, listen := n.Dial, n.Listen
	n.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return stalledConn{conn, s}, nil
	}
	n.Listen = func(address string) (net.Listener, error) {
		l, err := listen(address)
		return stalledListener{l, s}, err
	}
}

type stalledListener struct {
	net.Listener
	stall *stall
}

func (l stalledListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return stalledConn{conn, l.stall}, err
}

type stalledConn struct {
	net.Conn
	stall *stall
}

func (c stalledConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if over := c.stall.over.Load(); over != nil && err == nil {
		<-*over
	}
	return n, err
}

// wantAnswers sends the requests concurrently. With resend, it repeats each request while the status is 503, and then expects the request's
// wanted status. Without resend, it expects 503.
func (f *fixture) wantAnswers(resend bool, requests ...request) {
	var all sync.WaitGroup
	for _, q := range requests {
		all.Go(func() {
			w := f.serve(q)
			for ; resend && w.Code == http.StatusServiceUnavailable && f.ctx.Err() == nil; w = f.serve(q) {
				<-time.After(200 * time.Millisecond)
			}
			if !resend {
				q.want = http.StatusServiceUnavailable
			}
			if w.Code != q.want {
				f.t.Errorf("%s: %d %s, want %d", q.route, w.Code, w.Body, q.want)
			}
		})
	}
	all.Wait()
}

// groupRequests returns requests about a group, all of which are answered by a partition's leader. The expected statuses assume that the group has no packets.
func groupRequests(group, repo string) []request {
	lease := fmt.Sprintf(`{"repo_id":%q,"lease_token":"1"`, repo)
	return []request{
		{route: "POST /v1/groups/" + group + "/pull", body: `{"existing_group":true}`, want: 200},
		{route: "POST /v1/groups/" + group + "/settle", body: `{"settlements":[` + lease + `,"sequence":"1","outcome":"done"}]}`, want: 409},
		{route: "POST /v1/groups/" + group + "/renew", body: `{"leases":[` + lease + `}]}`, want: 409},
		{route: "GET /v1/groups/" + group + "/dead", want: 200},
	}
}

func TestNodeThatLagsSaysOfNothingThatItDoesNotExist(t *testing.T) {
	for _, required := range []bool{false, true} {
		var link stall
		admin, file := apikey.New(), filepath.Join(t.TempDir(), "admin.key")
		testkit.NoError(t, os.WriteFile(file, []byte(admin), 0o600))
		withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
			at := slices.IndexFunc(nodes, func(f *fixture) bool { return f.cfg.Name == "n3" })
			lagging, other := nodes[at], nodes[(at+1)%3]
			hook := func(name, repo string) string {
				return other.administer(admin, "POST /v1/keys", fmt.Sprintf(`{"name":%q,"webhook":"github","repos":[%q]}`, name, repo))
			}
			hook("rotated", "rotated")
			hook("first", "two")
			other.administer(admin, "POST /v1/groups", `{"name":"old"}`)
			advance(time.Second)

			end := link.begin()
			defer end()
			advance(10 * time.Second) // wait until the other nodes have taken over the stalled node's leaderships
			for _, name := range []string{"new", "changed", "deleted"} {
				other.administer(admin, "POST /v1/groups", `{"name":"`+name+`"}`)
			}
			other.administer(admin, "POST /v1/namespaces", `{"name":"team"}`)
			other.administer(admin, "POST /v1/schedules", `{"name":"nightly","cron":"0 3 1 1 *","packet":{"repo_id":"r"}}`)
			worker := other.administer(admin, "POST /v1/keys", `{"name":"worker","allow":["work"],"groups":["new"]}`)
			requests := []request{
				{route: "POST /v1/groups/new/pull", body: "{}", key: worker, want: 200},
				{route: "POST /v1/repos/signed/webhook", body: "{}", secret: hook("new", "signed"), want: 200},
				{route: "POST /v1/repos/signed/webhook", body: "{}", want: 401},
				{route: "POST /v1/repos/two/webhook", body: "{}", secret: hook("second", "two"), want: 200},
				{route: "POST /v1/repos/rotated/webhook", body: "{}", secret: other.administer(admin, "POST /v1/keys/rotated/rotate", "{}"), want: 200},
				{route: "POST /v1/repos/two/webhook", body: "{}", secret: "wrong", want: 401},
			}
			for _, q := range []request{
				{route: "GET /v1/groups", want: 200},
				{route: "GET /v1/groups?counts=true", want: 200},
				{route: "GET /v1/groups/new", want: 200},
				{route: "GET /v1/groups/new/metrics", want: 200},
				{route: "POST /v1/groups/new/pull", body: "{}", want: 200},
				{route: "POST /v1/groups/changed", body: `{"max_attempts":2}`, want: 200},
				{route: "DELETE /v1/groups/deleted", want: 200},
				{route: "GET /v1/groups/new/workers", want: 200},
				{route: "GET /v1/repos?group=new", want: 200},
				{route: "POST /v1/repos/r/call?group=changed&wait_ms=100", body: "x", want: 202},
				{route: "GET /v1/namespaces", want: 200},
				{route: "GET /v1/namespaces/team", want: 200},
				{route: "GET /v1/schedules", want: 200},
				{route: "GET /v1/schedules/nightly", want: 200},
				{route: "GET /v1/keys", want: 200},
				{route: "GET /v1/groups/none", want: 404},
			} {
				q.key = admin
				requests = append(requests, q)
			}
			lagging.wantAnswers(false, requests...)
			lagging.wantAnswers(true, request{route: "GET /v1/groups/old", key: admin, want: 200})

			time.AfterFunc(300*time.Millisecond, end)
			lagging.wantAnswers(true, requests...)
		}, func(in *instance) {
			if in.cfg.Security.AdminKeyFile, in.cfg.Security.RequireKeys = file, required; in.cfg.Name == "n3" {
				link.install(in.hooks.Network)
			}
		})
	}
}

func TestWorkerOfARecreatedGroupIsNotToldThatItWasDeleted(t *testing.T) {
	var link stall
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		at := slices.IndexFunc(nodes, func(f *fixture) bool { return f.cfg.Name == "n3" })
		lagging, other := nodes[at], nodes[(at+1)%3]
		other.postOK("/v1/groups", `{"name":"g"}`)
		advance(time.Second)
		end := link.begin()
		defer end()
		advance(10 * time.Second) // wait until the other nodes have taken over the stalled node's leaderships
		other.wantAnswers(true, request{route: "DELETE /v1/groups/g", want: 200})
		other.postOK("/v1/groups", `{"name":"g"}`)

		time.AfterFunc(300*time.Millisecond, end)
		lagging.wantAnswers(true, request{route: "POST /v1/groups/g/pull", body: `{"wait_ms":5000}`, want: 200})
	}, func(in *instance) {
		if in.cfg.Name == "n3" {
			link.install(in.hooks.Network)
		}
	})
}

// A partition's leader is rebuilding its replica of meta, and so does not know a new group yet. It must not answer that the group is missing.
func TestLeaderThatLagsDoesNotSayThatAGroupIsMissing(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		at := slices.IndexFunc(nodes, func(f *fixture) bool { term, _ := f.meta.Leading(); return term == 0 && len(f.led()) > 0 })
		leader, entry := nodes[at], nodes[(at+1)%3]
		testkit.Equal(t, "given up", leader.stores.quarantineIfReplaceable(meta.MetaGroup, errInjected), true)
		advance(0)
		entry.administer("", "POST /v1/groups", `{"name":"new"}`)
		_, known := leader.meta.View().Group("new")
		testkit.Equal(t, "the leader knows the group", known, false)
		requests := groupRequests("new", entry.repoIn(leader.led()[0].ID()))
		var both sync.WaitGroup
		both.Go(func() { entry.wantAnswers(true, requests...) })
		leader.wantAnswers(true, append(requests, request{route: "POST /v1/groups/new/pull", body: "{}", want: 200})...)
		both.Wait()
	}, withOneCopy)
}

// Until a node has applied the record of its own start, it answers that it does not know yet, never
// that a group or node does not exist.
func TestStartingNodeKnowsNoAbsence(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		old := nodes[1]
		old.shutDown()
		advance(5 * time.Second)
		nodes[0].postOK("/v1/groups", `{"name":"late"}`)
		old.free.Store(0) // the node stores nothing, so it cannot catch up
		f := old.startAgain(func(in *instance) { in.hooks.DiskFree = old.free.Load })
		requests := []request{
			{route: "GET /v1/groups", want: 200},
			{route: "GET /v1/groups/late/workers", want: 200},
			{route: "POST /v1/groups/late", body: `{"max_batch":2}`, want: 200},
			{route: "POST /v1/groups/late/pull", want: 200},
			{route: "DELETE /v1/groups/none", want: 404},
		}
		f.wantAnswers(false, requests...)
		wantStatus(t, testkit.ErrorOf(f.rpc.DrainNode(f.ctx, &waystationv1.DrainNodeRequest{Node: "none"})), codes.Unavailable, "")
		old.free.Store(1 << 40)
		f.wantAnswers(true, requests...)
	})
}
