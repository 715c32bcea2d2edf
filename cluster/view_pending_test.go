package cluster

import (
	"context"
	"fmt"
	"testing"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func TestViewWaitsForTheEndOfAnInstall(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.follower()
		resume := r.blockAt("install")
		go func() { r.is(r.snapshotAt9(6, 0, 9, withLearner(), ""), nil) }()
		r.take()
		old, err := r.ViewAt(0, 5) // the state is no longer that of index 5
		r.must(err)
		defer old.Close()
		installed, err := r.ViewAt(0, 9)
		r.must(err)
		defer installed.Close()
		resume()
		r.is(testkit.ErrorOf(old.Wait(context.Background())), ErrIndexPassed)
		v, err := installed.Wait(context.Background())
		r.must(err)
		defer v.Close()
		r.equal("view", all(v.At, v.Conf), all(storage.LogPosition{Index: 9, Term: 6}, withLearner()))
	})
}

func TestSpilledViewGivesWayAndNamesALackOfSpace(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.cfg.Room = AboveReserve(func() int64 { return -5 })
		m := r.planner(0)
		m.publish(100, byteSpan{50, 100})
		_, err := r.SpilledView(context.Background(), 0)
		r.equal("error", err, fmt.Sprintf("view state of group 0: %v to copy the payloads from its log", storage.ErrNoRoom))
	})
	withRig(t, func(r *engineRig) {
		r.planner(0).publish(100, byteSpan{50, 100})
		r.background.reserve(startBackgroundRate)
		v, err := r.SpilledView(context.Background(), 0)
		r.must(err)
		v.Close()
		r.equal("waited", r.sinceOpen(), "1s")
	})
}

func TestViewOfTheAppliedIndexOpensAtOnce(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.follower()
		s, err := r.ViewAt(0, 5)
		r.must(err)
		r.equal("open views", r.readers, 1)
		s.Close()
		r.equal("after Close", all(r.readers, all(s.Wait(context.Background()))), "[0 [<nil> <nil>]]")
	})
}

func TestViewsHoldOnlyTheirOwnGroup(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.add(0)
		r.add(2)
		r.add(3)
		r.Start()
		s, err := r.ViewAt(2, 5)
		r.must(err)
		at, err := s.Wait(context.Background())
		r.must(err)
		s.Close() // leaves the view to its caller
		spilled, err := r.SpilledView(context.Background(), 2)
		r.must(err)
		r.equal("open views", r.readers, 2)
		for _, v := range []*StateView{at, spilled} {
			r.equal("range, position, applied index", all(v.Lower, v.Upper, v.At, all(v.State.Get([]byte{0, 2, 'a'}))), all("[0 2] [0 3]", replica.InitialPosition(), "[[5] <nil>]"))
			v.Close()
		}
	})
}
