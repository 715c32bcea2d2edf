package cluster

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage"
)

const (
	// maxCatchUpBytes limits the bytes that were read from the log for lagging replicas and are not yet acknowledged. All groups share the
	// limit. Background catch-ups wait at this limit, because a new entry may queue behind those bytes on the connection and in the
	// receiver's log writer. Distant replicas have a separate limit, which also includes the bytes that keep their link busy.
	maxCatchUpBytes = 4 << 20
	// maxCatchUpWait ends that wait, so that a replica with a hung disk does not stop the others
	// from catching up. Each group's own limit still applies.
	maxCatchUpWait = 100 * time.Millisecond
)

// fetcher is a goroutine that reads uncached entries, so that raft never waits for the disk. An engine has three fetchers. Two
// serve rate-limited catch-ups, one for near replicas and one for distant replicas. The third serves all other reads.
type fetcher struct {
	engine *Engine
	wakeup chan struct{} // capacity 1: a request was queued, or catch-up bytes were acknowledged

	mu       sync.Mutex
	requests []fetchRequest // at most one for each group and FetchJob.For
}

type fetchRequest struct {
	group *raftGroup
	job   *replica.FetchJob
}

type fetchResult struct {
	job     *replica.FetchJob
	entries []storage.Entry
	err     error
}

func newFetcher(e *Engine) *fetcher { return &fetcher{engine: e, wakeup: make(chan struct{}, 1)} }

// queueFetch passes a job to its fetcher. It does not block.
func (e *Engine) queueFetch(g *raftGroup, job *replica.FetchJob) {
	f := e.urgentFetcher
	switch {
	case job.Paced && job.Far:
		f = e.farFetcher
	case job.Paced:
		f = e.pacedFetcher
	}
	f.mu.Lock()
	f.requests = slices.DeleteFunc(f.requests, func(r fetchRequest) bool { return r.group == g && r.job.For == job.For })
	f.requests = append(f.requests, fetchRequest{g, job})
	f.mu.Unlock()
	f.wake()
}

func (f *fetcher) wake() { cadence.Wake(f.wakeup) }

func (f *fetcher) loop() {
	for ctx := f.engine.ctx; ctx.Err() == nil; {
		req, ok := f.pop()
		if !ok {
			woken(ctx, f.wakeup)
			continue
		}
		if req.job.Paced && !f.awaitAcknowledgements(req) {
			return
		}
		result, bytes := f.read(req)
		// The size is known only now. The wait delays both the sending and the next read.
		if req.job.Paced && !f.engine.background.wait(bytes) {
			return
		}
		req.group.post(func(in *groupInput) {
			in.fetched = append(in.fetched, result)
			if req.job.For != 0 {
				req.group.unackedCatchUp(req.job.Far).Add(int64(bytes)) // until the driver stores the core's figure
			}
		})
	}
}

func (f *fetcher) pop() (req fetchRequest, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.requests) == 0 {
		return req, false
	}
	req = f.requests[0]
	f.requests = slices.Delete(f.requests, 0, 1)
	return req, true
}

// awaitAcknowledgements waits until less than maxCatchUpBytes is unacknowledged, for at most
// maxCatchUpWait. It returns false if the engine stops.
func (f *fetcher) awaitAcknowledgements(req fetchRequest) bool {
	timer := time.NewTimer(maxCatchUpWait)
	defer timer.Stop()
	for f.engine.catchUpBytes(req.job.Far) >= maxCatchUpBytes+f.engine.links.Window(req.group.id, req.job.For) {
		select {
		case <-f.engine.ctx.Done():
			return false
		case <-timer.C:
			return true
		case <-f.wakeup:
		}
	}
	return true
}

// read executes a job, and returns the size of the entries too.
func (f *fetcher) read(req fetchRequest) (result fetchResult, bytes int) {
	g, job := req.group, req.job
	if !g.acquireStores() {
		return fetchResult{job: job, err: g.stoppedErr()}, 0
	}
	defer g.storeUsers.Done()
	entries, err := f.engine.cfg.Log.Entries(g.id, job.From, job.To, job.MaxBytes)
	for i := range entries {
		bytes += len(entries[i].Data)
	}
	f.engine.metrics.fetchedBytes.Add(float64(bytes))
	return fetchResult{job, entries, err}, bytes
}

// catchUpBytes returns how many fetched bytes are unacknowledged in all running groups. The argument selects either the far or the near replicas.
func (e *Engine) catchUpBytes(far bool) (n int64) {
	for _, g := range e.allGroups() {
		if g.failure.Load() == nil {
			n += g.unackedCatchUp(far).Load()
		}
	}
	return n
}

func (g *raftGroup) unackedCatchUp(far bool) *atomic.Int64 {
	if far {
		return &g.farCatchUpBytes
	}
	return &g.catchUpBytes
}

// publishCatchUpBytes passes the core's counts of unacknowledged bytes to the paced fetchers. It runs in the driver.
func (g *raftGroup) publishCatchUpBytes() {
	g.engine.pacedFetcher.publish(&g.catchUpBytes, g.core.CatchUpBytes())
	g.engine.farFetcher.publish(&g.farCatchUpBytes, g.core.FarCatchUpBytes())
}

// publish stores a new count of unacknowledged bytes, and wakes the fetcher if the count has decreased.
func (f *fetcher) publish(unacked *atomic.Int64, n int64) {
	if n != unacked.Load() && n < unacked.Swap(n) {
		f.wake()
	}
}

// unwrittenPoll is how often Entries retries reading an entry that was evicted from the cache but is not yet in the log.
const unwrittenPoll = 5 * time.Millisecond

// Entries returns entries in [lo, hi) of group g. A transport calls this method if the transport could not keep the entries in memory. The
// result is limited to maxBytes, but has at least one entry. The entries are shared and must not be modified. They may have been written by
// a later leader. The call may read the disk, and may wait for the log writer for at most the time Config.HandoverAfter.
func (e *Engine) Entries(g storage.RaftGroupID, lo, hi, maxBytes uint64) ([]*pb.Entry, error) {
	gr := e.group(g)
	if gr == nil || gr.leaderTerm.Load() == 0 {
		return nil, fmt.Errorf("read entries of group %d: %w", g, ErrNotLeader)
	}
	for end := e.sinceOpen() + e.cfg.HandoverAfter; e.ctx.Err() == nil && e.sinceOpen() < end; {
		if entries := gr.cache.Slice(lo, hi, maxBytes); entries != nil {
			return entries, nil
		}
		if _, last := e.cfg.Log.Bounds(g); lo <= last || lo <= gr.applied.Load() {
			result, _ := e.urgentFetcher.read(fetchRequest{gr, &replica.FetchJob{From: lo, To: min(hi, max(last, lo)+1), MaxBytes: maxBytes}})
			return replica.RaftEntries(result.entries), result.err
		}
		cadence.Sleep(e.ctx, unwrittenPoll)
	}
	return nil, fmt.Errorf("read entries of group %d: %w", g, storage.ErrUnavailable)
}
