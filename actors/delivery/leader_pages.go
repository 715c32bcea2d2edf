package delivery

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// refillWindows reads the ready index for the windows that need lanes. It returns when to call it
// again, no later than the argument next.
func (pl *partitionLeader) refillWindows(next time.Duration) time.Duration {
	nowMs, now := pl.service.cfg.NowMs(), pl.service.mono()
	list := pl.windowBuf[:0]
	pl.busy.visit(func(w *readyWindow) {
		if w.wantsPage(nowMs) {
			list = append(list, w)
		}
	})
	for i, w := range list {
		pl.readPage(w)
		pl.backfill(w, w.HasTenants()) // a tenant gets no turns until its lanes are indexed
		list[i] = nil
	}
	pl.windowBuf = list[:0]
	pl.busy.visit(func(w *readyWindow) {
		if w.wantsPage(nowMs) { // sessions have already taken the lanes that were read
			next = now
		}
		if at := w.NextMs(); at != 0 && !w.backfilling {
			next = min(next, now+time.Duration(max(at-nowMs, 0))*time.Millisecond)
		}
	})
	return next
}

const (
	// pagePartLanes is how many lanes are read in one View, during which Apply waits.
	pagePartLanes = 512
	// maxPageParts is where a page is cut. A page that skips a tenant's flood would otherwise hold up the leader's loop.
	maxPageParts = 64
)

// indexPage is a read of a group's ready index, which proceeds in parts.
type indexPage struct {
	nowMs       int64
	next        []byte // the cursor; nil at the start and at the end
	nextMs      int64
	backfilling bool
	walking     bool
	promoted    []repository.LaneEvent
}

// readPage reads the ready index until it ends or the window wants no more.
func (pl *partitionLeader) readPage(w *readyWindow) {
	page, found := indexPage{nowMs: pl.service.cfg.NowMs()}, false
	w.g.lock()
	w.BeginPage(page.nowMs)
	fromMs := w.PlanRead()
	w.g.unlock()
	for part := 1; part == 1 || page.next != nil; part++ {
		err := pl.readPagePart(w, &page, fromMs)
		cut := part >= maxPageParts && page.next != nil && err == nil && passesTime(pl.pageBuf)
		now := fair.Time{Mono: pl.service.mono(), Ms: page.nowMs}
		w.g.lock()
		for _, e := range page.promoted {
			w.Add(e, now)
		}
		added := w.AddPage(pl.pageBuf, now)
		if cut || err != nil {
			w.CutPage()
			page.next, page.nextMs = nil, page.nowMs
		}
		if err != nil {
			pl.service.log.Error("read ready index", "partition", pl.partition.ID(), "error", err)
			page.nextMs += 1000
		}
		if page.next == nil {
			w.EndPage(page.backfilling, page.nextMs)
			w.Screen()
		} else if fromMs = w.PlanRead(); page.nextMs > 0 {
			w.WakeAt(page.nextMs)
		}
		ready, _ := w.Pickable()
		found = found || ready > 0 || w.IsBlocked() // before sessions take the lanes
		loaded := page.next == nil && err == nil && w.hasLoaded(&page, found)
		w.g.unlock()
		pl.prefetchLanes(w.g.id, added)
		if loaded {
			w.markLoaded()
		}
	}
}

// passesTime reports whether the lanes end at a later index time than they begin. A page is cut only after such
// lanes, because the next page continues at a time, and must not begin where this one did.
func passesTime(lanes []repository.LaneEvent) bool {
	first, last := &lanes[0], &lanes[len(lanes)-1]
	return first.Priority == last.Priority && first.IndexMs < last.IndexMs
}

// hasLoaded reports whether a window may count as loaded after a page. found is true if it had lanes during the page.
// The caller holds the scheduler's lock.
func (w *readyWindow) hasLoaded(page *indexPage, found bool) bool {
	if found {
		return !page.backfilling || w.backfilled || !w.IsLow()
	}
	waits := page.walking && w.waitsForWalk(page.nowMs)
	return !waits && !page.backfilling
}

// readPagePart reads the page's next lanes into pl.pageBuf.
func (pl *partitionLeader) readPagePart(w *readyWindow, page *indexPage, fromMs [repository.Priorities]int64) error {
	var changed []repository.GroupConfig
	pl.pageBuf, page.promoted = pl.pageBuf[:0], nil
	err := pl.partition.View(func(m *repository.View) (err error) {
		if page.next == nil {
			if page.promoted, err = m.PromotedLanes(w.g.id); err != nil {
				return err
			}
		}
		pl.pageBuf, page.next, page.nextMs, err = m.ReadyLanesFrom(w.g.id, fromMs, page.next, page.nowMs, pagePartLanes, pl.pageBuf)
		progress, _ := m.GroupProgress(w.g.id)
		page.backfilling, page.walking = m.Backfilling(w.g.id), progress.Walking
		w.g.variants.loadMatches(m, pl.pageBuf)
		for i := range pl.pageBuf {
			pl.pageBuf[i].Skipped = w.waitsForRoom(m, pl.pageBuf[i].Repo, page.nowMs)
		}
		if c, ok := m.GroupByID(w.g.id); !ok { // the group was activated while this partition had no leader
			page.nextMs = page.nowMs + 1000
		} else if c.Version > w.g.cfg.Load().Version { // such as a pause
			changed = append(changed, c)
		}
		return err
	})
	if changed != nil {
		pl.service.updateSettings(changed)
	}
	return err
}

// prefetchLaneBatch is how many lanes are prefetched in one View, during which Apply waits.
const prefetchLaneBatch = 16

// prefetchLanes loads the records of lanes that sessions are about to pick into the core's cache.
func (pl *partitionLeader) prefetchLanes(g repository.GroupID, lanes []repository.LaneEvent) {
	for some := range slices.Chunk(lanes, prefetchLaneBatch) {
		_ = pl.partition.View(func(m *repository.View) error { // prefetching is optional
			m.ReadAhead(g, some)
			return nil
		})
	}
}

// backfill proposes adding the lanes from before the group's creation or dormancy to the ready
// index. It does so when the window runs low, or regardless if steadily is set. The steady backfill
// is needed because even urgent packets on such a lane go unnoticed until it is indexed.
func (pl *partitionLeader) backfill(w *readyWindow, steadily bool) {
	wanted := false
	err := pl.partition.View(func(m *repository.View) error {
		wanted = m.Backfilling(w.g.id)
		return nil
	})
	if err != nil || !wanted {
		return
	}
	w.change(func() {
		wanted = !w.backfilling && (steadily || w.IsLow())
		w.backfilling = w.backfilling || wanted
	})
	if !wanted {
		return
	}
	limit := pl.itemLimit.Current(pl.service.cfg.MaintainItems)
	pl.partition.Command(func(e *repository.EntryBuilder) { e.AddBackfill(w.g.id, limit) }, func(res *repository.Results, err error) {
		if err == nil && res.WorkDone >= int(limit) {
			pl.itemLimit.Observe(limit, res.TookNs, pl.service.cfg.MaintainItems)
		}
		again := pl.service.cfg.NowMs() // request another page now; reading it also marks the window as loaded
		if err != nil {
			again += refuse.RetrySoon.Milliseconds()
		}
		w.change(func() {
			w.backfilling, w.backfilled = false, w.backfilled || err == nil
			w.Postpone(again)
		})
		pl.wake()
	})
}
