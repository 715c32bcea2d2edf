package server

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// sendBacklog publishes the same number of packets to each repository, from many senders at once.
func (f *fixture) sendBacklog(repos []string, packets int) {
	const sendersPerRepo = 25
	var wg sync.WaitGroup
	for _, repo := range slices.Repeat(repos, sendersPerRepo) {
		wg.Go(func() {
			for range packets / sendersPerRepo {
				if _, err := f.rpc.Publish(f.ctx, &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{RepoId: repo}}); err != nil {
					f.t.Error(err)
				}
			}
		})
	}
	wg.Wait()
}

// pullAndFinish is a worker of the group "g" that reports each delivery, until ctx ends. It needs 20 ms for a packet, and pulls more meanwhile.
func (f *fixture) pullAndFinish(ctx context.Context, report func(repo string, seq uint64)) {
	var handlers sync.WaitGroup
	defer handlers.Wait()
	for ctx.Err() == nil {
		pulled, _ := f.rpc.Pull(ctx, &waystationv1.PullRequest{Group: "g", Max: 1, WaitMs: 1000})
		for _, d := range pulled.GetDeliveries() {
			report(d.GetPacket().GetRepoId(), d.GetSequence())
			done := &waystationv1.Settlement{RepoId: d.GetPacket().GetRepoId(), Sequence: d.GetSequence(), LeaseToken: d.GetLeaseToken(), Outcome: waystationv1.Outcome_DONE}
			handlers.Go(func() {
				<-time.After(20 * time.Millisecond)
				_, _ = f.rpc.Settle(ctx, &waystationv1.SettleRequest{Group: "g", Settlements: []*waystationv1.Settlement{done}}) // the purge may have ended the lease
			})
		}
	}
}

func TestRunningWorkersGetNothingFromTheMiddleOfATenantsPurge(t *testing.T) {
	const backlog = 500
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		c := team{fixture: nodes[1]}
		c.do("POST /v1/groups", `{"name":"g","fair_by":"owner"}`, nil)
		var repos []string
		for i := range 20 {
			repos = append(repos, fmt.Sprint("acme/r", i))
		}
		c.sendBacklog(repos, backlog)
		c.sendBacklog([]string{"beta/r"}, 50)
		q := &waystationv1.PurgeTenantRequest{Group: "g", Tenant: "acme"}
		q.Mark = testkit.Must(c.rpc.PurgeTenant(c.ctx, q)).GetMark()
		c.sendToTenants("acme")

		var mu sync.Mutex
		var workers sync.WaitGroup
		last, running := map[string]uint64{}, make(chan struct{})
		started := sync.OnceFunc(func() { close(running) })
		ctx, stop := context.WithCancel(c.ctx)
		defer workers.Wait()
		defer stop()
		for i := range 4 {
			workers.Go(func() {
				nodes[i%3].pullAndFinish(ctx, func(repo string, seq uint64) {
					mu.Lock()
					defer mu.Unlock()
					if seq != last[repo]+1 && seq != backlog+1 {
						t.Errorf("%s: a worker gets packet %d and then %d", repo, last[repo], seq)
					}
					if last[repo] = seq; seq == 8 {
						started()
					}
				})
			})
		}
		<-running
		testkit.Must(c.rpc.PurgeTenant(c.ctx, q))
		c.wantNothingWaiting()
		advance(time.Second)

		mu.Lock()
		defer mu.Unlock()
		testkit.Equal(t, "the other tenant's last packet", last["beta/r"], 50)
		for i, repo := range repos {
			if sentLater := i < 12; sentLater != (last[repo] == backlog+1) || last[repo] == backlog {
				t.Errorf("%s: the last packet is %d", repo, last[repo])
			}
		}
	})
}

func TestTenantsPurgeSparesLaterPackets(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		c := team{fixture: nodes[1]}
		c.do("POST /v1/groups", `{"name":"g","fair_by":"owner"}`, nil)
		c.sendToTenants("acme", "beta")
		c.sendBacklog([]string{"acme/r0"}, 1100)
		q := &waystationv1.PurgeTenantRequest{Group: "g", Tenant: "acme"}
		q.Mark = testkit.Must(c.rpc.PurgeTenant(c.ctx, q)).GetMark()
		c.send("acme/r0", 1)
		testkit.Must(c.rpc.PurgeTenant(c.ctx, q))
		testkit.Equal(t, "served", c.workFor(5*time.Second, always(succeed)), map[string]int{"acme": 1, "beta": 12})
	})
}
