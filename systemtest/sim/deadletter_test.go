package sim

import (
	"bytes"
	"math/rand/v2"

	"github.com/waystation/waystation/actors/repository"
)

// deadLetterCommand is an operator's command to redrive or discard dead letters.
type deadLetterCommand struct {
	action repository.DeadAction
	filter repository.DeadFilter
	limit  int // dead letters to examine, if the filter names no sequence
}

// queueDeadLetterCommand queues a redrive or discard of a dead letter chosen by the seed n. With
// held, it chooses a dead letter that blocks its lane.
func (d *partitionLeader) queueDeadLetterCommand(n uint64, held bool) bool {
	w, r := d.g.w, newRand(n)
	if w.settings.Unruly != 0 && !held && r.IntN(2) == 0 {
		return d.queueFilterCommand(n, r)
	}
	id := repository.GroupID(1 + r.IntN(int(w.newestGroup)))
	o := &deadLetterCommand{action: repository.DeadRedrive, filter: repository.DeadFilter{Group: id, Tag: n}}
	if r.IntN(3) == 0 {
		o.action = repository.DeadDiscard
	}
	if held {
		if !d.findBlockedLane(&o.filter) {
			return false
		}
	} else {
		list, _, err := d.g.part.machine.DeadLetters(id, nil, nil, 50)
		w.must(err)
		if len(list) == 0 {
			return false
		}
		x := list[r.IntN(len(list))]
		o.filter.Repo, o.filter.Seq = []byte(x.Repo), x.Seq
	}
	w.trace("%d: order %d about %s %d of group %d", d.g.proc.id, o.action, o.filter.Repo, o.filter.Seq, o.filter.Group)
	queue := &d.commands
	if w.catalog != nil { // a walk in the same entry could end the block before or after the command
		queue = &d.filterCommands
	}
	*queue = append(*queue, d.wrapDeadLetterCommand(o, 1, func(*repository.DeadOutcome) {}))
	return true
}

func (d *partitionLeader) wrapDeadLetterCommand(o *deadLetterCommand, limit int, done func(out *repository.DeadOutcome)) leaderCommand {
	return leaderCommand{
		dead: o,
		add:  func(b *repository.EntryBuilder) { b.AddDeadLetters(o.action, &o.filter, uint32(limit)) },
		done: func(res *repository.Results, _ bool) {
			if res == nil {
				return
			}
			for i := range res.Dead {
				if x := &res.Dead[i]; x.Tag == o.filter.Tag {
					d.g.w.progress += x.Count
					done(x)
				}
			}
		},
	}
}

// findBlockedLane looks for a lane that is blocked by a dead letter, and sets f to that letter.
func (d *partitionLeader) findBlockedLane(f *repository.DeadFilter) bool {
	for id := repository.GroupID(1); id <= d.g.w.newestGroup; id++ {
		for _, repo := range d.g.w.repos(int(d.g.id)) {
			info, err := d.g.part.machine.Lane(id, []byte(repo))
			if err == nil && info.Blocked != 0 {
				f.Group, f.Repo, f.Seq = id, []byte(repo), info.Blocked
				return true
			}
		}
	}
	return false
}

// queueFilterCommand redrives or discards the dead letters that match a random filter. It works
// page by page, as the operator's command does.
func (d *partitionLeader) queueFilterCommand(n uint64, r *rand.Rand) bool {
	w, names := d.g.w, d.g.w.repos(int(d.g.id))
	o := &deadLetterCommand{
		action: repository.DeadAction(1 + r.IntN(2)), limit: 1 + r.IntN(4),
		filter: repository.DeadFilter{Group: repository.GroupID(1 + r.IntN(int(w.newestGroup))), Tag: n},
	}
	if r.IntN(2) == 0 && len(names) > 0 {
		o.filter.Repo = []byte(names[r.IntN(len(names))])
	}
	if r.IntN(3) == 0 {
		o.filter.Reason = repository.Reason(1 + r.IntN(6))
	}
	now := d.g.part.machine.LogTime()
	if r.IntN(4) == 0 {
		o.filter.SinceMs = now - r.Int64N(5000)
	}
	if r.IntN(4) == 0 {
		o.filter.UntilMs = now - r.Int64N(5000)
	}
	d.queueFilterPage(o)
	return true
}

func (d *partitionLeader) queueFilterPage(o *deadLetterCommand) {
	d.filterCommands = append(d.filterCommands, d.wrapDeadLetterCommand(o, o.limit, func(out *repository.DeadOutcome) {
		if out.Next != nil && d.g.leader == d {
			next := *o
			next.filter.After = bytes.Clone(out.Next)
			d.queueFilterPage(&next)
		}
	}))
}
