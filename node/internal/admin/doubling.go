package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/partition"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// This file has the operator's calls for more partitions. They only record the request in meta. Package split carries it out.

// DoublePartitions starts a doubling, or continues one that was stopped.
func (a *Admin) DoublePartitions(ctx context.Context, q *waystationv1.DoublePartitionsRequest) (out *waystationv1.DoublePartitionsResponse, err error) {
	wanted := int(q.GetTarget())
	err = a.changeDoubling(ctx, func(v *meta.View, d *meta.Doubling) error {
		if out, err = a.planDoubling(ctx, v, wanted); err != nil || !out.GetStarted() {
			return err
		}
		wanted = int(out.GetTarget()) // a concurrent request may complete this doubling before the next attempt
		if !q.GetDryRun() {
			d.Target = uint16(wanted)
		}
		return nil
	})
	return out, err
}

// planDoubling decides whether a request starts a doubling, and makes the checks for it. It changes nothing.
func (a *Admin) planDoubling(ctx context.Context, v *meta.View, wanted int) (*waystationv1.DoublePartitionsResponse, error) {
	l := v.Cluster.Layout()
	count, target := l.Count(), l.Doubled().Count()
	running, isRunning := runningTarget(v)
	if isRunning {
		target = running
	}
	out := &waystationv1.DoublePartitionsResponse{Partitions: uint32(count), Target: uint32(target)}
	switch {
	case wanted != 0 && wanted <= count && (!isRunning || wanted < target):
		out.Target = out.GetPartitions()
		return out, nil
	case wanted != 0 && wanted != target:
		return nil, refuse.Invalid("target", fmt.Sprintf("the cluster has %d partitions, and this doubling leads to %d, not %d", count, target, wanted))
	case isRunning:
		return out, nil
	case target > partition.MaxCount:
		return nil, refuse.Invalid("", fmt.Sprintf("the cluster has %d partitions, and %d would exceed the limit of %d", count, target, partition.MaxCount))
	}
	needs, err := a.measureSplits(ctx, v, target)
	if err != nil {
		return nil, err
	}
	out.Started = true
	out.Disks, err = checkDisks(v, needs)
	return out, err
}

// runningTarget returns the number of partitions at the end of the running doubling. A doubling runs until its last parent is retired.
func runningTarget(v *meta.View) (target int, running bool) {
	if v.Cluster.WantsSplit() {
		return int(v.Cluster.Doubling.Target), true
	}
	l := v.Cluster.Layout()
	_, retiring := v.RetiringParent()
	return l.Count(), retiring && l.IsEven()
}

// StopDoubling stops the doubling after the current split. It also turns the automatic doubling off, which would otherwise start it again.
func (a *Admin) StopDoubling(ctx context.Context, _ *waystationv1.StopDoublingRequest) (out *waystationv1.StopDoublingResponse, err error) {
	err = a.changeDoubling(ctx, func(v *meta.View, d *meta.Doubling) error {
		out = &waystationv1.StopDoublingResponse{Stopped: v.Cluster.WantsSplit(), AutoTurnedOff: d.AutoMax != 0, Partitions: uint32(v.Cluster.Layout().Count())}
		d.AutoMax = 0
		if out.GetStopped() {
			d.Target = 0
		}
		return nil
	})
	return out, err
}

// SetAutoDoubling sets the limit for the automatic doubling. It does not check the disks, because the doubling may be far in the future.
func (a *Admin) SetAutoDoubling(ctx context.Context, q *waystationv1.SetAutoDoublingRequest) (*waystationv1.SetAutoDoublingResponse, error) {
	limit, out := int(q.GetMax()), &waystationv1.SetAutoDoublingResponse{}
	if limit > partition.MaxCount {
		return nil, refuse.Invalid("max", fmt.Sprintf("must be at most %d", partition.MaxCount))
	}
	return out, a.changeDoubling(ctx, func(v *meta.View, d *meta.Doubling) error {
		d.AutoMax = uint16(limit)
		if limit == 0 {
			return nil
		}
		l := v.Cluster.Layout()
		if next := l.Doubled().Count(); next > limit {
			out.Warning = fmt.Sprintf("the limit allows no further doubling: the cluster has %d partitions, and the next doubling leads to %d", l.Count(), next)
		}
		for l.Doubled().Count() <= limit {
			l = l.Doubled()
		}
		_, err := a.measureSplits(ctx, v, l.Count())
		return err
	})
}

// changeDoubling calls the callback to edit the operator's request, and stores the result. It starts over if another call or the
// automatic doubling has changed the request meanwhile.
func (a *Admin) changeDoubling(ctx context.Context, edit func(*meta.View, *meta.Doubling) error) error {
	for {
		v, err := a.views.current(ctx)
		if err != nil {
			return err
		}
		if !v.Created() {
			return refusalCatchingUp
		}
		next := v.Cluster.Doubling
		if err := edit(v, &next); err != nil || next == v.Cluster.Doubling {
			return err
		}
		if err = a.Calls.SetDoubling(ctx, v.Cluster.Doubling, next); err == nil {
			return nil
		} else if !errors.Is(err, meta.ErrStale) {
			return refuse.OrUnavailable(err)
		}
	}
}
