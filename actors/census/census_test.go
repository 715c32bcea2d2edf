package census

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/envelope"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

// testPartition is a real state whose snapshots take as long as the test says.
type testPartition struct {
	*applied.State
	t      *testing.T
	index  uint64
	slow   time.Duration
	scans  int
	recent map[string]uint64
}

func newPartition(t *testing.T) *testPartition {
	state, err := applied.Open(0, storage.NewState(memstore.New(), nil), applied.Config{Leading: func() bool { return true }})
	testkit.Equal(t, "error", err, nil)
	p := &testPartition{State: state, t: t}
	p.apply(1, func(e *repository.EntryBuilder) {
		cfg, g := repository.DefaultConfig(), repository.DefaultGroupConfig("g")
		g.ID = 1
		e.AddConfigure(&cfg)
		e.AddSetGroup(&g)
	})
	return p
}

func (p *testPartition) Leading() (uint64, bool)          { return 1, true }
func (p *testPartition) RecentPackets() map[string]uint64 { return p.recent }

func (p *testPartition) ViewSnapshotOf(scope repository.Scope, f func(*repository.View) error) error {
	p.scans++
	time.Sleep(p.slow) // on the bubble's clock
	return p.State.ViewSnapshotOf(scope, f)
}

func (p *testPartition) apply(atMs int64, add func(*repository.EntryBuilder)) {
	var b repository.EntryBuilder
	b.Reset(nil)
	add(&b)
	data := b.Bytes()
	envelope.Envelope{Version: envelope.Version1, Term: 1, TimeMs: atMs}.Put(data)
	p.index++
	_, err := p.Apply(storage.Entry{Index: p.index, Term: 1, Data: data})
	testkit.Equal(p.t, "error", err, nil)
}

func (p *testPartition) publish(atMs int64, repo string, n int) {
	p.apply(atMs, func(e *repository.EntryBuilder) {
		e.BeginPublish()
		e.BeginRepo([]byte(repo))
		for range n {
			e.AddPacket(&repository.PublishPacket{Raw: []byte("x"), Priority: repository.PriorityNormal})
		}
		e.EndRepo()
		e.EndPublish()
	})
}

// complete settles the first n packets of a repository.
func (p *testPartition) complete(repo string, n uint32) {
	p.apply(0, func(e *repository.EntryBuilder) {
		e.AddGrant(&repository.Grant{Group: 1, Repo: []byte(repo), MaxPackets: n, MaxBytes: 1 << 20})
	})
	p.apply(0, func(e *repository.EntryBuilder) {
		e.AddSettle(&repository.Settle{Group: 1, Repo: []byte(repo), Token: repository.Token(p.index), Through: repository.Seq(n)})
	})
}

func TestASlowSurveyIsAwaitedBrieflyAndThenRests(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		p := newPartition(t)
		c := New(actorstest.Partitions[*testPartition]{p}, func() int64 { return 5000 })
		defer c.Stop()
		oldest := func(wait time.Duration) int64 {
			ctx, cancel := context.WithTimeout(t.Context(), wait)
			defer cancel()
			return c.Waits(ctx)["g"].GetOldestMs()
		}
		testkit.Equal(t, "without packets, and surveys", []int64{oldest(time.Second), int64(p.scans)}, []int64{0, 0})
		for i, repo := range []string{"a", "b", "c"} {
			p.publish(int64(1000*(i+1)), repo, 1)
		}
		testkit.Equal(t, "at first", oldest(time.Second), int64(1000))
		p.complete("a", 1)
		p.slow = 2 * time.Second
		testkit.Equal(t, "the survey is not done", oldest(time.Second), int64(0))
		testkit.Equal(t, "the same survey is done", oldest(time.Minute), int64(2000))
		p.complete("b", 1)
		time.Sleep(restFactor*p.slow - time.Second)
		testkit.Equal(t, "while it rests, and surveys", []int64{oldest(time.Minute), int64(p.scans)}, []int64{2000, 2})
		time.Sleep(time.Second)
		testkit.Equal(t, "while the next one runs", oldest(time.Second), int64(2000))
		testkit.Equal(t, "after the next one", oldest(time.Minute), int64(3000))
		testkit.Equal(t, "counts from a new survey", c.Groups(t.Context(), repository.Scope{})[0].Groups[0], &peerv1.CountedGroup{Name: "g", Unsettled: 1, OldestMs: 3000})
		testkit.Equal(t, "counts from a resting survey", c.Groups(t.Context(), repository.Scope{})[0].Groups[0], &peerv1.CountedGroup{Name: "g", Unsettled: 1, OldestMs: 3000, Counting: true})
		p.complete("c", 1)
		testkit.Equal(t, "once nothing waits", c.Groups(t.Context(), repository.Scope{})[0].Groups, nil)
		c.Stop()
		testkit.Equal(t, "partitions after Stop", len(c.Groups(t.Context(), repository.Scope{})), 0)
	})
}

// A node's stop waits for the counts, so they must not go on reading.
func TestCountReadsNothingAfterItsEnd(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		p := newPartition(t)
		p.publish(1000, "a", 1)
		p.slow = 2 * time.Second
		for i := range 40 {
			c := New(actorstest.Partitions[*testPartition]{p}, func() int64 { return 5000 })
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(time.Second, []func(){c.Stop, cancel}[i%2])
			_, _, err := c.Repos(ctx, &peerv1.RankReposRequest{Limit: 1})
			testkit.Equal(t, "error", err, context.Canceled)
			cancel()
			c.Stop()
		}
	})
}

// Pages of any size, in each order, are the sorted list of all repositories.
func TestPagesOfARanking(t *testing.T) {
	p, random := newPartition(t), rand.New(rand.NewPCG(1, 2))
	c := New(actorstest.Partitions[*testPartition]{p}, func() int64 { return 0 })
	defer c.Stop()
	p.recent = map[string]uint64{}
	var all []Row
	for i, n := range random.Perm(pageRepos + 40) {
		repo, atMs := fmt.Sprint("r", n), int64(1e12+i/3)
		p.publish(atMs, repo, 1)
		all = append(all, Row{Repo: repo, Backlog: 1, Bytes: 1, OldestMs: atMs})
	}
	for i, n := range random.Perm(len(all))[:200] { // their records still have the time of a settled packet
		r, atMs := &all[n], int64(2e12+i/3)
		r.Backlog, r.LastMinute = 1+random.Uint64N(5), 1+random.Uint64N(5)
		r.Bytes, r.OldestMs, p.recent[r.Repo] = r.Backlog, atMs, r.LastMinute
		p.publish(atMs, r.Repo, int(r.Backlog))
		p.complete(r.Repo, 1)
	}
	for order, before := range map[Order]func(a, b Row) bool{
		ByBacklog: func(a, b Row) bool { return a.Backlog > b.Backlog },
		ByAge:     func(a, b Row) bool { return a.OldestMs < b.OldestMs },
		ByRate:    func(a, b Row) bool { return a.LastMinute > b.LastMinute },
	} {
		want := slices.DeleteFunc(slices.Clone(all), func(r Row) bool { return order == ByRate && r.LastMinute == 0 })
		slices.SortFunc(want, func(a, b Row) int {
			if before(a, b) || !before(b, a) && a.Repo < b.Repo {
				return -1
			}
			return 1
		})
		for _, q := range []*peerv1.RankReposRequest{{Order: uint32(order), Limit: 37}, {Order: uint32(order), Limit: 1000, Group: 1}} {
			var got []Row
			for {
				rows, _, err := c.Repos(t.Context(), q)
				if testkit.Equal(t, "error", err, nil); len(rows) == 0 {
					break
				}
				last := order.PlaceOf(&rows[len(rows)-1])
				got, q.AfterWeight, q.AfterRepo = append(got, rows...), last.Weight, last.Repo
			}
			testkit.Equal(t, fmt.Sprint("order ", order, ", limit ", q.Limit), slices.Equal(got, want), true)
		}
	}
}

func TestRecentForgetsAfterAMinuteAndKeepsTheBusiest(t *testing.T) {
	var r Recent
	testkit.Equal(t, "empty", r.Counts(0), map[string]uint64{})
	r.Add(0, 7, []byte("flood"), 100)
	r.Add(30*time.Second, 7, []byte("flood"), 10)
	for i := range uint64(50) { // all in the flood's set
		r.Add(30*time.Second, 7+(i+1)*recentSets, fmt.Append(nil, i), 1)
	}
	counts := r.Counts(59 * time.Second)
	testkit.Equal(t, "flood, the newest, size", []uint64{counts["flood"], counts["49"], uint64(len(counts))}, []uint64{110, 1, recentWays})
	testkit.Equal(t, "after a minute", r.Counts(time.Minute)["flood"], uint64(10))
	r.Add(time.Hour, 7, []byte("flood"), 1)
	testkit.Equal(t, "much later", r.Counts(time.Hour), map[string]uint64{"flood": 1})
}

func TestRecentIsSmallerWithManyPartitions(t *testing.T) {
	for partitions, want := range map[int]int{1: 2048, 16: 2048, 17: 1024, 1024: 64} {
		r := Recent{Partitions: partitions}
		r.Add(0, 1<<64-1, []byte("r"), 3)
		testkit.Equal(t, fmt.Sprint("sets and count with ", partitions), []int{len(r.sets), int(r.Counts(0)["r"])}, []int{want, 3})
	}
}

func TestRateOfAGroupOmitsOtherRepositories(t *testing.T) {
	p := newPartition(t)
	p.apply(1, func(e *repository.EntryBuilder) {
		g := repository.DefaultGroupConfig("f")
		g.ID, g.Filter.Repos = 2, []string{"acme/*"}
		e.AddSetGroup(&g)
	})
	p.recent = map[string]uint64{"acme/api": 1, "other": 9}
	c := New(actorstest.Partitions[*testPartition]{p}, func() int64 { return 0 })
	defer c.Stop()
	rows, _, err := c.Repos(t.Context(), &peerv1.RankReposRequest{Order: uint32(ByRate), Group: 2, Limit: 5})
	testkit.Equal(t, "rows", []any{rows, err}, []any{[]Row{{Repo: "acme/api", LastMinute: 1}}, nil})
}

// BenchmarkRecentAdd counts packets of many repositories, in more sets than the CPU caches hold.
func BenchmarkRecentAdd(b *testing.B) {
	for _, perEntry := range []int{1, 256} {
		b.Run(fmt.Sprint("repos=", perEntry), func(b *testing.B) {
			partitions, name := make([]Recent, 16), []byte("acme/repository")
			var list []Accepted
			for i := uint64(0); b.Loop(); i++ {
				if list = append(list, Accepted{i * 0x9e3779b97f4a7c15 >> 20, name, 1}); len(list) == perEntry {
					partitions[i/256%16].AddAll(0, list)
					list = list[:0]
				}
			}
		})
	}
}
