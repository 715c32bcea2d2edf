package server

import (
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/storage"
)

// The share of time in which packets are refused grows with the pressure, but never reaches all of
// it. A refusal's delay ends when packets are accepted again.
func TestBrakedShare(t *testing.T) {
	begin := time.Unix(1_700_000_000, 0)
	last := -1
	for _, strain := range []float64{0, 0.1, 0.5, 0.8, 1} {
		refused := 0
		for i := range 200 {
			now := begin.Add(time.Duration(i) * time.Millisecond)
			wait := throttleDelay(strain, now)
			if wait > 0 {
				refused++
				if throttleDelay(strain, now.Add(wait)) != 0 {
					t.Fatalf("strain %v: %v later it is refused again", strain, wait)
				}
			}
		}
		if refused <= last || refused > 176 {
			t.Errorf("strain %v: refused in %d of 200 ms, %d with less", strain, refused, last)
		}
		last = refused
	}
}

// Packets are refused as soon as no majority of the voters has disk space.
func TestBrakesAskForVoters(t *testing.T) {
	const room, low, silent = 1 << 20, -1, 0
	disks, strained := [4]int64{}, 0.0
	b := admissionControl{
		partitions:  func() []*actors.Partition { return nil },
		voters:      func(g storage.RaftGroupID) []identity.NodeID { return []identity.NodeID{{0}, {1}, {2}}[:g] },
		headroom:    func(n identity.NodeID) (int64, bool) { return disks[n[0]], disks[n[0]] != silent },
		logPressure: func(storage.RaftGroupID) float64 { return strained },
	}
	for _, x := range []struct {
		disks   [4]int64
		voters  storage.RaftGroupID
		refused bool
	}{
		{[4]int64{room, room, room}, 3, false},
		{[4]int64{room, low, room}, 3, false},
		{[4]int64{low, room, room}, 3, false}, // the leader itself
		{[4]int64{low, room, low}, 3, true},
		{[4]int64{low, low, low}, 3, true},
		{[4]int64{room, low, silent}, 3, true},     // a node is down
		{[4]int64{room, silent, silent}, 3, false}, // no majority, but not for lack of space
		{[4]int64{low, room, room}, 1, true},
		{[4]int64{room, room, room, low}, 3, false}, // no voter
	} {
		disks = x.disks
		if why := b.refusalFor(x.voters)(1, false); (why != nil) != x.refused || why != nil && why.RetryAfter <= 0 {
			t.Errorf("%v, %d voters: refused %v", x.disks, x.voters, why != nil)
		}
	}
	disks, strained = [4]int64{room, room, room}, 1
	why := b.refusalFor(3)
	for end := time.Now().Add(30 * time.Second); why(0, false) == nil; {
		if time.Now().After(end) {
			t.Fatal("never refused")
		}
	}
}

// The ballast is created with real blocks when space is plentiful, and removed to start on a full
// disk.
func TestBallast(t *testing.T) {
	dir, free := t.TempDir(), int64(1<<30)
	measure := func(string) (int64, bool) { return free, true }
	const reserve = 4 << 20
	d, err := newDiskMonitor(dir, reserve, measure, slog.New(slog.DiscardHandler), prometheus.NewRegistry())
	if err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(filepath.Join(dir, ballastFile))
	if err != nil || info.Size() <= reserve/4 { // a start needs room above the hard reserve
		t.Fatalf("the ballast: %v, %v", info, err)
	}
	for _, x := range []struct {
		free      int64
		low, full bool
	}{{reserve - 1, true, false}, {reserve/4 - 1, true, true}, {reserve, false, false}} {
		free = x.free
		d.poll()
		if d.belowReserve.Load() != x.low || d.full() != x.full || d.headroom() != x.free-reserve || (d.problem() == "") == x.low {
			t.Errorf("%d bytes: low %v, full %v, headroom %d, %q", x.free, d.belowReserve.Load(), d.full(), d.headroom(), d.problem())
		}
	}
	if d.checkSnapshotSpace(1) == nil {
		t.Error("there is room for a snapshot in the reserve")
	}
	free = 16 << 20
	removeBallastIfFull(dir, reserve, measure, d.logger)
	if _, err := os.Stat(filepath.Join(dir, ballastFile)); err != nil {
		t.Errorf("it was given up with room left: %v", err)
	}
	free = 1000
	removeBallastIfFull(dir, reserve, measure, d.logger)
	if _, err := os.Stat(filepath.Join(dir, ballastFile)); err == nil {
		t.Error("it was not given up")
	}
}

func TestWorkersMayUseAThirdOfTheReserve(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		for free, want := range map[int64]bool{testReserve * 7 / 10: true, testReserve * 6 / 10: false} {
			f.free.Store(free)
			advance(diskPollInterval + admissionInterval)
			body, err := proto.Marshal(&waystationv1.PublishStreamRequest{Packets: []*waystationv1.CodePacket{{RepoId: "worker", FromWorker: true}, {RepoId: "sender"}}})
			testkit.NoError(t, err)
			var answer waystationv1.PublishStreamResponse
			w := f.serve(request{route: "POST /v1/packets", body: string(body), header: http.Header{"Content-Type": {"application/x-protobuf"}}})
			testkit.NoError(t, proto.Unmarshal(w.Body.Bytes(), &answer))
			accepted := []bool{answer.GetResults()[0].GetReceipt() != nil, answer.GetResults()[1].GetReceipt() != nil}
			testkit.Equal(t, fmt.Sprint("accepted with free bytes: ", free), accepted, []bool{want, false})
		}
	})
}

func TestNextPacketsStopAtTheWorkersPartOfTheReserve(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		f.postOK("/v1/groups", `{"name":"g"}`)
		f.postOK("/v1/repos/r/packets", "x")
		pulled := testkit.Must(f.rpc.Pull(f.ctx, &waystationv1.PullRequest{Group: "g", WaitMs: 5000, LeaseMs: 600_000}))
		token := pulled.GetDeliveries()[0].GetLeaseToken()
		body := fmt.Sprintf(`{"settlements":[{"repo_id":"r","sequence":1,"lease_token":"%d","outcome":"done","next":[{"text":"y"}]}]}`, token)
		f.free.Store(testReserve * 6 / 10)
		advance(diskPollInterval + admissionInterval)
		f.postRefused("/v1/groups/g/settle", body, http.StatusTooManyRequests, `"field":"next"`)
		f.free.Store(testReserve * 7 / 10)
		advance(diskPollInterval + admissionInterval)
		f.postOK("/v1/groups/g/settle", body)
	})
}

func TestLowDiskRefusesPacketsUntilSpaceIsFree(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		f.postOK("/v1/groups", `{"name":"idle"}`)
		for _, free := range []int64{testReserve, testReserve - 1, testReserve, testReserve - 1} {
			f.free.Store(free)
			advance(diskPollInterval + admissionInterval)
			w := f.post("/v1/repos/r/packets", "x")
			if free == testReserve {
				testkit.Equal(t, "status at the reserve", w.Code, http.StatusOK)
				continue
			}
			testkit.Equal(t, w.Body.String(), []any{w.Code, w.Header().Get("Retry-After"), strings.Contains(w.Body.String(), `reserve: self; group \"idle\"`)}, []any{http.StatusTooManyRequests, "5", true})
		}
		f.wantMetrics("waystation_disk_free_bytes 3999", "waystation_disk_reserve_bytes 4000", `waystation_server_events_total{event="disk_low"} 2`)
		wantLines(t, &f.log, "publishing_stopped=true acknowledging_stopped=false", 2)
	})
}
