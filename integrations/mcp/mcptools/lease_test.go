package mcptools_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestOneAgentAtATimeHasARepository(t *testing.T) {
	eachAgent(t, func(t *testing.T, r *relay, connect func(*relay) *agent) {
		a, b := connect(r), connect(r)
		a.send("acme/api", "first").want(t, "sequence", 1, "groups", "[agents]")
		a.send("acme/api", "second")
		a.outcome().want(t, "state", "waiting")
		first := a.take(5).want(t, "repo", "acme/api", "attempt", 1, "untrusted.content.text", "first").advises(t, "within 20 seconds")
		for _, other := range []*agent{a, b} { // a's own server must not offer the work again either, because subagents share a server
			other.take(1).want(t, "taken", false, "group.in_flight", 1).advises(t, "held by an agent")
		}
		a.call("progress", args{"handle": first["handle"], "message": "reading"})
		b.outcome().want(t, "state", "leased", "untrusted.output.text", "reading\n")
		for _, server := range []*agent{b, a} { // any server accepts the handle, even in a repeated call
			server.call("finish", args{"handle": first["handle"], "result": "ok"}).want(t, "state", "done")
		}
		a.refused("give_back", args{"handle": first["handle"], "outcome": "later", "reason": "x"}, "already finished")
		b.outcome().want(t, "state", "done", "untrusted.result.text", "ok")
		second := b.take(5).want(t, "untrusted.content.text", "second")
		b.call("finish", args{"handle": second["handle"]})
		b.take(0).advises(t, "no work left")
	})
}

func TestSilentAgentLosesItsRepository(t *testing.T) {
	eachAgent(t, func(t *testing.T, r *relay, connect func(*relay) *agent) {
		a, b := connect(r), connect(r)
		a.send("acme/api", "work")
		handle := a.take(5)["handle"]
		for range 2 {
			b.take(17).want(t, "taken", false)
			a.call("progress", args{"handle": handle})
		}
		next := b.take(30).want(t, "attempt", 2).advises(t, "taken before")
		a.late(handle, "too late")
		b.call("finish", args{"handle": next["handle"], "result": "in time"})
		a.late(handle, "too late")
		a.outcome().want(t, "untrusted.result.text", "in time")
	})
}

func TestWorkThatEndsEveryAgentBecomesADeadLetter(t *testing.T) {
	withRelay(t, func(t *testing.T, r *relay) {
		sender := r.agent()
		sender.send("acme/api", "work")
		for attempt, state := range []string{"delayed", "delayed", "dead"} {
			a := r.localAgent()
			a.take(10).want(t, "attempt", attempt+1)
			a.vanish()
			sender.outcome().want(t, "state", state, "untrusted.last_error", "the agent ended without finishing")
		}
	})
}

func TestAgentThatVanishesDuringAWaitLosesItsRepositoryAtOnce(t *testing.T) {
	withRelay(t, func(t *testing.T, r *relay) {
		a := r.localAgent()
		a.send("acme/api", "work")
		a.take(5)
		go a.CallTool(t.Context(), &mcp.CallToolParams{Name: "take", Arguments: args{"group": "agents", "wait_seconds": 40}})
		synctest.Wait()
		a.input.Close()
		synctest.Wait()
		r.agent().outcome().want(t, "untrusted.last_error", "the agent ended without finishing")
	})
}

func TestWithdrawnWorkIsRefused(t *testing.T) {
	eachAgent(t, func(t *testing.T, r *relay, connect func(*relay) *agent) {
		a := connect(r)
		a.send("acme/api", "work")
		handle := a.take(5)["handle"]
		testkit.Must(r.CancelPacket(t.Context(), &waystationv1.CancelPacketRequest{RepoId: "acme/api", Sequence: 1}))
		synctest.Wait()
		a.late(handle, "was cancelled")
		a.outcome().want(t, "state", "cancelled")
		a.send("acme/api", "work").advises(t, "is queued")
		testkit.Must(r.ErasePacket(t.Context(), &waystationv1.ErasePacketRequest{RepoId: "acme/api", Sequence: 2}))
		a.send("acme/api", "work").advises(t, "withdrawn")

		testkit.Must(r.UpdateGroup(t.Context(), &waystationv1.UpdateGroupRequest{Name: "agents", AcceptLoss: true, Settings: &waystationv1.GroupSettings{NewestBy: new("repo"), StopSuperseded: new(true)}}))
		a.send("acme/api", "old")
		handle = a.take(5)["handle"]
		a.send("acme/api", "new")
		synctest.Wait()
		a.late(handle, "was superseded")
		a.call("wait", args{"repo": "acme/api", "sequence": 3}).want(t, "state", "superseded").advises(t, "sequence 4")
		handle = a.take(5).want(t, "superseded", 1)["handle"]

		testkit.Must(r.DeleteGroup(t.Context(), &waystationv1.DeleteGroupRequest{Name: "agents"}))
		a.late(handle, "group does not exist")
	})
}

func TestWorkThatWasNotStartedUsesNoLimit(t *testing.T) {
	withRelay(t, func(t *testing.T, r *relay) {
		limit := &waystationv1.GroupSettings{RateLimit: new(uint32(1)), RatePeriod: durationpb.New(time.Hour)}
		testkit.Must(r.UpdateGroup(t.Context(), &waystationv1.UpdateGroupRequest{Name: "agents", Settings: limit}))
		a := r.agent()
		a.send("acme/api", "work")
		for _, started := range []bool{false, true} {
			a.call("give_back", args{"handle": a.take(5).want(t, "taken", true)["handle"], "outcome": "later", "reason": "x", "started": started})
		}
		a.take(5).want(t, "taken", false)
	})
}

func TestGiveBack(t *testing.T) {
	withRelay(t, func(t *testing.T, r *relay) {
		a := r.agent()
		giveBack := func(work answer, outcome string, delay int, state string) {
			for range 2 {
				a.call("give_back", args{"handle": work["handle"], "outcome": outcome, "reason": "because " + outcome, "delay_seconds": delay}).want(t, "state", state)
			}
		}
		a.send("acme/api", "work")
		giveBack(a.take(5), "later", 10, "waiting")
		a.take(8).want(t, "taken", false, "group.delayed", 1)
		giveBack(a.take(5).want(t, "attempt", 1, "untrusted.last_error", "because later"), "failed", 0, "waiting")
		work := a.take(5).want(t, "attempt", 2)
		a.refused("give_back", args{"handle": work["handle"], "outcome": "done", "reason": "x"}, "outcome")
		giveBack(work, "rejected", 0, "dead")
		a.outcome().want(t, "state", "dead", "reason", "rejected", "untrusted.last_error", "because rejected")
	})
}

func TestRefusedResultKeepsTheRepository(t *testing.T) {
	withRelay(t, func(t *testing.T, r *relay) {
		a := r.localAgent()
		a.send("acme/api", "work")
		handle := a.take(5)["handle"]
		a.refused("finish", args{"handle": handle, "result": strings.Repeat("x", 1<<20+1)}, "INVALID_ARGUMENT: result")
		time.Sleep(2 * shortLease)
		a.call("finish", args{"handle": handle})
	})
}

func TestLostAnswersDoubleNothing(t *testing.T) {
	withRelay(t, func(t *testing.T, r *relay) {
		calls := map[string]int{}
		a := r.through(func(name string, invoke func() error) error {
			err := invoke()
			if calls[name]++; calls[name]%2 == 1 {
				return status.Error(codes.Unavailable, "the answer was lost")
			}
			return err
		}).agent()
		a.send("acme/api", "work").want(t, "sequence", 1)
		handle := a.take(5).want(t, "attempt", 1)["handle"]
		b := r.agent()
		for _, server := range []*agent{a, a, b} {
			server.call("progress", args{"handle": handle, "message": "not done"})
		}
		r.agent().call("progress", args{"handle": handle, "message": "done"})
		b.outcome().want(t, "untrusted.output.text", "not done\ndone\n")
		a.call("finish", args{"handle": handle})
		b.send("acme/api", "work").want(t, "sequence", 1, "duplicate", true)
		b.take(0).want(t, "taken", false)
		b.call("send", args{"repo": "acme/api", "content": "work", "id": "again"}).want(t, "sequence", 2)
		b.refused("send", args{"repo": "acme/api", "content": "other", "id": "again"}, "nothing was sent")
	})
}

func TestCancelledTakeReleasesItsWork(t *testing.T) {
	eachAgent(t, func(t *testing.T, r *relay, connect func(*relay) *agent) {
		ctx, cancel := context.WithCancel(t.Context())
		a := connect(r.through(func(name string, invoke func() error) error {
			err := invoke()
			if name == "Pull" {
				cancel()
				time.Sleep(time.Millisecond) // in a synctest bubble, this sleep returns only after the cancellation has arrived
			}
			return err
		}))
		a.send("acme/api", "work")
		_, err := a.CallTool(ctx, &mcp.CallToolParams{Name: "take", Arguments: args{"group": "agents"}})
		testkit.IsError(t, "take", err, context.Canceled)
		r.agent().take(1).want(t, "attempt", 1)
	})
}

func TestParallelMessagesAreAllStored(t *testing.T) {
	withRelay(t, func(t *testing.T, r *relay) {
		a := r.agent()
		a.send("acme/api", "work")
		handle := a.take(5)["handle"]
		var calls sync.WaitGroup
		for i := range 8 {
			calls.Go(func() { a.try("progress", args{"handle": handle, "message": fmt.Sprint("step ", i)}) })
		}
		calls.Wait()
		a.outcome().want(t, "untrusted.output.bytes", 8*len("step 0\n"))
	})
}

func TestOutage(t *testing.T) {
	eachAgent(t, func(t *testing.T, r *relay, connect func(*relay) *agent) {
		var away atomic.Bool
		a := connect(r.through(func(_ string, invoke func() error) error {
			if away.Load() {
				return status.Error(codes.Unavailable, "connection refused")
			}
			return invoke()
		}))
		a.send("acme/api", "work")
		handle := a.take(5)["handle"]
		away.Store(true)
		time.AfterFunc(time.Second, func() { away.Store(false) })
		a.call("progress", args{"handle": handle})
		away.Store(true)
		a.refused("finish", args{"handle": handle}, "UNAVAILABLE: no node answers", "Repeat the call")
	})
}

func TestDamagedHandlesAreRecognised(t *testing.T) {
	withRelay(t, func(t *testing.T, r *relay) {
		a := r.agent()
		a.send("acme/äpi", "work")
		handle := a.take(5)["handle"].(string)
		damaged := []string{handle + "a", handle + handle, strings.Repeat("a", 1<<20)}
		for i := range handle {
			damaged = append(damaged, handle[:i], handle[:i]+handle[i+1:], handle[:i]+string(handle[i]^1)+handle[i+1:])
		}
		for _, text := range damaged {
			a.refused("finish", args{"handle": text}, "mistyped or incomplete")
		}
		a.call("finish", args{"handle": " " + handle + "\n"})
	})
}
