package server_test

import (
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// startAt creates a group with the given start, and returns the start that the node reports.
func (n *node) startAt(group, at string) (string, error) {
	n.t.Helper()
	made, err := n.rpc.CreateGroup(n.t.Context(), &waystationv1.CreateGroupRequest{Name: group, Settings: &waystationv1.GroupSettings{Start: &at}})
	return made.GetGroup().GetSettings().GetStart(), err
}

// accepted returns when a packet was accepted.
func (n *node) accepted(repo string, sequence uint64) time.Time {
	n.t.Helper()
	p, err := n.rpc.LookupPacket(n.t.Context(), &waystationv1.LookupPacketRequest{RepoId: repo, Sequence: sequence})
	testkit.NoError(n.t, err)
	return p.GetPacket().GetAcceptedAt().AsTime()
}

// A group gets the packets accepted since its start time, in any time zone and also after a
// restart.
func TestGroupStartsAtATime(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	n := start(t, dir)
	n.publish("acme/api", "old")
	at, last := n.accepted("acme/api", 1), uint64(1)
	for !n.accepted("acme/api", last).After(at) { // a millisecond later, or more
		last++
		n.publish("acme/api", "more")
	}
	since := n.accepted("acme/api", last)
	want := since.UTC().Format(time.RFC3339Nano)
	if got, err := n.startAt("since", since.In(time.FixedZone("east", 5*3600)).Format(time.RFC3339Nano)); err != nil || got != want {
		t.Fatalf("made with start %q, %v, want %q", got, err, want)
	}
	testkit.NoError(t, testkit.ErrorOf(n.startAt("between", since.Add(-time.Microsecond).Format(time.RFC3339Nano))))
	testkit.NoError(t, testkit.ErrorOf(n.startAt("tomorrow", since.Add(24*time.Hour).Format(time.RFC3339Nano))))
	var shown struct{ Start string }
	if status := n.http("POST", "/v1/groups", `{"name":"http","start":"2026-01-02T09:00:00.5+01:00"}`, &shown); status != 200 || shown.Start != "2026-01-02T08:00:00.5Z" {
		t.Errorf("over HTTP: %d, %+v", status, shown)
	}
	n.stop()
	n = start(t, dir)
	for _, group := range []string{"since", "between"} {
		list, err := n.rpc.Pull(t.Context(), &waystationv1.PullRequest{Group: group, Max: 10, WaitMs: 30_000})
		if got := list.GetDeliveries(); err != nil || len(got) != 1 || got[0].GetSequence() != last {
			t.Errorf("%s got %v, %v, want %d", group, got, err, last)
		}
	}
	if got := n.pullNow("tomorrow"); len(got) != 0 {
		t.Errorf("before its time a group got %v", got)
	}
	same := &waystationv1.GroupSettings{Start: &want, MaxAttempts: new(uint32(9))}
	changed, err := n.rpc.UpdateGroup(t.Context(), &waystationv1.UpdateGroupRequest{Name: "since", Settings: same})
	if err != nil || changed.GetGroup().GetSettings().GetStart() != want {
		t.Errorf("changed, with its start as it is: %v, %v", changed, err)
	}
	for _, other := range []string{"earliest", since.Add(time.Second).Format(time.RFC3339Nano)} {
		if _, err := n.rpc.UpdateGroup(t.Context(), &waystationv1.UpdateGroupRequest{Name: "since", Settings: &waystationv1.GroupSettings{Start: &other}}); refusedField(err) != "start" {
			t.Errorf("start changed to %s: %v", other, err)
		}
	}
	for _, bad := range []string{"yesterday", "2026-12-01", "2026-12-01T08:00:00", "2026-13-01T08:00:00Z", "1969-12-31T23:59:59Z", "-2h", "time", "1764576000"} {
		if _, err := n.startAt("bad", bad); refusedField(err) != "start" || !strings.Contains(err.Error(), "2026-12-01T08:00:00Z") {
			t.Errorf("start %s: %v", bad, err)
		}
	}
}

// olderNodes adds nodes of the first build to the cluster.
func olderNodes(t *testing.T, n *node) (join func(id byte, name string) error) {
	t.Helper()
	x := &fakePeer{t: t, first: n}
	info, err := x.peer(n).Info(t.Context(), &peerv1.InfoRequest{})
	testkit.NoError(t, err)
	return func(id byte, name string) error {
		x.of = claimedIdentity{id: identity.NodeID{id}, name: name, cluster: meta.ClusterID(info.GetClusterId()), format: info.GetFormat()}
		return x.joins(1)
	}
}

// removeOlder removes the older node with that name.
func (n *node) removeOlder() {
	n.t.Helper()
	testkit.NoError(n.t, testkit.ErrorOf(n.rpc.RemoveNode(n.t.Context(), &waystationv1.RemoveNodeRequest{Node: "older"})))
	await(n.t, "the older node to be gone", func() bool { return len(n.describe().GetNodes()) == 1 })
}
