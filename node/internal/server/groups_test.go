package server_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

func settings(change func(*waystationv1.GroupSettings)) *waystationv1.GroupSettings {
	s := &waystationv1.GroupSettings{}
	change(s)
	return s
}

// A group's created and changed settings survive a restart.
func TestGroupsAreMadeAndChanged(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	n := start(t, dir)
	made, err := n.rpc.CreateGroup(t.Context(), &waystationv1.CreateGroupRequest{Name: "ci", Settings: settings(func(s *waystationv1.GroupSettings) {
		s.MaxAttempts, s.OrderPolicy = new(uint32(1)), new("block")
	})})
	if err != nil || made.GetGroup().GetSettings().GetMaxBatch() != 32 || made.GetGroup().GetVersion() != 1 {
		t.Fatalf("made %v, %v", made, err)
	}
	n.publish("acme/api", "one")
	n.publish("acme/api", "two")
	if got := n.failOne("ci"); got != 1 {
		t.Fatalf("delivered %d, want 1", got)
	}
	if list := n.pullNow("ci"); len(list) != 0 {
		t.Fatalf("behind a dead packet that blocks: %v", list)
	}
	n.stop()
	n = start(t, dir)
	if list := n.pullNow("ci"); len(list) != 0 {
		t.Fatalf("behind a dead packet that blocks, after a restart: %v", list)
	}
	changed, err := n.rpc.UpdateGroup(t.Context(), &waystationv1.UpdateGroupRequest{AcceptLoss: true, Name: "ci", Settings: settings(func(s *waystationv1.GroupSettings) {
		s.OrderPolicy, s.Lease = new("skip"), durationpb.New(5*time.Second)
		s.Strategy, s.TimeToLive = new("sticky"), durationpb.New(time.Hour)
		s.RateLimit, s.WorkerRate = new(uint32(5000)), new(uint32(100))
	})})
	if g := changed.GetGroup().GetSettings(); err != nil || g.GetOrderPolicy() != "skip" || g.GetMaxAttempts() != 1 || g.GetLease().AsDuration() != 5*time.Second ||
		g.GetStrategy() != "sticky" || g.GetTimeToLive().AsDuration() != time.Hour || g.GetRateLimit() != 5000 ||
		g.GetWorkerRate() != 100 || g.GetWorkerRateMin() != 30 {
		t.Fatalf("changed %v, %v", changed, err)
	}
	redriven, err := n.rpc.RedriveDeadLetters(t.Context(), &waystationv1.RedriveDeadLettersRequest{Group: "ci"})
	if err != nil || redriven.GetRedriven() != 1 {
		t.Fatalf("redriven %v, %v", redriven, err)
	}
	testkit.Equal(t, "the group skips now, so the redriven packet is the last", []uint64{n.failOne("ci"), n.failOne("ci")}, []uint64{2, 3})
	list, err := n.rpc.ListGroups(t.Context(), &waystationv1.ListGroupsRequest{})
	if err != nil || len(list.GetGroups()) != 1 || list.GetGroups()[0].GetVersion() != 2 {
		t.Fatalf("groups %v, %v", list, err)
	}
}

func TestGroupSettingsRefused(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	create := func(name string, change func(*waystationv1.GroupSettings)) error {
		_, err := n.rpc.CreateGroup(t.Context(), &waystationv1.CreateGroupRequest{Name: name, Settings: settings(change)})
		return err
	}
	for range 2 { // the same once more changes nothing
		testkit.NoError(t, create("there", func(*waystationv1.GroupSettings) {}))
	}
	for field, err := range map[string]error{
		"group":        create("there", func(s *waystationv1.GroupSettings) { s.MaxAttempts = new(uint32(9)) }),
		"start":        create("x", func(s *waystationv1.GroupSettings) { s.Start = new("monday") }),
		"max_attempts": create("x", func(s *waystationv1.GroupSettings) { s.MaxAttempts = new(uint32(1001)) }),
		"max_batch":    create("x", func(s *waystationv1.GroupSettings) { s.MaxBatch = new(uint32(5000)) }),
		"backoff_base": create("x", func(s *waystationv1.GroupSettings) { s.BackoffBase = durationpb.New(-time.Second) }),
		"backoff_max":  create("x", func(s *waystationv1.GroupSettings) { s.BackoffMax = durationpb.New(time.Millisecond) }),
		"lease":        create("x", func(s *waystationv1.GroupSettings) { s.Lease = durationpb.New(time.Minute * 61) }),
		"strategy":     create("x", func(s *waystationv1.GroupSettings) { s.Strategy = new("best") }),
		"time_to_live": create("x", func(s *waystationv1.GroupSettings) { s.TimeToLive = durationpb.New(time.Millisecond) }),
		"rate_limit":   create("x", func(s *waystationv1.GroupSettings) { s.RateLimit = new(uint32(1_000_001)) }),
		"order_policy": create("x", func(s *waystationv1.GroupSettings) { s.OrderPolicy = new("sideways") }),
	} {
		if got := refusedField(err); got != field {
			t.Errorf("%s: field %q of %v", field, got, err)
		}
	}
	if _, err := n.rpc.UpdateGroup(t.Context(), &waystationv1.UpdateGroupRequest{Name: "there"}); err != nil {
		t.Errorf("a change of nothing: %v", err)
	}
	if _, err := n.rpc.UpdateGroup(t.Context(), &waystationv1.UpdateGroupRequest{Name: "nobody"}); refusedField(err) != "group" {
		t.Errorf("change of nobody: %v", err)
	}
	latest := settings(func(s *waystationv1.GroupSettings) { s.Start = new("latest") })
	if _, err := n.rpc.UpdateGroup(t.Context(), &waystationv1.UpdateGroupRequest{Name: "there", Settings: latest}); refusedField(err) != "start" {
		t.Errorf("another start: %v", err)
	}
	if list, err := n.rpc.ListGroups(t.Context(), &waystationv1.ListGroupsRequest{}); err != nil || len(list.GetGroups()) != 1 {
		t.Errorf("groups %v, %v", list, err)
	}
}

// A Windows line ending in a script's variable must not create a second group, which would get all
// packets again.
func TestNewGroupsHavePlainNames(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	n.publish("acme/api", "one")
	for _, name := range []string{"ci\r", "ci\n", " ci", "ci ", "\ufeffci"} {
		_, err := n.rpc.CreateGroup(t.Context(), &waystationv1.CreateGroupRequest{Name: name})
		if err == nil || !strings.Contains(err.Error(), `write "ci"`) {
			t.Errorf("%q: %v", name, err)
		}
	}
	for _, name := range []string{"ci", "code review", "gr\u00f6\u00dfe", "a/b"} {
		if _, err := n.rpc.CreateGroup(t.Context(), &waystationv1.CreateGroupRequest{Name: name}); err != nil {
			t.Errorf("%q: %v", name, err)
		}
	}
}

// A deleted group disappears at once, for its workers too. Reusing its name creates a new group,
// also after a restart.
func TestGroupsAreDeleted(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	n := start(t, dir)
	n.publish("acme/api", "one")
	n.publish("acme/api", "two")
	if got := n.failOne("ci"); got != 1 {
		t.Fatalf("delivered %d, want 1", got)
	}
	open, err := n.rpc.Pull(t.Context(), &waystationv1.PullRequest{Group: "ci", Max: 1, WaitMs: 30_000})
	if err != nil || len(open.GetDeliveries()) != 1 {
		t.Fatalf("pull: %v, %v", open, err)
	}
	work := n.openWork("ci")
	testkit.NoError(t, testkit.ErrorOf(n.rpc.DeleteGroup(t.Context(), &waystationv1.DeleteGroupRequest{Name: "ci"})))
	if m, err := work.Recv(); status.Code(err) != codes.NotFound {
		t.Errorf("its worker got %v, %v", m, err)
	}
	if list, err := n.rpc.ListGroups(t.Context(), &waystationv1.ListGroupsRequest{}); err != nil || len(list.GetGroups()) != 0 {
		t.Errorf("groups %v, %v", list, err)
	}
	if _, err := n.rpc.DeleteGroup(t.Context(), &waystationv1.DeleteGroupRequest{Name: "ci"}); refusedField(err) != "group" || status.Code(err) != codes.NotFound {
		t.Errorf("deleted twice: %v", err)
	}
	await(t, "nothing to be retained", func() bool {
		info, err := n.rpc.GetRepository(t.Context(), &waystationv1.GetRepositoryRequest{RepoId: "acme/api"})
		return err == nil && info.GetBacklog() == 0
	})
	n.publish("acme/api", "three")
	n.stop()
	n = start(t, dir)
	if list, err := n.rpc.ListGroups(t.Context(), &waystationv1.ListGroupsRequest{}); err != nil || len(list.GetGroups()) != 0 {
		t.Errorf("groups after a restart: %v, %v", list, err)
	}
	again, err := n.createAndPull(t.Context(), &waystationv1.PullRequest{Group: "ci", Max: 10, WaitMs: 30_000})
	if err != nil || len(again.GetDeliveries()) != 1 || again.GetDeliveries()[0].GetSequence() != 3 {
		t.Fatalf("another group of the name got %v, %v", again, err)
	}
	old := open.GetDeliveries()[0]
	answer, err := n.rpc.Settle(t.Context(), &waystationv1.SettleRequest{Group: "ci", Settlements: []*waystationv1.Settlement{done(old)}})
	if err != nil || answer.GetResults()[0].GetError().GetCode() != "STALE_LEASE" {
		t.Errorf("a settlement of the deleted group's lease: %v, %v", answer, err)
	}
	dead, err := n.rpc.ListDeadLetters(t.Context(), &waystationv1.ListDeadLettersRequest{Group: "ci"})
	if err != nil || len(dead.GetDead()) != 0 {
		t.Errorf("dead letters %v, %v", dead, err)
	}
}

// With --unused-groups, a misspelt group does not retain packets forever. A group with a worker
// stays, even if it is idle.
func TestUnusedGroupsAreDeleted(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t), func(c *config.Config) { c.UnusedGroups = time.Second })
	n.openWork("reviewers")
	n.must("POST /v1/groups", `{"name":"reviwers"}`, nil)
	await(t, "the unused group to be deleted", func() bool { return n.read("/v1/groups/reviwers", nil) == http.StatusNotFound })
	n.must("GET /v1/groups/reviewers", "", nil)
}

// A misspelt group retains every packet. The resulting refusal names that group.
func TestFullBacklogNamesItsGroup(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t), func(c *config.Config) { c.Seed.BacklogPackets = 3 })
	n.must("POST /v1/groups", `{"name":"ci"}`, nil)
	n.must("POST /v1/groups", `{"name":"ic"}`, nil)
	for range 3 {
		n.publish("acme/api", "x")
		n.workAll(1)
	}
	_, err := publish(t.Context(), n, "acme/api", 4)
	if status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), `group "ic"`) {
		t.Errorf("refused with %v", err)
	}
}
