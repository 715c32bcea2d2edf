package copies

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/storage"
)

// cutShare is one node's share of a cut: the partitions that it leads. It must be closed, and is not safe for concurrent use.
type cutShare struct {
	c       *Copies
	groups  map[storage.RaftGroupID]*cutGroup // set by hold
	endHold func() (inForce bool)             // likewise
}

type cutGroup struct {
	term uint64 // in which this node led the group when its sends were held
	pinned
}

var errLeaderChanged = errors.New("its leader has changed")

// step runs one step of the cut.
func (s *cutShare) step(ctx context.Context, q *peerv1.CutRequest, send func(*waystationv1.ExportGroupResponse) error) error {
	switch step := q.GetStep(); {
	case step == peerv1.CutRequest_STEP_SPILL:
		return eachGroup(q, func(g storage.RaftGroupID) error {
			view, err := s.c.cfg.Engine.SpilledView(ctx, g)
			view.Close()
			return err
		})
	case step == peerv1.CutRequest_STEP_HOLD && s.groups == nil:
		return s.hold(ctx, q)
	case step == peerv1.CutRequest_STEP_PIN:
		return s.onAll(func(g storage.RaftGroupID, x *cutGroup) (err error) {
			x.view.Close()
			x.pinned, err = s.c.pin(ctx, g)
			return err
		})
	case step == peerv1.CutRequest_STEP_RELEASE && s.groups != nil:
		if !s.endHold() {
			return errHoldExpired
		}
		return s.onAll(func(g storage.RaftGroupID, x *cutGroup) error { return s.confirmLeader(ctx, g, x.term) })
	case step == peerv1.CutRequest_STEP_READ:
		return eachGroup(q, func(g storage.RaftGroupID) error { return s.read(ctx, g, send) })
	}
	return fmt.Errorf("cut: unexpected %v", q.GetStep())
}

func eachGroup(q *peerv1.CutRequest, do func(storage.RaftGroupID) error) error {
	for _, g := range q.GetGroups() {
		if err := do(storage.RaftGroupID(g)); err != nil {
			return err
		}
	}
	return nil
}

// onAll works on the groups side by side, to keep the hold short.
func (s *cutShare) onAll(do func(storage.RaftGroupID, *cutGroup) error) error {
	var all errgroup.Group
	for g, x := range s.groups {
		all.Go(func() error { return do(g, x) })
	}
	return all.Wait()
}

func (s *cutShare) hold(ctx context.Context, q *peerv1.CutRequest) error {
	held, cancel := context.WithTimeout(ctx, time.Duration(q.GetHoldMs())*time.Millisecond)
	s.groups, s.endHold = map[storage.RaftGroupID]*cutGroup{}, func() bool {
		defer cancel()
		return held.Err() == nil
	}
	if err := s.c.cfg.HoldSends(held); err != nil {
		return errHoldExpired
	}
	return eachGroup(q, func(g storage.RaftGroupID) error {
		now := s.c.cfg.Engine.Status(g)
		if !now.Leads {
			return fmt.Errorf("export group %d: %w", g, errLeaderChanged)
		}
		s.groups[g] = &cutGroup{term: now.Term}
		return nil
	})
}

// confirmLeader fails if another node may have published the group's sends: a later leader, or the leader of a child.
func (s *cutShare) confirmLeader(ctx context.Context, g storage.RaftGroupID, term uint64) error {
	err := s.c.awaitReadIndex(ctx, g)
	if now := s.c.cfg.Engine.Status(g); !now.Leads || now.Term != term {
		err = errLeaderChanged
	} else if p := s.c.partition(g); p == nil {
		err = errNoGroup
	} else if _, sealed := p.Sealed(); sealed {
		err = errSplit
	}
	if err != nil {
		return fmt.Errorf("export group %d: %w", g, err)
	}
	return nil
}

func (s *cutShare) read(ctx context.Context, g storage.RaftGroupID, send func(*waystationv1.ExportGroupResponse) error) error {
	x := s.groups[g]
	if x == nil || x.view == nil {
		return fmt.Errorf("export group %d: it has no view in this cut", g)
	}
	delete(s.groups, g)
	defer x.view.Close()
	end, err := s.c.acquireRead(ctx)
	if err != nil {
		return err
	}
	defer end()
	if err = s.c.stream(ctx, x.pinned, send); err != nil && !s.c.cfg.Engine.Status(g).Leads { // the replica may have been moved or split
		return status.Errorf(codes.Unavailable, "export group %d: %v", g, err)
	}
	return err
}

// close ends the hold, and closes the views that were not read.
func (s *cutShare) close() {
	if s.endHold != nil {
		s.endHold()
	}
	for _, x := range s.groups {
		x.view.Close()
	}
}
