package server

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/storage"
)

// With one copy of each partition, every node leads some and has no replica of the others.
func TestEveryNodeReachesThePartitionsOfTheOthers(t *testing.T) {
	for _, replication := range []int{3, 1} {
		withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
			for _, f := range nodes {
				f.stopLoops() // only the broadcast applies the group
			}
			f := nodes[1]
			f.postOK("/v1/groups", `{"name":"g","max_attempts":7}`)
			for range 2 {
				testkit.NoError(t, testkit.ErrorOf(f.rpc.OpenProducer(f.ctx, &waystationv1.OpenProducerRequest{Producer: "p"})))
			}
			for i, f := range nodes {
				for _, p := range f.led() {
					testkit.NoError(t, p.View(func(m *repository.View) error { testkit.Equal(t, "groups", servedGroups(m), "g/1/7"); return nil }))
				}
				testkit.Equal(t, "ready", f.get("/readyz").Code, http.StatusOK)
				for _, p := range f.relay.Partitions() {
					repo := f.repoIn(p.ID())
					testkit.Equal(t, "publish", f.post("/v1/repos/"+repo+"/packets", "x").Code, http.StatusOK)
					testkit.Equal(t, "read", f.get(fmt.Sprint("/v1/repos/", repo, "/packets/", i+1)).Code, http.StatusOK)
					answer := f.post("/v1/packets", fmt.Sprintf(`{"packets":[{"repo_id":%q,"position":{"producer":"p","epoch":1,"sequence":1}}]}`, repo)).Body.String()
					testkit.Equal(t, answer, strings.Contains(answer, `"FENCED"`), true)
				}
				f.wantMetrics(fmt.Sprint("waystation_cluster_led_partitions ", len(f.led())), "waystation_cluster_leaderless_partitions 0")
				testkit.Equal(t, "skew of "+f.cfg.Name, f.clock.Skew().Round(100*time.Millisecond), f.run.hooks.ClockOffset)
			}
			f.wantVerifiedAndExported(replication)
		}, func(in *instance) {
			if in.cfg.Replication = replication; in.cfg.Name == "n3" {
				in.hooks.ClockOffset = 300 * time.Millisecond
			}
		})
	}
}

// wantVerifiedAndExported checks meta and three partitions, each of which has packets.
func (f *fixture) wantVerifiedAndExported(replication int) {
	t := f.t
	r, err := f.rpc.VerifyCluster(f.ctx, &waystationv1.VerifyClusterRequest{})
	testkit.NoError(t, err)
	for g, replicas := range []int{3, replication, replication, replication} {
		x := r.GetGroups()[g]
		testkit.Equal(t, "error, replicas", []any{x.GetError(), len(x.GetReplicas())}, []any{"", replicas})
		for _, replica := range x.GetReplicas() {
			testkit.Equal(t, replica.String(), []any{replica.GetError(), replica.GetDiffers(), replica.GetPayloads() > 0}, []any{"", false, g > 0})
		}
		export, err := f.rpc.ExportGroup(f.ctx, &waystationv1.ExportGroupRequest{Group: uint32(g)})
		testkit.NoError(t, err)
		testkit.Equal(t, "exported", testkit.Must(export.Recv()).GetHead().GetGroup(), uint32(g))
		for err == nil {
			_, err = export.Recv()
		}
		testkit.IsError(t, "end of the export", err, io.EOF)
	}
}

func TestPacketsAreRefusedOnceTwoOfThreeDisksAreLow(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[0]
		for i, want := range []int{http.StatusOK, http.StatusTooManyRequests} {
			nodes[i+1].free.Store(testReserve - 1)
			advance(3 * time.Second)
			for _, p := range f.relay.Partitions() {
				w := f.post("/v1/repos/"+f.repoIn(p.ID())+"/packets", "x")
				testkit.Equal(t, w.Body.String(), w.Code, want)
				if want != http.StatusOK {
					testkit.Equal(t, w.Body.String(), captured(`\b(n\d)\b`, w.Body.String()), slices.Sorted(slices.Values([]string{nodes[1].cfg.Name, nodes[2].cfg.Name})))
				}
			}
		}
		testkit.Equal(t, "states", f.statesOf(nodes), []string{"up", "disk nearly full", "disk nearly full"})
	})
}

func TestDamagedReplicaIsReplacedFromTheOthers(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f, g := nodes[1], meta.RaftGroupOf[uint16](0)
		damaged := f.engine.Status(g).Replica
		testkit.Equal(t, "given up", f.stores.quarantineIfReplaceable(g, errInjected), true)
		eventually(t, "a quarantine", func() bool {
			st := f.engine.Status(g)
			return st.Replica != damaged || errors.Is(st.Err, cluster.ErrQuarantined)
		})
		advanceUntil(t, "a new replica", func() bool { st := f.engine.Status(g); return st.Err == nil && st.Replica != damaged })
		wantLines(t, &f.log, "event=replica_quarantined", 1)
		testkit.Equal(t, "the cause is logged", strings.Contains(f.log.String(), "injected failure"), true)
	})
}

func TestDrainHandsTheLeadershipsOverBeforeItStopsServing(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		var stopping sync.WaitGroup
		defer stopping.Wait()
		f := nodes[0]
		f.run.servers.activeCalls.Add(1)
		stopping.Go(func() { sendAndListen(t, f.run.ports.grpc.(*memoryListener), http2Preface) })
		synctest.Wait()
		stopping.Go(f.shutDown)
		<-f.run.health.Draining()
		testkit.Equal(t, "partitions that it leads", len(f.led()), 0)
		advance(time.Second)
		testkit.Equal(t, "states", nodes[1].statesOf(nodes), []string{"draining", "up", "up"})
		testkit.Equal(t, "publish", nodes[1].post("/v1/repos/"+f.repoIn(0)+"/packets", "x").Code, http.StatusOK)
		f.run.servers.activeCalls.Add(-1)
		stopping.Wait()
		wantLines(t, &f.log, "not all leaderships", 0)
		advanceUntil(t, "the others miss it", func() bool { return nodes[1].statesOf(nodes)[0] == "down" })
		advanceUntil(t, "each missing copy is counted once", func() bool {
			sum := 0
			for _, f := range nodes[1:] {
				sum += int(captured(`\nwaystation_cluster_under_replicated_partitions (\d)`, f.scrape())[0][0] - '0')
			}
			return sum == 3
		})
	})
}

func TestDamagedLearnerIsGivenUpButNotTheOnlyVoter(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes := startTimedCluster(t, 2)
		advanceUntil(t, "a learner of meta", func() bool { return len(nodes[1].engine.Status(meta.MetaGroup).Conf.Learners) == 1 })
		for i, f := range nodes {
			testkit.Equal(t, "given up on "+f.cfg.Name, f.stores.quarantineIfReplaceable(meta.MetaGroup, storage.ErrCorrupt), i == 1)
		}
	})
}

func TestWaitingWorkerIsGrantedInTheEntryThatPublishes(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		f.ensureGroup("g")
		s, err := f.delivery.Open(f.ctx, delivery.SessionConfig{Group: "g", Worker: "w", Credit: 10})
		testkit.NoError(t, err)
		defer s.Close()
		advance(100 * time.Millisecond)
		before := f.engine.Status(1).Applied
		testkit.Equal(t, "publish", f.post("/v1/repos/"+f.repoIn(0)+"/packets", "x").Code, http.StatusOK)
		synctest.Wait()
		testkit.Equal(t, "entries, deliveries", []int{int(f.engine.Status(1).Applied - before), len(s.Take(10, nil))}, []int{1, 1})
	})
}

// A process may bring a later epoch from a restored copy, when its address returns to the original cluster.
func TestProducerFollowsOneFromARestoredCopy(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		open := func() uint64 {
			return testkit.Must(f.rpc.OpenProducer(f.ctx, &waystationv1.OpenProducerRequest{Producer: "p"})).GetEpoch()
		}
		open()
		<-time.After(2 * time.Minute)
		ofTheCopy := uint64(time.Now().UnixMicro()) - 1000
		testkit.Equal(t, "the next epoch is higher", open() > ofTheCopy, true)
	})
}
