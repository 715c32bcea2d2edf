package combined

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
)

// sendTo sends one packet to each of n repositories. The packets' content is the tenant's name.
func (x *team) sendTo(tenant string, n int, delay time.Duration) {
	var sending sync.WaitGroup
	sending.Add(n)
	for i := range n {
		p := &client.Packet{RepoID: fmt.Sprint(tenant, "/", i), Content: []byte(tenant), Metadata: map[string]string{"customer": tenant}, DeliverAfter: delay}
		testkit.NoError(x.t, x.PublishAsync(x.t.Context(), p, func(_ client.Receipt, err error) {
			defer sending.Done()
			if err != nil {
				x.t.Error(err)
			}
		}))
	}
	sending.Wait()
}

// floodSize is large, because a worker gets one node's packets while another node is slow to answer.
const floodSize = 4000

// besideFlood works until n packets have arrived that are not the flood's, and returns their contents. In the order of
// arrival, they would follow their partition's half of the flood.
func (x *team) besideFlood(n int) (contents []string) {
	x.t.Helper()
	for flood := 0; len(contents) < n; {
		others := slices.DeleteFunc(x.work(50, nil), func(content string) bool { return content == "flood" })
		if contents, flood = append(contents, others...), flood+50-len(others); flood > floodSize/3 {
			x.t.Fatalf("only %q arrived beside %d packets of the flood", contents, flood)
		}
	}
	return contents
}

func (x *team) wantOutput(want, format string, args ...any) {
	x.t.Helper()
	out, err := x.user.Run(x.t.Context(), strings.Fields(fmt.Sprintf(format, args...))...)
	if out = fmt.Sprint(out, err); !strings.Contains(out, want) {
		x.t.Errorf("%s: got %q, want %q", format, out, want)
	}
}

func TestSmallTenantIsNotBehindAFlood(t *testing.T) {
	t.Parallel()
	for _, fairBy := range []string{"owner", "meta:customer"} {
		x := newTeam(t, "--fair-by "+fairBy+" --tenant-weight paid=3")
		x.sendTo("flood", floodSize, 0)
		x.sendTo("paid", 10, 0)
		testkit.Equal(t, fairBy, x.besideFlood(10), slices.Repeat([]string{"paid"}, 10))
	}
}

func TestTenantSettingsAreCheckedAndCleared(t *testing.T) {
	t.Parallel()
	x := newTeam(t, "")
	x.wantOutput("requires fair_by", "group set g --tenant-weight acme=3")
	x.wantOutput("want owner, or meta:", "group set g --fair-by customer")
	x.wantOutput("before the first /", "group set g --fair-by owner --tenant-weight acme/api=3")
	x.wantOutput("1 to 1000", "group set g --fair-by owner --tenant-weight acme=1001")
	x.run("group set g --fair-by owner --tenant-weight acme=3 --tenant-weight old=2")
	g := testkit.Must(x.UpdateGroup(t.Context(), "g", client.GroupSettings{TenantWeight: map[string]int{"old": 0, "new": 5}}))
	testkit.Equal(t, "weights", g.Settings.TenantWeight, map[string]int{"acme": 3, "new": 5})
	g = testkit.Must(x.UpdateGroup(client.AcceptLoss(t.Context()), "g", client.GroupSettings{FairBy: new("")}))
	testkit.Equal(t, "weights without tenants", len(g.Settings.TenantWeight), 0)
}

func TestRetryEndsWaits(t *testing.T) {
	t.Parallel()
	x := newTeam(t, "--backoff-base 1h --backoff-max 1h")
	x.push("fails once")
	x.work(1, func(*client.Delivery) error { return errors.New("not yet") })
	x.sendTo("delayed", 1500, 6*24*time.Hour)
	x.wantOutput("ended 1 back-off\n", "retry --all --group g")
	x.wantOutput("no wait was ended", "retry r --group g")
	testkit.Equal(t, "after the back-off", x.work(1, nil), []string{"fails once"})
	x.wantOutput("ended 1 delay", "retry delayed/7 --group g")
	testkit.Equal(t, "the others", testkit.Must(x.RetryAllNow(t.Context(), "g", false)), client.EndedWaits{})
	x.wantOutput("ended 1 delay", "retry delayed/1499 --group g")
	testkit.Equal(t, "delivered", len(x.work(2, nil)), 2)
}

func TestRetryInANewGroupEndsOnlyTheDelayThatItNames(t *testing.T) {
	t.Parallel()
	x := newTeam(t, "")
	x.sendTo("delayed", 1500, time.Hour)
	for i, flags := range []string{"", "--repos delayed/*"} {
		x.run("group create new%d %s", i, flags)
		testkit.Until(t, time.Minute, time.Second, "the group's start", func() bool {
			_, err := x.RetryAllNow(t.Context(), fmt.Sprint("new", i), false)
			return err == nil
		})
		queued := func() bool {
			return testkit.Must(x.QueuePosition(t.Context(), fmt.Sprint("new", i), "delayed/999", 0)).Queued
		}
		testkit.Equal(t, "after a retry of all", queued(), false)
		x.run("retry delayed/999 --group new%d", i)
		testkit.Equal(t, "after its own retry", queued(), true)
	}
}

func TestPromotedRepositoryOvertakesABacklog(t *testing.T) {
	t.Parallel()
	x := newTeam(t, "")
	x.sendTo("flood", floodSize, 0)
	x.push("first")
	x.push("second")
	x.wantOutput("no packet of typo waits", "promote typo --group g")
	x.wantOutput("promoted: r", "promote r --group g")
	x.wantOutput("the repository is promoted", "repo r")
	testkit.Equal(t, "the promoted packets", x.besideFlood(2), []string{"first", "second"})
}

func TestPositionCountsWhatGoesFirst(t *testing.T) {
	t.Parallel()
	x := newTeam(t, "--fair-by owner")
	x.sendTo("flood", 200, 0)
	x.sendTo("later", 1, time.Hour)
	testkit.Must(x.Publish(t.Context(), &client.Packet{RepoID: "small/api"}))
	testkit.Must(x.Publish(t.Context(), &client.Packet{RepoID: "small/api"}))
	position := func(repo string, sequence uint64) client.QueuePosition {
		return testkit.Must(x.QueuePosition(t.Context(), "g", repo, sequence))
	}
	// The low priority puts the packet behind the whole flood, even if the group's index is still being built.
	testkit.Must(x.Publish(t.Context(), &client.Packet{RepoID: "flood/last", Priority: client.PriorityLow}))
	testkit.Until(t, time.Minute, 20*time.Millisecond, "the flood to be ahead", func() bool { return position("flood/last", 0).Ahead >= 200 })
	testkit.Equal(t, "another tenant's second packet", position("small/api", 2), client.QueuePosition{Queued: true, Ahead: 1})
	testkit.Equal(t, "a delayed packet", position("later/0", 1), client.QueuePosition{})
	x.wantOutput("is not settled yet: about 1 packet ahead", "result small/api 2 --group g")
	testkit.Must(x.Promote(t.Context(), "g", "flood/last"))
	testkit.Equal(t, "after a promotion", position("flood/last", 0), client.QueuePosition{Queued: true})
}

func TestPositionCountsSmallTenantsButNoDelayedPackets(t *testing.T) {
	t.Parallel()
	x := newTeam(t, "--fair-by owner")
	x.sendTo("later", 200, time.Hour)
	var tenants uint64
	testkit.Until(t, time.Minute, 20*time.Millisecond, "ten earlier tenants, and nothing else, to be ahead", func() bool {
		name := fmt.Sprint("tenant", tenants)
		x.sendTo(name, 1, 0)
		tenants++
		return tenants > 10 && testkit.Must(x.QueuePosition(t.Context(), "g", name+"/0", 0)).Ahead == tenants-1
	})
}

func TestCancelledChainRunsNoFurtherStep(t *testing.T) {
	t.Parallel()
	x := newTeam(t, "--max-batch 1")
	x.push("cancelled")
	x.push("kept")
	x.work(4, func(d *client.Delivery) error { // both pushes, and one step of each
		d.Then(client.Packet{Content: d.Content})
		return nil
	})
	x.wantOutput("too late", "cancel r 1")
	x.wantOutput("which is packet 1", "cancel r 5 --chain")
	x.wantOutput("cancelled 1 later step in the chain of packet 1", "cancel r 1 --chain")
	testkit.Equal(t, "repeated", testkit.Must(x.CancelChain(t.Context(), "r", "", 1)).Leased, nil)
	x.push("last")
	testkit.Equal(t, "contents", x.work(2, nil), []string{"kept", "last"})
}

func TestCancelledChainMayBeginWithACopy(t *testing.T) {
	t.Parallel()
	for name, first := range map[string][2]client.Packet{
		"mirrored":          {{Origin: "eu/7"}, {Origin: "eu/8"}},
		"imported":          {{Root: "unknown/0"}, {Root: "unknown/0"}},
		"a mirrored step":   {{Origin: "eu/7", Root: "eu/1"}, {Origin: "eu/8", Root: "eu/2"}},
		"a stored import":   {{Root: "unknown/0"}, {Root: "unknown/0"}},
		"a stored mirrored": {{Origin: "eu/7"}, {Origin: "eu/8"}},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTeam(t, "--max-batch 1")
			if strings.HasPrefix(name, "a stored") {
				testkit.Must(x.CreateGroup(t.Context(), "behind", client.GroupSettings{}))
			}
			for i, content := range []string{"cancelled", "kept"} {
				first[i].RepoID, first[i].Content = "r", []byte(content)
				testkit.Must(x.Publish(t.Context(), &first[i]))
			}
			x.work(4, func(d *client.Delivery) error { return d.Then(client.Packet{Content: d.Content}) })
			x.wantOutput("which is packet 1", "cancel r 5 --chain")
			x.wantOutput("in the chain of packet 1", "cancel r 1 --chain")
			x.push("last")
			testkit.Equal(t, "contents", x.work(2, nil), []string{"kept", "last"})
		})
	}
}

func TestCancelledChainMayBeginWithARedrivenPacket(t *testing.T) {
	t.Parallel()
	x := newTeam(t, "--max-batch 1")
	x.push("cancelled")
	x.work(1, func(*client.Delivery) error { return client.Dead(errors.New("broken")) })
	testkit.NoError(t, x.RedriveDeadLetter(t.Context(), "g", "r", 1))
	x.work(1, func(d *client.Delivery) error { return d.Then(client.Packet{Content: d.Content}) })
	x.wantOutput("cancelled 1 later step", "cancel r 2 --chain")
}

func TestCancelledChainHasTheStepsThatAMirrorCopied(t *testing.T) {
	t.Parallel()
	x := newTeam(t, "--max-batch 1")
	for _, p := range []client.Packet{{PacketID: "a", Origin: "eu/7"}, {Origin: "eu/8"}, {Origin: "eu/9", Root: "eu/7"}, {Origin: "eu/10", Root: "eu/8"}} {
		p.RepoID = "r"
		testkit.Must(x.Publish(t.Context(), &p))
	}
	x.work(2, nil)
	testkit.Equal(t, "steps", testkit.Must(x.CancelChain(t.Context(), "r", "a", 0)).Steps, []uint64{3})
	x.wantOutput("packet 4 may be one of its steps", "cancel r 2 --chain") // nothing records the origin of packet 2 any more
}

func TestCancelledChainStartsNoWaitingStep(t *testing.T) {
	t.Parallel()
	x := newTeam(t, "--max-batch 1")
	x.push("first")
	x.work(1, func(d *client.Delivery) error {
		d.Then(slices.Repeat([]client.Packet{{Content: []byte("step")}}, 16)...)
		return nil
	})
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	started := make(chan string, 99)
	var worker sync.WaitGroup
	worker.Go(func() {
		_ = x.Work(ctx, "g", func(revoked context.Context, d *client.Delivery) error {
			if started <- string(d.Content); string(d.Content) == "step" {
				<-revoked.Done()
			}
			return nil
		})
	})
	running := <-started
	steps := testkit.Must(x.CancelChain(ctx, "r", "", 1)).Steps
	x.push("last")
	testkit.Equal(t, "cancelled steps, and what started", []any{len(steps), running, <-started}, []any{16, "step", "last"})
	stop()
	worker.Wait()
}
