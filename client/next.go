package client

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/internal/protocol/wire"
)

// levelTimeout limits how long a handler waits to learn the cluster's feature level.
const levelTimeout = 10 * time.Second

// Then adds packets that the cluster publishes when the handler returns nil. These packets and the settlement take effect together
// or not at all, so the next step is published exactly once. An empty RepoID means the delivery's repository. Packets for another
// repository arrive there in the order of their settlements. A packet with TimerIn or TimerAt sets a timer.
// Every group whose filter matches gets the packets, including the handler's own group. To prevent that, give the packets a Kind
// and let the groups filter by kind.
//
// A settlement can publish at most 1,000 such packets, with a total size of 4 MiB. Their Depth is the delivery's Depth plus 1, and
// 0 for a timer. If the group sets [GroupSettings.MaxDepth] and that would exceed it, the delivery becomes a dead letter.
//
// If the client has a [Tracer], an empty Traceparent is set to [Delivery.ChildTraceparent].
//
// This method copies the packets. If it returns an error, it has added no packet, and the handler should return that error. If
// the cluster is too old for this client, the method returns an error that does not use up an attempt. A client's first call
// blocks while the client asks for the cluster's feature level. The method is not safe for concurrent use.
func (d *Delivery) Then(packets ...Packet) error {
	if d.isLate("Then") {
		return nil
	}
	next, size := slices.Clip(d.next), 0
	for _, p := range packets {
		encoded, err := d.encodeNext(&p)
		if err != nil {
			return fmt.Errorf("add next packet: %w", err)
		}
		next = append(next, encoded)
	}
	for _, encoded := range next {
		size += len(encoded)
	}
	if len(next) > wire.MaxNextPackets || size > wire.MaxNextBytes {
		return fmt.Errorf("add next packet: %w", invalidArgument("next", fmt.Sprintf(
			"%d packets of %d bytes, at most %d and %d: store large content elsewhere, and send a reference", len(next), size, wire.MaxNextPackets, wire.MaxNextBytes)))
	}
	if len(packets) > 0 {
		if err := d.requireLevel(); err != nil {
			return fmt.Errorf("add next packet: %w", err)
		}
	}
	d.next = next
	d.deepens = d.deepens || slices.ContainsFunc(packets, func(p Packet) bool { return !p.isTimer() })
	return nil
}

// CancelTimer cancels a timer of the delivery's repository when the handler returns nil. The handler's group never gets that timer's
// packet afterwards, even if the timer has already fired. It also removes a timer of that name that this handler call has set with
// [Delivery.Then]. A timer that does not exist is not an error. Errors and blocking are as for Then.
func (d *Delivery) CancelTimer(name string) error {
	if d.isLate("CancelTimer") {
		return nil
	}
	if err := wire.CheckTimerName("timer", name); err != nil {
		return fmt.Errorf("cancel timer: %w", invalidArgument("timer", fmt.Sprintf("%.80q is not the name of a timer", name)))
	}
	if len(d.cancelledTimers) == wire.MaxNextPackets {
		return fmt.Errorf("cancel timer: %w", invalidArgument("cancel_timers", "at most 1,000 for one packet: cancel the others with a next packet"))
	}
	if err := d.requireLevel(); err != nil {
		return fmt.Errorf("cancel timer: %w", err)
	}
	d.cancelledTimers = append(slices.Clip(d.cancelledTimers), name)
	d.next = slices.DeleteFunc(slices.Clone(d.next), func(encoded []byte) bool { // the cluster cancels first, and then sets
		var p wire.Packet
		return p.Parse(encoded) == nil && len(p.Repo) == 0 && string(wire.TimerOf(encoded).Name) == name
	})
	return nil
}

// requireLevel is Client.requireLevel for a handler. Its error uses up no attempt.
func (d *Delivery) requireLevel() error {
	if d.worker == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(d.worker.handlerCtx, levelTimeout)
	defer cancel()
	if err := d.worker.c.requireLevel(ctx); err != nil {
		return Uncharged(err)
	}
	return nil
}

func (d *Delivery) encodeNext(p *Packet) (_ []byte, err error) {
	if p.Unordered {
		return nil, invalidArgument("unordered", "is not allowed for a next packet: send to a repository of its own with ForgetIdle, or use Publish")
	}
	if p.RepoID == "" || p.RepoID == d.BaseRepoID() {
		p.RepoID = d.RepoID
	}
	if p.Traceparent == "" && d.worker != nil && d.worker.c.cfg.tracer != nil {
		p.Traceparent = d.ChildTraceparent()
	}
	if d.worker != nil {
		if p, err = d.worker.c.compressed(p); err != nil {
			return nil, err
		}
	}
	if err := p.check(); err != nil {
		return nil, err
	}
	var f wire.PacketFields
	p.copyTo(&f)
	if f.RepoID == d.RepoID {
		f.RepoID = ""
	}
	return wire.AppendPacket(nil, &f), nil
}
