package view

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// LaneEvent notifies the leader that a lane is ready, or will be at ReadyMs.
type LaneEvent struct {
	Group    record.GroupID
	Priority record.Priority
	Matched  bool // one of its packets matched the group's variant; ReadyLanes does not set this
	Promoted bool
	Skipped  bool // set by a reader of the index that wants to pass the lane over
	Changed  bool // the event only says that a ready lane may now begin with another packet, or with none; it has Group and Repo
	Repo     string
	Tenant   string // the tenant that its packets' metadata names, or ""
	ReadyMs  int64  // 0: at once
	IndexMs  int64  // its time in the ready index
}

// ReadyLanes appends one page of a group's ready lanes to dst, ordered by priority and then by ready
// time. after is the cursor from the previous page, or nil; next is nil after the last page. Lanes
// that become ready after now are omitted, and nextReady is the earliest such log time.
func (m *View) ReadyLanes(gid record.GroupID, after []byte, now int64, limit int, dst []LaneEvent) (lanes []LaneEvent, next []byte, nextReady int64, err error) {
	return m.ReadyLanesFrom(gid, [record.Priorities]int64{}, after, now, limit, dst)
}

// ReadyLanesFrom is like ReadyLanes, but skips the lanes of each priority whose index time is before fromMs.
func (m *View) ReadyLanesFrom(
	gid record.GroupID, fromMs [record.Priorities]int64, after []byte, now int64, limit int, dst []LaneEvent,
) (lanes []LaneEvent, next []byte, nextReady int64, err error) {
	prefix := m.state.Keys.GroupPrefix(record.TableReady, gid)
	g := m.state.Group(gid)
	if g == nil {
		g = &state.Group{}
	}
	priority := record.Priority(0)
	if len(after) > 0 {
		priority = record.Priority(after[0])
	}
	lanes = dst
	for ; priority < record.Priorities; priority++ {
		lower := record.AppendU64(append(bytes.Clone(prefix), byte(priority)), uint64(max(g.ReadyFloors[priority], fromMs[priority])))
		upper := append(bytes.Clone(prefix), byte(priority)+1)
		first := fromMs[priority] <= g.ReadyFloors[priority] // the scan starts at the priority's beginning
		if cursor := append(append(bytes.Clone(prefix), after...), 0); len(after) > 1 && bytes.Compare(cursor, lower) > 0 {
			lower, first = cursor, false
		}
		full, least := false, int64(math.MaxInt64)
		err := state.ScanChecked(m.state.Reader.Scan, lower, upper, func(k, v []byte) (bool, error) {
			id := k[len(prefix):]
			name, ok := record.ReadyKeyRepo(id)
			if !ok {
				return false, state.Corrupt(k, "ready index")
			}
			at := int64(binary.BigEndian.Uint64(id[1:]))
			least = min(least, at)
			if at > now {
				if nextReady == 0 || at < nextReady {
					nextReady = at
				}
				return false, nil // the priority's other lanes are later still
			}
			if full = len(lanes)-len(dst) == limit; full {
				return false, nil
			}
			if takeoverMs, tenant := record.SplitReadyValue(v); takeoverMs == 0 || takeoverMs > now { // otherwise it is listed at a higher priority
				e := LaneEvent{Group: gid, Repo: string(name), Priority: priority, IndexMs: at, Tenant: string(tenant)}
				e.Promoted = g.Promoted.Index(e.Repo) >= 0
				lanes = append(lanes, e)
			}
			next = append(next[:0], id...)
			return true, nil
		})
		if first && err == nil {
			g.ReadyFloors[priority] = least
		}
		if err != nil || full {
			return lanes, next, nextReady, err
		}
	}
	return lanes, nil, nextReady, nil
}

// readyCursorAt returns the cursor for ReadyLanes at which a priority's lanes start.
func readyCursorAt(priority record.Priority) []byte { return []byte{byte(priority)} }

// PromotedLanes returns an event for each of the group's promoted lanes in the ready index, oldest promotion first.
func (m *View) PromotedLanes(id record.GroupID) (lanes []LaneEvent, err error) {
	g := m.state.Group(id)
	if g == nil {
		return nil, nil
	}
	defer m.state.Repos.Trim()
	for _, x := range g.Promoted {
		_, l, err := m.state.LoadRepoLane(g, []byte(x.Repo))
		if err != nil {
			return nil, err
		}
		for k, at := range l.ReadyIndexMs {
			if at != 0 {
				lanes = append(lanes, LaneEvent{Group: id, Repo: x.Repo, Priority: record.Priority(k), Promoted: true, ReadyMs: at, IndexMs: at})
			}
		}
	}
	return lanes, nil
}

// Backfilling reports whether the group's ready index is still incomplete.
func (m *View) Backfilling(id record.GroupID) bool {
	g := m.state.Group(id)
	return g != nil && g.Backfill != nil
}
