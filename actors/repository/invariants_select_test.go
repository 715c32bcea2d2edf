package repository

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
)

// selectionRecord notes a record of the tables for taken and kept packets.
func (c *stateRecount) selectionRecord(table byte, k, v []byte) {
	if table == record.TableKeptAge {
		oldest, ok := c.m.state.OldestKeptMs[namespace.ID(binary.BigEndian.Uint32(k))]
		if at := int64(binary.BigEndian.Uint64(k[4:])); !ok || at < oldest {
			c.t.Fatalf("a range is kept since %d, and the Machine looks from %d on", at, oldest)
		}
		c.note(table, indexTarget{rest: string(k[12:])})
		return
	}
	name, rest, _ := record.SplitRepo(k)
	if table == record.TableKept {
		c.note(table, indexTarget{rest: string(k)})
		return
	}
	id, priority, seq := GroupID(binary.BigEndian.Uint32(rest)), Priority(rest[4]), Seq(binary.BigEndian.Uint64(rest[5:]))
	if c.m.state.Group(id) == nil {
		if c.m.state.DeletedGroup(id) == nil && !c.isDropped(string(name)) {
			c.t.Fatalf("%q/%d is taken by the removed group %d", name, seq, id)
		}
		return
	}
	stored, _, err := c.m.state.FindPublished(testkit.Must(c.m.state.LoadRepo(name)), seq)
	if c.must(err); !bytes.Equal(v, record.AppendTaken(nil, &stored)) {
		c.t.Fatalf("%q/%d is taken as %x, and stored as %+v", name, seq, v, stored)
	}
	c.note(table, takenTarget(id, string(name), seq))
	c.note(table|0x80, indexTarget{at: uint64(priority), g: id, name: string(name)})
}

func takenTarget(id GroupID, repo string, seq Seq) indexTarget {
	return indexTarget{at: uint64(seq), g: id, name: repo}
}

// waitsIn reports whether a stored packet waits in a lane.
func (c *stateRecount) waitsIn(g *state.Group, repo string, l *state.Lane, priority Priority, seq Seq) bool {
	if seq <= l.Cursors[priority] || c.isInGap(g, repo, priority, seq) {
		return false
	}
	return !g.ByKind() || c.keys[record.TableTaken][takenTarget(g.Cfg.ID, repo, seq)] > 0
}

// checkTaken checks the packet counts of a lane that filters by kind. It also checks that the repository lists the group in Takers if and
// only if the lane has such packets waiting, or skips some sequences.
func (c *stateRecount) checkTaken(g *state.Group, r *state.Repo, l *state.Lane) {
	for priority, n := range l.Taken {
		if want := c.keys[record.TableTaken|0x80][indexTarget{at: uint64(priority), g: g.Cfg.ID, name: r.ID}]; int(n) != want {
			c.t.Fatalf("lane %d %q counts %d taken packets, and has %d", g.Cfg.ID, r.ID, n, want)
		}
	}
	if listed := r.HasTakers() && slices.Contains(r.Takers.Groups, g.Cfg.ID); listed != (l.ByKind && state.HasAnyWaiting(r, l) || l.Gaps != [Priorities]uint32{}) {
		c.t.Fatalf("lane %d %q is %+v, and the takers are %+v", g.Cfg.ID, r.ID, *l, r.Takers)
	}
}

// checkKept checks that the index by time will delete every record of a kept range.
func (c *stateRecount) checkKept() {
	queue := slices.Clone(c.m.state.KeptQueue)
	if c.m.rebuildKeptQueue(); !slices.Equal(queue, c.m.state.KeptQueue) {
		c.t.Fatalf("kept packets are queued as %v, want %v", queue, c.m.state.KeptQueue)
	}
	for k := range c.keys[record.TableKept] {
		if c.keys[record.TableKeptAge][k] == 0 {
			c.t.Fatalf("the kept range %x is not in the index", k.rest)
		}
	}
}
