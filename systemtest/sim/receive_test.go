package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/storage"
)

// An anonymous worker pulls as an SQS client does: at any node, and under a new session each time. It never asks for its open
// leases. This file stands in for the pulls of node/internal/route, and for take_back.go there and in actors/delivery.

// receive is one pull of an anonymous worker, as its entry node knows it.
type receive struct {
	entry    *process
	worker   *worker
	stream   *clientStream
	session  string
	deadline time.Duration
	asked    int          // grants that were queued
	decided  int          // those of them whose outcome has arrived
	arrived  []*heldLease // the answer so far
	inDoubt  bool         // a packet may have been leased and not handed out
	answered bool

	handedOut map[leaseID]repository.Seq            // the last packet of each lease in the answer
	calling   map[storage.RaftGroupID]time.Duration // when the latest call to take leases back times out
	finished  map[storage.RaftGroupID]bool          // the partitions in which all other packets have returned
}

// receiveWait is the longest wait of a pull, and the timeout of a call to take leases back.
const receiveWait = time.Second

// startReceive is called when an anonymous worker's pull arrives at a node.
func (l *process) startReceive(x *worker, s *clientStream) *receive {
	w := l.w
	w.receives++
	r := &receive{entry: l, worker: x, stream: s, session: fmt.Sprintf("anonymous %d", w.receives), deadline: w.now + receiveWait}
	if !w.healing && w.steps%3 == 0 { // the wait ends before the grant does
		r.deadline = w.now
	}
	l.receives = append(l.receives, r)
	return r
}

// asker returns the receive's side of a pull at one leader.
func (r *receive) asker() asker {
	return asker{session: r.session, receive: r, give: func(h *heldLease) bool {
		if r.answered || r.entry.w.nodes[r.entry.id].proc != r.entry {
			r.inDoubt = true
		} else {
			r.arrived = append(r.arrived, h)
		}
		return true // the leader cannot know
	}}
}

// onDecided counts a grant's outcome, and answers after the last one. r may be nil.
func (r *receive) onDecided(known bool) {
	if r == nil {
		return
	}
	r.decided, r.inDoubt = r.decided+1, r.inDoubt || !known
	if r.decided == r.asked && !r.answered && r.entry.w.nodes[r.entry.id].proc == r.entry {
		r.answer()
	}
}

// answer ends the pull. One answer in four has no room for all packets, even without a fault.
func (r *receive) answer() {
	w, dice := r.entry.w, newRand(r.entry.w.hash)
	r.answered, r.inDoubt, r.handedOut = true, r.inDoubt || r.decided < r.asked, map[leaseID]repository.Seq{}
	room := oneOf(dice, allPackets, allPackets, allPackets, 1+dice.IntN(2))
	for _, h := range r.arrived {
		n := min(room, len(h.items))
		if r.stream.broken {
			n = 0
		}
		w.count(answerCut, n > 0 && n < len(h.items))
		if r.inDoubt = r.inDoubt || n < len(h.items); n > 0 {
			h.items, room = h.items[:n], room-n
			r.handedOut[leaseID{laneKey{h.group, h.repo}, h.token}] = h.items[n-1]
			r.worker.handOut(r.stream, h)
		}
	}
}

// tickReceives ends the pulls whose wait is over, and continues the take-backs.
func (l *process) tickReceives() {
	l.receives = slices.DeleteFunc(l.receives, func(r *receive) bool {
		if !r.answered && (r.deadline <= l.w.now || r.asked == 0) {
			r.answer()
		}
		return r.answered && (!r.inDoubt || r.takeBack())
	})
}

// takeBack calls the leader of each partition that has not finished, and reports whether there is none. A call takes no time to arrive.
func (r *receive) takeBack() (finished bool) {
	w := r.entry.w
	if r.finished == nil {
		r.calling, r.finished = map[storage.RaftGroupID]time.Duration{}, map[storage.RaftGroupID]bool{}
	}
	finished = true
	for _, heir := range r.entry.layout().Heirs(partitionOf(r.worker.group)) {
		id := meta.RaftGroupOf(heir)
		finished = finished && r.finished[id]
		if d := r.entry.leaderFor(id); d != nil && !r.finished[id] && r.calling[id] <= w.now {
			r.calling[id] = w.now + receiveWait
			d.confirm(func() { r.calling[id], r.finished[id] = 0, r.finished[id] || d.takeBack(r) })
		}
	}
	return finished
}

// takeBack releases the packets that were leased to a pull and not handed out. It reports whether the log already shows that.
func (d *partitionLeader) takeBack(r *receive) (finished bool) {
	finished = d.asking[r] == 0
	d.eachLease(func(l *openLease) {
		if l.session != r.session {
			return
		}
		last := r.handedOut[leaseID{l.key, l.token}]
		_, done := l.batch.TakeBack(last, true)
		d.advance(l)
		finished = finished && done
		d.g.w.count(takenBack, !done)
		d.g.w.count(takenBackInherited, !done && l.inherited)
	})
	return finished
}
