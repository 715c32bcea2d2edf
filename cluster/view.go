package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/space"
)

// StateView is a read-only view of a replica's state at one applied index, for long reads. The
// caller must close it.
type StateView struct {
	// State holds only the group's keys, which are those in [Lower, Upper).
	State        *storage.StateSnapshot
	Lower, Upper []byte
	At           storage.LogPosition
	Conf         replica.Conf

	group *raftGroup
	unpin func() // lets the collector free the files of the view's detached entries
}

// Records returns the records of a view from Engine.SpilledView, with the payloads of detached entries as if they were
// spilled. They depend on no file of this node, so another node can restore them.
func (p *StateView) Records() storage.Reader {
	return p.group.sm.SpilledView(p.State, func(index uint64) ([]byte, error) { return p.group.readEntry(p.State, index) })
}

// ReadEntry returns the data of an entry whose payloads the view's state has not spilled. The data must not be modified.
func (p *StateView) ReadEntry(index uint64) ([]byte, error) { return p.group.readEntry(p.State, index) }

// ReleaseEntries lets the engine delete the entries that it keeps for the view. Afterwards only State may be read.
func (p *StateView) ReleaseEntries() { p.unpin() }

// Close releases the view. It does nothing if the view is nil.
func (p *StateView) Close() {
	if p != nil && p.State != nil {
		_ = p.State.Close() // read-only, so an error loses no data
		p.unpin()
	}
}

// ErrIndexPassed means that the replica has already applied entries after the index for which a
// view was requested.
var ErrIndexPassed = errors.New("the replica is past that index")

// maxPendingViews limits the pending views of one replica.
const maxPendingViews = 8

// PendingView is a request for a view at an index that may not be applied yet. The caller must
// close it. A view that Wait has returned must be closed separately.
type PendingView struct {
	group *raftGroup
	index uint64
	ready chan struct{} // closed once view or err is set

	mu     sync.Mutex
	view   *StateView
	err    error
	closed bool
}

// ViewAt requests a view of this node's replica of group g right after entry index is applied. If
// index is the last applied entry, the view is opened at once, or after the current snapshot
// install. It returns ErrIndexPassed if a later entry is already applied. It blocks until the apply
// loop has taken the request.
func (e *Engine) ViewAt(g storage.RaftGroupID, index uint64) (*PendingView, error) {
	gr, err := e.groupToView(g)
	if err != nil {
		return nil, err
	}
	s := &PendingView{group: gr, index: index, ready: make(chan struct{})}
	if err := gr.applier.call(func() error { return gr.addPendingView(s) }); err != nil {
		return nil, fmt.Errorf("view state of group %d at %d: %w", g, index, err)
	}
	return s, nil
}

func (e *Engine) groupToView(id storage.RaftGroupID) (*raftGroup, error) {
	g := e.group(id)
	switch {
	case g == nil:
		return nil, fmt.Errorf("view state of group %d: %w", id, ErrNoGroup)
	case !e.isRunning():
		return nil, fmt.Errorf("view state of group %d: %w", id, ErrStopped)
	}
	return g, nil
}

// Wait blocks until the view is open and returns it. It fails if ctx is done, the replica skips the
// index, or the replica or the engine stops.
func (s *PendingView) Wait(ctx context.Context) (*StateView, error) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-s.ready:
			s.mu.Lock()
			defer s.mu.Unlock()
			p := s.view
			s.view = nil
			return p, s.err
		case <-ctx.Done():
			return nil, fmt.Errorf("wait for entry %d of group %d: %w", s.index, s.group.id, ctx.Err())
		case <-s.group.engine.ctx.Done():
			return nil, ErrStopped
		case <-tick.C: // poll: raftGroup.fail does not notify pending views
			if s.group.failure.Load() != nil {
				return nil, s.group.stoppedErr()
			}
		}
	}
}

// Close cancels the request and closes the view, unless Wait has returned it.
func (s *PendingView) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.view.Close()
	s.closed, s.view = true, nil
}

func (s *PendingView) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// complete sets the result. It must be called at most once.
func (s *PendingView) complete(p *StateView, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		p.Close()
		p = nil
	}
	s.view, s.err = p, err
	close(s.ready)
}

// SpilledView detaches or spills all entries of group g and returns a view of the current state,
// which therefore does not keep the log from being truncated. It blocks until the spill has ended,
// even if ctx is done earlier. It returns storage.ErrNoRoom if the spill needs more than half of
// the free disk space.
func (e *Engine) SpilledView(ctx context.Context, g storage.RaftGroupID) (*StateView, error) {
	gr, err := e.groupToView(g)
	if err != nil {
		return nil, err
	}
	gr.detachAll()
	got := make(chan spillResult, 1)
	req := &spillRequest{group: gr, forView: true, givesWay: true, done: got}
	if left := e.room(space.SpillBacklog); left != space.Unlimited {
		req.bytesLeft = new(max(left, 0))
	}
	e.spiller.requests.push(req)
	var p spillResult
	select {
	case p = <-got:
	case <-e.ctx.Done():
		<-e.ended
		select {
		case p = <-got:
		default:
		}
		p.err = ErrStopped
	}
	if p.err == nil {
		p.err = ctx.Err()
	}
	if errors.Is(p.err, storage.ErrNoRoom) {
		p.err = fmt.Errorf("%w to copy the payloads from its log", p.err)
	}
	if p.err != nil {
		p.view.Close()
		return nil, fmt.Errorf("view state of group %d: %w", g, p.err)
	}
	return p.view, nil
}

// PinnedView returns a view of the current state of group g at once, for short reads. The log keeps the view's unspilled entries
// until ReleaseEntries or Close is called. Until then, another call for the group returns ErrBusy.
func (e *Engine) PinnedView(g storage.RaftGroupID) (view *StateView, _ error) {
	gr, err := e.groupToView(g)
	if err != nil {
		return nil, err
	}
	err = gr.applier.call(func() error {
		if err := gr.checkStateUsable(); err != nil {
			return err
		}
		first := uint64(1)
		if sm, ok := gr.sm.(Detacher); ok {
			first += sm.Spilled()
		}
		if !gr.pinnedFrom.CompareAndSwap(0, first) {
			return ErrBusy
		}
		view = gr.openView()
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("view state of group %d: %w", g, err)
	}
	unpinFiles := view.unpin
	view.unpin = sync.OnceFunc(func() {
		unpinFiles()
		if gr.pinnedFrom.Store(0); gr.pinWasHit.Swap(false) {
			e.truncator.retry(gr)
		}
	})
	return view, nil
}

// viewBlocksTruncation reports whether a pinned view needs an entry up to the given index. Its release then retries the truncation.
func (g *raftGroup) viewBlocksTruncation(upTo uint64) bool {
	if first := g.pinnedFrom.Load(); first == 0 || upTo < first {
		return false
	}
	g.pinWasHit.Store(true)
	first := g.pinnedFrom.Load() // the view may have been released meanwhile
	return first != 0 && upTo >= first
}

// addPendingView runs in the apply loop.
func (g *raftGroup) addPendingView(s *PendingView) error {
	switch {
	case g.failure.Load() != nil:
		return g.stoppedErr()
	case g.appliedPos.Index > s.index:
		return fmt.Errorf("%w: it is at %d", ErrIndexPassed, g.appliedPos.Index)
	}
	if g.pendingViews = slices.DeleteFunc(g.pendingViews, (*PendingView).isClosed); len(g.pendingViews) >= maxPendingViews {
		return fmt.Errorf("%w: %d views are already pending", ErrDropped, len(g.pendingViews))
	}
	g.pendingViews = append(g.pendingViews, s)
	if !g.installing { // otherwise the install calls completeViews when it has replaced the state
		g.completeViews()
	}
	return nil
}

// completeViews completes the pending views whose index is reached or passed.
func (g *raftGroup) completeViews() {
	g.pendingViews = slices.DeleteFunc(g.pendingViews, func(s *PendingView) bool {
		switch {
		case g.appliedPos.Index == s.index:
			s.complete(g.openView(), nil)
		case g.appliedPos.Index > s.index:
			s.complete(nil, fmt.Errorf("view state of group %d: %w: it is at %d", g.id, ErrIndexPassed, g.appliedPos.Index))
		}
		return g.appliedPos.Index >= s.index
	})
}

// openView runs in the apply loop, between entries.
func (g *raftGroup) openView() *StateView {
	lower, upper := g.sm.KeyRange()
	state := g.engine.cfg.State.SnapshotRange(lower, upper)
	return &StateView{State: state, Lower: lower, Upper: upper, At: g.appliedPos, Conf: g.conf, group: g, unpin: g.engine.collector.pin(g, state)}
}

// openSnapshotView opens a view of the current state and pins the log. It runs in the apply loop,
// between entries.
func (g *raftGroup) openSnapshotView() (*StateView, error) {
	if err := g.checkStateUsable(); err != nil {
		return nil, err
	}
	g.logPinned.Store(true)
	g.bytesAtSnapshot.Store(g.sizes.totalBytes())
	return g.openView(), nil
}
