package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// Photo is a replica's state at one applied index, for a long read. It must be
// closed.
type Photo struct {
	// State holds the keys in [Lower, Upper), the group's own, and no others.
	State        *storage.StateSnapshot
	Lower, Upper []byte
	At           storage.Position
	Conf         replica.Conf
}

// Close frees the photo.
func (p *Photo) Close() {
	if p.State != nil {
		_ = p.State.Close() // read-only: nothing to lose
	}
}

// ErrPassed says that a replica is beyond the index at which a photo of it was
// wanted.
var ErrPassed = errors.New("the replica is past that index")

// maxPendingViews bounds how many photos of one replica may wait for their index.
const maxPendingViews = 8

// PendingView is a photo that waits for its index. It must be closed; the photo that
// Wait returned stays the caller's.
type PendingView struct {
	group *group
	index uint64
	ready chan struct{} // closed once photo or err is there

	mu     sync.Mutex
	view   *Photo
	err    error
	closed bool
}

// ArmPhoto has a photo taken of this node's replica of group g right after entry
// index is applied, and at once if that is the last one applied; while a snapshot
// is being installed, once that is done. ErrPassed says that it is too late. It
// waits for the apply loop's turn.
func (e *Engine) ArmPhoto(g storage.GroupID, index uint64) (*PendingView, error) {
	gr := e.group(g)
	if gr == nil {
		return nil, fmt.Errorf("photo of group %d: %w", g, ErrNoGroup)
	}
	s := &PendingView{group: gr, index: index, ready: make(chan struct{})}
	var err error
	awaitErr := e.await(func(done func()) {
		e.applier.call(func() { err = e.applier.addPendingView(s); done() })
	})
	if awaitErr != nil {
		s.Close()
		err = awaitErr
	}
	if err != nil {
		return nil, fmt.Errorf("photo of group %d at %d: %w", g, index, err)
	}
	return s, nil
}

// Wait returns the photo once it is taken, or ctx's error, or why it never will be.
func (s *PendingView) Wait(ctx context.Context) (*Photo, error) {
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
		case <-s.group.engine.quit:
			return nil, ErrStopped
		case <-tick.C: // who fails a replica knows of no photos
			if s.group.failure.Load() != nil {
				return nil, s.group.stoppedErr()
			}
		}
	}
}

// Close gives the photo up, if nobody has it yet.
func (s *PendingView) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.view != nil {
		s.view.Close()
		s.view = nil
	}
}

func (s *PendingView) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// complete answers a shot, which has no answer yet.
func (s *PendingView) complete(p *Photo, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed && p != nil {
		p.Close()
		p = nil
	}
	s.view, s.err = p, err
	close(s.ready)
}

// addPendingView is called by the apply loop.
func (a *applier) addPendingView(s *PendingView) error {
	g := s.group
	switch {
	case g.failure.Load() != nil:
		return g.stoppedErr()
	case g.appliedPos.Index > s.index:
		return fmt.Errorf("%w: it is at %d", ErrPassed, g.appliedPos.Index)
	}
	kept := g.pendingViews[:0]
	for _, x := range g.pendingViews {
		if !x.isClosed() {
			kept = append(kept, x)
		}
	}
	clear(g.pendingViews[len(kept):])
	if g.pendingViews = kept; len(kept) >= maxPendingViews {
		return fmt.Errorf("%w: %d photos wait already", ErrDropped, len(kept))
	}
	g.pendingViews = append(g.pendingViews, s)
	if !g.installing { // the state is being replaced: what comes of it, the install says
		a.completeViews(g)
	}
	return nil
}

// completeViews answers the shots whose index is reached.
func (a *applier) completeViews(g *group) {
	kept := g.pendingViews[:0]
	for _, s := range g.pendingViews {
		switch {
		case g.appliedPos.Index == s.index:
			s.complete(a.openView(g), nil)
		case g.appliedPos.Index > s.index:
			s.complete(nil, fmt.Errorf("photo of group %d: %w: it is at %d", g.id, ErrPassed, g.appliedPos.Index))
		default:
			kept = append(kept, s)
		}
	}
	clear(g.pendingViews[len(kept):])
	g.pendingViews = kept
}

// openView is called by the apply loop, between entries.
func (a *applier) openView(g *group) *Photo {
	lower, upper := g.sm.KeyRange()
	return &Photo{State: a.engine.cfg.State.SnapshotRange(lower, upper), Lower: lower, Upper: upper, At: g.appliedPos, Conf: g.conf}
}

// completeSpilledView ends an order for one, if all is spilled: this and the snapshot are
// one turn of the apply loop, so that nothing was applied in between.
func (a *applier) completeSpilledView(s *spillRequest, err error) {
	p := viewResult{at: s.group.appliedPos, conf: s.group.conf, err: err}
	if err == nil {
		p.state = a.openView(s.group).State
	}
	s.view <- p
}

// WholePhoto returns a photo of now in which all is spilled: payloads too, as far
// as anything refers to them, so that it needs no log. It takes as long as the
// spill; when ctx ends, its error comes after that. storage.ErrNoRoom says that
// half of what is free on the disk is too little for what would be copied.
func (e *Engine) WholePhoto(ctx context.Context, g storage.GroupID) (*Photo, error) {
	gr := e.group(g)
	if gr == nil {
		return nil, fmt.Errorf("photo of group %d: %w", g, ErrNoGroup)
	}
	if err := e.await(e.applier.call); err != nil { // the engine runs: the order is carried out
		return nil, fmt.Errorf("photo of group %d: %w", g, err)
	}
	got := make(chan viewResult, 1)
	req := &spillRequest{group: gr, view: got}
	if free := e.cfg.Free; free != nil {
		if left, known := free(); known {
			req.bytesLeft = new(max(left, 0) / 2)
		}
	}
	e.applier.requestSpill(req)
	var p viewResult
	select {
	case p = <-got:
	case <-e.quit:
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
		p.err = fmt.Errorf("%w for a copy of what its log holds", p.err)
	}
	if p.err != nil {
		p.close()
		return nil, fmt.Errorf("photo of group %d: %w", g, p.err)
	}
	lower, upper := gr.sm.KeyRange()
	return &Photo{State: p.state, Lower: lower, Upper: upper, At: p.at, Conf: p.conf}, nil
}
