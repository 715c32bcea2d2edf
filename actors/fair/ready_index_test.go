package fair

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/waystation/waystation/actors/repository"
)

func event(repo string, priority repository.Priority, readyMs int64) *repository.LaneEvent {
	return &repository.LaneEvent{Repo: repo, Priority: priority, ReadyMs: readyMs, IndexMs: max(readyMs, 1)}
}

// indexedWindow is a window in front of a ready index. It reads pages as a partition's leader does.
type indexedWindow struct {
	*ReadyWindow
	index  []repository.LaneEvent // sorted
	nowMs  int64
	read   int // the number of records that pages have read
	page   *repository.LaneEvent
	pageMs int64
}

func newIndexedWindow(limit int, turns *TenantClock) *indexedWindow {
	return &indexedWindow{ReadyWindow: NewReadyWindow(limit, turns), nowMs: 1}
}

func compareRecords(a, b repository.LaneEvent) int {
	return cmp.Or(cmp.Compare(a.Priority, b.Priority), cmp.Compare(a.IndexMs, b.IndexMs), cmp.Compare(a.Repo, b.Repo))
}

// store writes a lane's record without an event, as for a lane that was ready before the window was opened.
func (w *indexedWindow) store(e repository.LaneEvent) {
	at, _ := slices.BinarySearchFunc(w.index, e, compareRecords)
	w.index = slices.Insert(w.index, at, e)
}

func (w *indexedWindow) delete(repo string) (e repository.LaneEvent, found bool) {
	at := slices.IndexFunc(w.index, func(e repository.LaneEvent) bool { return e.Repo == repo })
	if at < 0 {
		return e, false
	}
	e = w.index[at]
	w.index = slices.Delete(w.index, at, at+1)
	return e, true
}

func (w *indexedWindow) announce(e repository.LaneEvent) {
	w.store(e)
	e.ReadyMs = e.IndexMs
	w.Add(&e, w.nowMs)
}

// readPart reads up to n records of the current page, and begins a page if one is wanted.
func (w *indexedWindow) readPart(n int) {
	if w.page == nil && !w.WantsPage(w.nowMs) {
		return
	}
	if w.page == nil {
		w.page, w.pageMs = &repository.LaneEvent{}, w.nowMs
		w.BeginPage(w.nowMs)
	}
	fromMs := w.PlanRead()
	for _, e := range w.index {
		switch {
		case compareRecords(e, *w.page) <= 0 || e.IndexMs < fromMs[e.Priority]:
		case e.IndexMs > w.pageMs:
			w.WakeAt(e.IndexMs)
		case n == 0:
			return
		default:
			w.Fill(&e)
			*w.page, n, w.read = e, n-1, w.read+1
		}
	}
	w.EndPage(false, 0)
	w.page = nil
}

func (w *indexedWindow) readPage() {
	for w.readPart(4); w.page != nil; {
		w.readPart(4)
	}
}

// Whatever happens while pages are read, every ready lane can eventually be taken.
func TestWindowLosesNoLane(t *testing.T) {
	type decidedLane struct {
		*ReadyLane
		decided bool
		untilMs int64 // not 0 if the grant was refused
	}
	anyPriority := rapid.SampledFrom([]repository.Priority{0, 1, 1, 1, 2})
	rapid.Check(t, func(t *rapid.T) {
		w := newIndexedWindow(rapid.IntRange(1, 4).Draw(t, "limit"), rapid.SampledFrom([]*TenantClock{nil, {}}).Draw(t, "turns"))
		var taken []decidedLane
		decide := func(x *decidedLane, refused bool) {
			e, found := w.delete(x.Repo)
			if x.decided = true; found && (refused || e.IndexMs > w.nowMs) {
				w.store(e)
				x.untilMs = max(e.IndexMs, w.nowMs+1)
			}
		}
		finish := func(i int) {
			switch x := taken[i]; {
			case !x.decided:
				w.Put(x.ReadyLane)
			case x.untilMs > 0:
				w.DropUntil(x.ReadyLane, x.untilMs)
			default:
				w.Drop(x.ReadyLane)
			}
			taken = slices.Delete(taken, i, i+1)
		}
		take := func(l *ReadyLane, ok bool) {
			if ok {
				taken = append(taken, decidedLane{ReadyLane: l})
			}
		}
		anyName := rapid.Custom(func(t *rapid.T) string { return fmt.Sprint(rapid.IntRange(0, 30).Draw(t, "lane")) })
		t.Repeat(map[string]func(*rapid.T){
			"events": func(t *rapid.T) {
				for _, name := range rapid.SliceOfN(anyName, 1, 8).Draw(t, "lanes") {
					w.delete(name)
					w.announce(repository.LaneEvent{
						Repo: name, Priority: anyPriority.Draw(t, "priority"), IndexMs: max(w.nowMs+rapid.Int64Range(-3, 3).Draw(t, "in"), 1),
						Tenant: rapid.SampledFrom([]string{"", "a", "a", "b"}).Draw(t, "tenant"), Promoted: rapid.IntRange(0, 20).Draw(t, "promoted") == 20,
					})
				}
			},
			"take":  func(t *rapid.T) { take(w.Take(anyPriority.Draw(t, "priority"))) },
			"claim": func(t *rapid.T) { take(w.Claim(anyName.Draw(t, "name"), anyPriority.Draw(t, "priority"))) },
			"decide": func(t *rapid.T) {
				if i := rapid.IntRange(0, 3).Draw(t, "which"); i < len(taken) && !taken[i].decided {
					decide(&taken[i], rapid.Bool().Draw(t, "refused"))
				}
			},
			"finish": func(t *rapid.T) {
				if len(taken) > 0 {
					finish(rapid.IntRange(0, len(taken)-1).Draw(t, "which"))
				}
			},
			"wait": func(t *rapid.T) { w.nowMs += rapid.Int64Range(0, 5).Draw(t, "ms") },
			"read": func(t *rapid.T) { w.readPart(rapid.IntRange(0, 9).Draw(t, "records")) },
			"cut": func(*rapid.T) {
				if w.page != nil {
					w.CutPage()
					w.EndPage(false, w.nowMs)
					w.page = nil
				}
			},
		})
		for len(taken) > 0 {
			finish(0)
		}
		for range 100 {
			w.nowMs += 10
			w.readPage()
			for r := range repository.Priority(repository.Priorities) {
				for n := w.Ready(r); n > 0; n-- {
					l, _ := w.Take(r)
					w.delete(l.Repo)
					w.Drop(l)
				}
			}
		}
		if len(w.index) > 0 || !w.Idle() {
			t.Fatalf("idle: %v; ready and never offered: %v", w.Idle(), w.index)
		}
	})
}

// flood stores n lanes of a tenant, one for each millisecond.
func (w *indexedWindow) flood(tenant string, n int) {
	for range n {
		w.nowMs++
		w.store(repository.LaneEvent{Repo: fmt.Sprint(tenant, "/", w.nowMs), Tenant: tenant, Priority: repository.PriorityNormal, IndexMs: w.nowMs})
	}
}

func (w *indexedWindow) grant(t *testing.T) *ReadyLane {
	t.Helper()
	w.readPage()
	l, ok := w.Take(repository.PriorityNormal)
	if !ok {
		t.Fatalf("no lane can be taken, and %d are ready", len(w.index))
	}
	w.delete(l.Repo)
	w.Drop(l)
	return l
}

func TestFloodDelaysOthersByOneLane(t *testing.T) {
	for _, other := range []string{"", "small"} {
		w := newIndexedWindow(8, nil)
		w.flood("flood", 500)
		w.flood(other, 1)
		w.flood("flood", 500)
		for range 3 {
			if got := []string{w.grant(t).Tenant, w.grant(t).Tenant}; !slices.Contains(got, other) {
				t.Errorf("tenant %q is not among the next two: %q", other, got)
			}
			w.announce(repository.LaneEvent{Repo: "new", Tenant: other, Priority: repository.PriorityNormal, IndexMs: w.nowMs})
		}
	}
}

func TestFloodIsTakenInOrderAndReadAboutTwice(t *testing.T) {
	const lanes = 2000
	w := newIndexedWindow(32, nil)
	w.flood("flood", lanes)
	for range lanes {
		want := w.index[0].Repo
		if got := w.grant(t).Repo; got != want {
			t.Fatalf("took %s before %s", got, want)
		}
	}
	if w.read > 5*lanes/2 || !w.Idle() {
		t.Errorf("%d records were read for %d lanes; idle: %v", w.read, lanes, w.Idle())
	}
}

func TestManyTenantsUseBoundedMemory(t *testing.T) {
	w := newIndexedWindow(2, nil)
	for i := range 300 {
		w.flood(fmt.Sprint(i), 3)
	}
	for len(w.index) > 0 {
		if w.grant(t); w.Ready(repository.PriorityNormal) > 2*tenantFactor*2 {
			t.Fatalf("%d lanes are in a window of 2", w.Ready(repository.PriorityNormal))
		}
	}
}

// node is the windows of several partitions with one clock. Its grant takes the earliest turn among them.
type node struct {
	clock   *TenantClock
	windows []*indexedWindow
	costs   map[string]uint64
}

func newNode(partitions int) *node {
	n := &node{clock: &TenantClock{}, costs: map[string]uint64{}}
	for range partitions {
		n.windows = append(n.windows, newIndexedWindow(8, n.clock))
	}
	return n
}

func (n *node) flood(tenant string, partitions int) {
	for _, w := range n.windows[:partitions] {
		w.flood(tenant, 1000/partitions)
		w.WakeAt(w.nowMs)
	}
}

// grant makes count grants, and returns how many each tenant got. Before each, it takes some lanes and puts them back.
func (n *node) grant(t *testing.T, count int) map[string]int {
	got := map[string]int{}
	for i := range count {
		for _, w := range n.windows {
			w.readPage()
		}
		w := slices.MinFunc(n.windows, func(a, b *indexedWindow) int { return cmp.Compare(firstTurn(a), firstTurn(b)) })
		var surplus []*ReadyLane
		for range min(i%4, w.Ready(1)) {
			l, _ := w.Take(1)
			surplus = append(surplus, l)
		}
		for _, l := range slices.Backward(surplus) {
			w.Put(l)
		}
		l := w.grant(t)
		n.clock.Charge(l, max(n.costs[l.Tenant], 1))
		got[l.Tenant]++
	}
	return got
}

func wantShares(t *testing.T, what string, got, want map[string]int) {
	t.Helper()
	if !maps.EqualFunc(got, want, func(a, b int) bool { return max(a-b, b-a) <= 10 }) {
		t.Errorf("%s: the tenants got %v, want about %v", what, got, want)
	}
}

func TestTenantsGetTheirWeightsShares(t *testing.T) {
	n := newNode(4)
	n.clock.Fairness.SetWeight("paid", 3)
	n.flood("free", 4)
	wantShares(t, "alone", n.grant(t, 200), map[string]int{"free": 200})
	n.flood("paid", 4)
	n.flood("in one partition", 1)
	wantShares(t, "without credit for the past", n.grant(t, 500), map[string]int{"free": 100, "paid": 300, "in one partition": 100})
	n.clock.Fairness.SetWeight("paid", 0)
	wantShares(t, "after the weight was removed", n.grant(t, 300), map[string]int{"free": 100, "paid": 100, "in one partition": 100})
}

func TestTenantsShareByCost(t *testing.T) {
	n := newNode(2)
	n.costs = map[string]uint64{"cheap": 1000, "costly": 9000}
	n.flood("cheap", 2)
	n.flood("costly", 2)
	wantShares(t, "grants", n.grant(t, 500), map[string]int{"cheap": 450, "costly": 50})
}

// The virtual time hardly advances while every lane has a new tenant. A tenant in debt still gets its turn.
func TestEndlessNewTenantsStarveNobody(t *testing.T) {
	var c TenantClock
	c.Charge(&ReadyLane{Tenant: "old", Turn: c.Draw("old", 0)}, 1_000_000)
	turn := c.Draw("old", 0)
	for i := range 4 * maxRememberedTenants {
		l := &ReadyLane{Tenant: fmt.Sprint(i)}
		if l.Turn = c.Draw(l.Tenant, 0); l.Turn > turn {
			return
		}
		c.Charge(l, 1_000_000)
	}
	t.Error("the old tenant never got its turn")
}

func TestPromotedLaneGoesFirst(t *testing.T) {
	w := newIndexedWindow(2, nil)
	w.flood("flood", 9)
	w.readPage()
	w.announce(*event("urgent", repository.PriorityHigh, 1))
	for _, i := range []int{0, 8} { // one lane in the window, and one that was left behind
		e := w.index[1+i]
		e.Promoted = true
		w.Add(&e, w.nowMs)
	}
	if got := takeAll(w.ReadyWindow, repository.PriorityHigh); got != "flood/10flood/2urgent" {
		t.Errorf("taken: %s", got)
	}
}

func firstTurn(w *indexedWindow) float64 {
	if fronts := w.TenantFronts(repository.PriorityNormal, func(string) bool { return true }); len(fronts) > 0 {
		return fronts[0].Turn
	}
	return 0
}
