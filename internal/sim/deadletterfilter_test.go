package sim

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// queueFilterCommand redrives or discards the dead letters that match a random filter. It works
// page by page, as the operator's command does.
func (d *partitionLeader) queueFilterCommand(n uint64, r *rand.Rand) bool {
	w, names := d.g.w, d.g.w.repos(int(d.g.id))
	o := &deadLetterCommand{
		action: repository.DeadAction(1 + r.IntN(2)), limit: 1 + r.IntN(4),
		filter: repository.DeadFilter{Group: repository.GroupID(1 + r.IntN(int(w.newestGroup))), Tag: n},
	}
	if r.IntN(2) == 0 {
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

// checkFilterCommand checks which dead letters a command found. The command must examine the next
// ones after its cursor, ordered by repository and sequence, and act on those that match its
// filter.
func (t *groupModel) checkFilterCommand(w *world, x *deadLetterCommand, out *repository.DeadOutcome) {
	f := &x.filter
	type letter struct {
		repo string
		seq  repository.Seq
		key  []byte
		deadLetterModel
	}
	var all []letter
	for key, l := range t.lanes {
		if key.group != f.Group || len(f.Repo) > 0 && key.repo != string(f.Repo) {
			continue
		}
		for seq, dead := range l.dead {
			at := binary.BigEndian.AppendUint64(append([]byte(key.repo), 0, 1), uint64(seq))
			if bytes.Compare(at, f.After) > 0 {
				all = append(all, letter{key.repo, seq, at, dead})
			}
		}
	}
	slices.SortFunc(all, func(a, b letter) int { return bytes.Compare(a.key, b.key) })
	var next []byte
	if len(all) >= x.limit {
		all = all[:x.limit]
		next = all[len(all)-1].key
	}
	found := 0
	for _, a := range all {
		named := (f.Reason == 0 || a.reason == f.Reason) && a.atMs >= f.SinceMs && (f.UntilMs == 0 || a.atMs <= f.UntilMs)
		if named {
			found++
			t.removeDeadLetter(w, x.action, f.Group, a.repo, a.seq)
		}
	}
	if out.Code != repository.OK || out.Looked != len(all) || out.Count != found || !bytes.Equal(out.Next, next) {
		w.violate("order %+v: %+v, want %d of %d up to %q", *x, *out, found, len(all), next)
	}
}
