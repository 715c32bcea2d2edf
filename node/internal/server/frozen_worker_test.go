package server

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// silentWorker is a worker of the group "g" that uses an HTTP work stream. It sends a request only when the test tells it to.
type silentWorker struct {
	via      *fixture // the node to which the worker sends its requests
	response *httptest.ResponseRecorder
	kill     func()
	ended    chan struct{}
	progress *waystationv1.WorkProgress // sent with each pulse
}

func openSilentWorker(at, via *fixture) *silentWorker {
	ctx, kill := context.WithCancel(at.ctx)
	w := &silentWorker{via, httptest.NewRecorder(), kill, make(chan struct{}), nil}
	open := &waystationv1.WorkOpen{Worker: "w", Credit: 10, HeartbeatMs: 10_000, StallMs: 3_600_000, LargeMessages: true}
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "http://127.0.0.1/v1/groups/g/work", bytes.NewReader(testkit.Must(proto.Marshal(&waystationv1.WorkRequest{Open: open}))))
	r.Header.Set("Content-Type", "application/x-protobuf")
	go func() {
		defer close(w.ended)
		at.run.servers.http.Handler.ServeHTTP(w.response, r)
	}()
	advance(time.Second)
	return w
}

func (w *silentWorker) send(req *waystationv1.WorkRequest) {
	q := request{route: "POST /v1/streams/" + w.response.Header().Get("Waystation-Stream"), body: string(testkit.Must(proto.Marshal(req)))}
	q.header = http.Header{"Content-Type": {"application/x-protobuf"}}
	testkit.Equal(w.via.t, "status", w.via.serve(q).Code, http.StatusNoContent)
	advance(0) // the status only says that the stream has queued the message
}

func (w *silentWorker) pulseFor(d time.Duration) {
	interval := time.Duration(testkit.Must(strconv.Atoi(w.response.Header().Get("Waystation-Pulse-Ms")))) * time.Millisecond
	for range d / interval {
		advance(interval)
		w.send(&waystationv1.WorkRequest{Pulse: true, Progress: w.progress})
	}
}

func (f *fixture) wantWorker(want string) {
	f.t.Helper()
	w := testkit.Must(f.rpc.ListWorkers(f.ctx, &waystationv1.ListWorkersRequest{})).GetWorkers()[0]
	silence := time.Since(w.GetLastHeard().AsTime()).Round(time.Second)
	testkit.Equal(f.t, "worker", fmt.Sprintf("%s for %v, holds %d, failed %d", w.GetState(), silence, w.GetHeld(), w.GetFailed()), want)
}

// withShortLeases runs a test against a node that does not lead the test's repository. The group "g" has leases of 4 s.
func withShortLeases(t *testing.T, test func(c team, leader *fixture, repo string)) {
	withTimedCluster(t, func(_ *testing.T, nodes []*fixture) {
		c := team{fixture: nodes[1]}
		c.do("POST /v1/groups", `{"name":"g","lease":"4s","backoff_base":"10ms","max_attempts":5}`, nil)
		test(c, nodes[0], c.repoIn(0))
	})
}

func TestBusyWorkerKeepsItsPacketUntilItFreezes(t *testing.T) {
	withShortLeases(t, func(c team, leader *fixture, repo string) {
		w := openSilentWorker(c.fixture, leader)
		c.send(repo, 1)
		w.pulseFor(39 * time.Second)
		leader.wantWorker("busy for 40s, holds 1, failed 0")
		wantParts(c.t, team{fixture: leader}.awaitFindings("worker_busy default g").Findings[0].Reason, `"w" has been silent for 40s, and holds 1 packet`)

		advance(7 * time.Second)
		leader.wantWorker("unhealthy for 47s, holds 0, failed 1")
		c.attempt("g", `"outcome":"done"`)
		c.awaitFindings("worker_unresponsive default g")
		w.kill()
		c.awaitFindings()
	})
}

func TestWorkerWithoutPulsesKeepsItsPacketAndIsReported(t *testing.T) {
	withShortLeases(t, func(c team, leader *fixture, repo string) {
		w := openSilentWorker(c.fixture, leader)
		defer w.kill()
		c.send(repo, 1)
		advance(19 * time.Second)
		leader.wantWorker("unhealthy for 20s, holds 1, failed 0")
		c.awaitFindings("worker_unresponsive default g")
		w.send(&waystationv1.WorkRequest{})
		leader.wantWorker("healthy for 0s, holds 1, failed 0")
	})
}

func TestWorkerThatFrozeWhileIdleGetsNoPacket(t *testing.T) {
	withShortLeases(t, func(c team, leader *fixture, repo string) {
		w := openSilentWorker(c.fixture, leader)
		w.pulseFor(time.Second)
		advance(6 * time.Second)
		c.send(repo, 1)
		advance(time.Second)
		leader.wantWorker("unhealthy for 9s, holds 0, failed 0")
		w.send(&waystationv1.WorkRequest{})
		<-w.ended
		wantParts(c.t, w.response.Body.String(), "UNAVAILABLE", "open a new one")
	})
}

func TestBusyWorkerGetsNoPacketAfterItsLastLeaseIsRevoked(t *testing.T) {
	for name, node := range map[string]int{"remote leader": 0, "local leader": 1} {
		t.Run(name, func(t *testing.T) {
			withShortLeases(t, func(c team, leader *fixture, repo string) {
				at := []*fixture{c.fixture, leader}[node]
				w := openSilentWorker(at, leader)
				defer w.kill()
				c.send(repo, 1)
				w.pulseFor(9 * time.Second)
				c.send(repo, 1)
				c.cancelFirst(repo)
				w.pulseFor(10 * time.Second)
				leader.wantWorker("busy for 20s, holds 0, failed 0")
				c.attempt("g", `"outcome":"done"`)
			})
		})
	}
}

func TestBusyWorkerKeepsItsOtherLeasesWhenOneIsRevoked(t *testing.T) {
	withShortLeases(t, func(c team, leader *fixture, repo string) {
		w := openSilentWorker(c.fixture, leader)
		defer w.kill()
		c.send(repo, 1)
		c.send("other", 1)
		w.pulseFor(9 * time.Second)
		c.cancelFirst(repo)
		w.pulseFor(10 * time.Second)
		w.send(&waystationv1.WorkRequest{})
		w.pulseFor(10 * time.Second)
		leader.wantWorker("busy for 10s, holds 1, failed 0")
	})
}

func TestBusyWorkerLosesAnUnstartedPacketOnlyWhenItCannotStartItAnyMore(t *testing.T) {
	for name, node := range map[string]int{"remote leader": 0, "local leader": 1} {
		t.Run(name, func(t *testing.T) {
			withShortLeases(t, func(c team, leader *fixture, repo string) {
				w := openSilentWorker([]*fixture{c.fixture, leader}[node], leader)
				defer w.kill()
				w.progress = &waystationv1.WorkProgress{}
				c.send(repo, 1)
				w.pulseFor(5 * time.Second)
				leader.wantWorker("busy for 6s, holds 1, failed 0")
				w.pulseFor(2 * time.Second)
				testkit.Equal(t, "held", testkit.Must(leader.rpc.ListWorkers(c.ctx, &waystationv1.ListWorkersRequest{})).GetWorkers()[0].GetHeld(), 0)
				w.pulseFor(12 * time.Second)
				leader.wantWorker("busy for 20s, holds 0, failed 0")
				c.attempt("g", `"outcome":"done"`)
			})
		})
	}
}

// After a restore, a client ignores a lease if it knows a later token of the repository.
func TestRedeliveredLeaseExpiresIfTheWorkerOnlySendsHeartbeats(t *testing.T) {
	withShortLeases(t, func(c team, leader *fixture, repo string) {
		first := openSilentWorker(c.fixture, leader)
		c.send(repo, 1)
		advance(time.Second)
		first.kill()
		w := openSilentWorker(c.fixture, leader)
		defer w.kill()
		for range 6 {
			w.pulseFor(2 * time.Second)
			w.send(&waystationv1.WorkRequest{})
		}
		testkit.Equal(t, "failed", testkit.Must(leader.rpc.ListWorkers(c.ctx, &waystationv1.ListWorkersRequest{})).GetWorkers()[0].GetFailed(), 1)
	})
}

func TestWorkerThatIsBusyWithoutALeaseGetsNoPacket(t *testing.T) {
	withShortLeases(t, func(c team, leader *fixture, repo string) {
		w := openSilentWorker(c.fixture, leader)
		defer w.kill()
		w.pulseFor(24 * time.Second)
		c.send(repo, 1)
		w.pulseFor(time.Second)
		leader.wantWorker("busy for 26s, holds 0, failed 0")
	})
}

func TestWorkerThatReportsABlockedLoopIsListedAsBusyUntilItsTimeLimit(t *testing.T) {
	withShortLeases(t, func(c team, leader *fixture, _ string) {
		w := openSilentWorker(c.fixture, leader)
		w.send(&waystationv1.WorkRequest{BlockedMs: 5000})
		leader.wantWorker("busy for 5s, holds 0, failed 0")
		c.awaitFindings("worker_busy default g")
		w.send(&waystationv1.WorkRequest{})
		leader.wantWorker("healthy for 0s, holds 0, failed 0")

		w.send(&waystationv1.WorkRequest{BlockedMs: 3_601_000, Drain: true})
		leader.wantWorker("unhealthy for 1h0m1s, holds 0, failed 0")
		wantParts(c.t, c.awaitFindings("worker_unresponsive default g").Findings[0].Remedy, "restart")
		w.kill()
		c.awaitFindings()
	})
}

func TestGroupThatIsBehindAHangingHandlerPointsAtItsPacket(t *testing.T) {
	withShortLeases(t, func(c team, _ *fixture, repo string) {
		c.send(repo, 1)
		c.do("POST /v1/groups/g/pull", `{"wait_ms":1000,"lease_ms":3600000}`, nil)
		advance(6 * time.Minute)
		wantParts(c.t, c.awaitFindings("group_behind default g " + repo).Findings[0].Remedy, "First check the running packets", "for 6m")
	})
}

func (c team) cancelFirst(repo string) {
	testkit.Must(c.rpc.CancelPacket(c.ctx, &waystationv1.CancelPacketRequest{Group: "g", RepoId: repo, Sequence: 1}))
}

func TestFrozenGRPCWorkerCostsItsPacketOneAttempt(t *testing.T) {
	withShortLeases(t, func(c team, leader *fixture, repo string) {
		ctx, disconnect := context.WithCancel(c.ctx)
		defer disconnect()
		stream := testkit.Must(c.rpc.Work(ctx))
		testkit.NoError(c.t, stream.Send(&waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{Group: "g", Worker: "w", Credit: 10, HeartbeatMs: 10_000}}))
		c.send(repo, 1)
		advance(25 * time.Second)
		leader.wantWorker("unhealthy for 25s, holds 0, failed 1")
		disconnect() // simulate gRPC, which closes a connection when its pings get no answer
		c.attempt("g", `"outcome":"done"`)
		advance(time.Second)
		c.awaitFindings("worker_unresponsive default g")

		stream = testkit.Must(leader.rpc.Work(c.ctx))
		testkit.NoError(c.t, stream.Send(&waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{Group: "g", Worker: "w"}}))
		c.awaitFindings()
	})
}
