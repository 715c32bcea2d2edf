package server

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup"
)

// ring has a repository in each of three partitions, and a group for each. A handler passes each packet on to the next repository,
// so the number of packets never changes.
type ring struct {
	team
	repos []string
}

// newRing puts one packet into each repository.
func newRing(f *fixture) ring {
	r := ring{team{fixture: f}, []string{f.repoIn(0), f.repoIn(1), f.repoIn(2)}}
	for i, repo := range r.repos {
		r.do("POST /v1/groups", fmt.Sprintf(`{"name":"g%d","repos":[%q]}`, i, repo), nil)
		r.send(repo, 1)
	}
	return r
}

// pass moves a packet from one repository to the next. It is sent as a timer that is due, so that its depth does not grow.
func (r ring) pass(from int) {
	r.t.Helper()
	r.attempt(fmt.Sprint("g", from), fmt.Sprintf(`"outcome":"done","next":[{"repo_id":%q,"timer_at":"2000-01-01T00:00:00Z"}]`, r.repos[(from+1)%3]))
}

// wantRestored restores a backup into six partitions, and checks that it has the ring's three packets.
func (r ring) wantRestored(dir string) {
	r.t.Helper()
	data, _, err := restoreWith(r.t, dir, 6)
	testkit.NoError(r.t, err)
	c, packets := team{fixture: startFixture(r.t, useMemoryNetwork, onRealDisk, func(in *instance) { in.cfg.DataDir = data })}, 0
	testkit.Must(c.admin.ReleaseTimers(c.ctx, nil))
	advance(time.Minute) // for the sends, and for leases to expire
	for i := range r.repos {
		packets += c.workOff(fmt.Sprint("g", i))
	}
	testkit.Equal(r.t, "packets after the restore", packets, 3)
	c.shutDown()
}

func TestABackupNeitherLosesNorDoublesASend(t *testing.T) {
	for name, x := range map[string]struct {
		earlier bool // sends were used before the backup
		from    int  // the source of the send that follows the first file, which is that of partition 0
	}{
		"from a copied partition":                 {true, 0},
		"to a copied partition":                   {true, 2},
		"the first send, from a copied partition": {false, 0},
		"the first send, to a copied partition":   {false, 2},
	} {
		t.Run(name, func(t *testing.T) {
			withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
				r, dir := newRing(nodes[1]), t.TempDir()
				if x.earlier {
					r.pass(0)
					r.pass(1)
					r.pass(2)
				}
				sendOnce := sync.OnceFunc(func() {
					r.pass(x.from)
					advance(time.Second)
				})
				testkit.Must(backup.Write(r.ctx, dir, r.admin.Export, func(backup.File) { sendOnce() }))
				r.wantRestored(dir)
			})
		})
	}
}

func TestBackupsOfABusyRingSurviveElections(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		r := newRing(nodes[1])
		ctx, stop := context.WithCancel(r.ctx)
		var tasks sync.WaitGroup
		var dirs []string
		tasks.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				r.pass(i % 3)
				time.Sleep(time.Millisecond)
			}
		})
		for i := range 6 {
			for _, f := range nodes {
				if now := f.engine.Status(1); now.Leads && i%2 == 1 {
					_ = f.engine.TransferLeader(1, nodes[(slices.Index(nodes, f)+1)%3].engine.Status(1).Replica) // it may be moving already
				}
			}
			dirs = append(dirs, t.TempDir())
			testkit.Must(backup.Write(r.ctx, dirs[i], nodes[i%3].admin.Export, func(backup.File) { time.Sleep(7 * time.Millisecond) }))
		}
		stop()
		tasks.Wait()
		for _, dir := range dirs {
			r.wantRestored(dir)
		}
	})
}

func TestCutsDuringADoubling(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		r := newRing(nodes[1])
		r.pass(0)
		advance(time.Minute)
		r.splitUpTo(6)
		var dirs []string
		for done := false; !done; {
			done, dirs = r.relay.Layout().Count() == 6, append(dirs, t.TempDir())
			testkit.Must(backup.Write(r.ctx, dirs[len(dirs)-1], r.admin.Export, func(backup.File) { advance(20 * time.Millisecond) }))
		}
		awaitPartitions(t, nodes, 6)
		r.wantRestored(dirs[len(dirs)/2])
		r.wantRestored(dirs[len(dirs)-1])
	})
}

func TestABrokenCutIsTakenAgain(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		r, dir, heads := newRing(nodes[0]), t.TempDir(), 0
		r.pass(0)
		testkit.Must(backup.Write(r.ctx, dir, func(ctx context.Context, group uint32, each func(*waystationv1.ExportGroupResponse) error) error {
			return r.admin.Export(ctx, group, func(x *waystationv1.ExportGroupResponse) error {
				if x.GetHead() != nil && group == backup.AllPartitions {
					if heads++; heads == 3 {
						r.pass(2)
						advance(time.Second)
						return backup.ErrRetry
					}
				}
				return each(x)
			})
		}, func(backup.File) {}))
		testkit.Equal(t, "heads", heads, 6)
		r.wantRestored(dir)
	})
}

func TestABackupWithoutSendsTakesNoCut(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		r := newRing(nodes[0])
		var asked []uint32
		testkit.Must(backup.Write(r.ctx, t.TempDir(), func(ctx context.Context, group uint32, each func(*waystationv1.ExportGroupResponse) error) error {
			asked = append(asked, group)
			return r.admin.Export(ctx, group, each)
		}, func(backup.File) {}))
		testkit.Equal(t, "requests", asked, []uint32{1, 2, 3, 0})
	})
}

// The test is the coordinator of a cut, and stalls while the leader of partition 0 holds its sends.
func TestACutFailsUnlessItsHoldAndItsLeaderLast(t *testing.T) {
	for name, x := range map[string]struct {
		holdMs int64
		stall  func(r ring, nodes []*fixture)
		want   string
	}{
		"both last":        {60_000, func(ring, []*fixture) {}, ""},
		"the hold expires": {3000, func(r ring, _ []*fixture) { r.attempt("g1", "") }, "while sends were held"},
		"the leader changes": {60_000, func(r ring, nodes []*fixture) {
			testkit.NoError(r.t, nodes[0].engine.TransferLeader(1, nodes[1].engine.Status(1).Replica))
			r.attempt("g1", "")
		}, "its leader has changed"},
	} {
		t.Run(name, func(t *testing.T) {
			withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
				r, leader := newRing(nodes[1]), nodes[0].stores.id.Node
				r.attempt("g1", `"outcome":"done"`)
				addr, _ := r.member.PeerAddress(leader)
				ctx, cancel := context.WithCancel(r.ctx)
				defer cancel()
				stream := testkit.Must(testkit.Must(r.member.Pool().Peer(leader.String(), addr)).Cut(ctx))
				step := func(step peerv1.CutRequest_Step) error {
					testkit.NoError(t, stream.Send(&peerv1.CutRequest{Step: step, Groups: []uint32{1}, HoldMs: x.holdMs}))
					return testkit.ErrorOf(stream.Recv())
				}
				testkit.NoError(t, step(peerv1.CutRequest_STEP_HOLD))
				testkit.NoError(t, step(peerv1.CutRequest_STEP_PIN))
				r.pass(0) // the worker is not delayed
				advance(time.Second)
				r.want("GET /v1/repos/"+r.repos[0], "", 200, `"sends":{"packets":"1"`)
				x.stall(r, nodes)
				err := step(peerv1.CutRequest_STEP_RELEASE)
				if x.want == "" {
					testkit.NoError(t, err)
					r.attempt("g1", "")
				} else if !strings.Contains(fmt.Sprint(err), x.want) {
					t.Errorf("release: %v; want %q", err, x.want)
				}
			})
		})
	}
}
