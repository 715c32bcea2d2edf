package view

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/storage"
)

// GroupsToWatch returns the groups of all namespaces that have unsettled packets or dead letters.
func (m *View) GroupsToWatch() []GroupTotal {
	list := slices.DeleteFunc(m.GroupTotals(Scope{All: true}), func(t GroupTotal) bool { return t.Unsettled == 0 && !t.Counting })
	listed := make(map[record.GroupID]bool, len(list))
	for _, t := range list {
		listed[t.ID] = true
	}
	for _, id := range slices.Sorted(maps.Keys(m.state.DeadByGroup)) { // GroupTotals omits a namespace that has only dead letters
		if _, exists := m.state.SearchGroup(id); exists && !listed[id] {
			list = append(list, GroupTotal{ID: id, Name: m.state.DeadByGroup[id].Group, Dead: m.state.DeadByGroup[id].Count})
		}
	}
	return list
}

// LanesToWatch returns repositories in which a group may be stuck, at a cost that does not depend on their total number. The result joins
// three lists: repositories with a long delay, those with dead letters, and the next ready ones. The first two lists have at most `limit`
// names each. The third has at most `front` names per priority. A name may occur twice. The second result is true if stuck repositories may
// be missing, because a list was full.
func (m *View) LanesToWatch(id record.GroupID, now int64, limit, front int) (names []string, capped bool, err error) {
	g := m.state.Group(id)
	if g == nil {
		return nil, false, nil
	}
	dead, capped, err := m.reposWithDead(g, limit)
	if err != nil || m.unsettledTotal(g) == 0 && g.IsCountFinal() {
		return dead, capped, err
	}
	delayed, err := m.reposReadyFrom(g, now+state.LongDelayMs, limit)
	for priority := record.Priority(0); priority < record.Priorities && err == nil; priority++ {
		if g.IsCountFinal() && g.WaitingCount(priority) == 0 {
			continue
		}
		var ready []LaneEvent
		ready, _, _, err = m.ReadyLanes(id, readyCursorAt(priority), now+state.LongDelayMs, front, nil)
		for _, l := range ready {
			names = append(names, l.Repo)
		}
	}
	return slices.Concat(names, dead, delayed), len(m.state.Suspects[id]) == state.MaxSuspects || capped || len(delayed) == limit, err
}

// searchedPerBlocked is how many repositories with dead letters are read to find one blocked lane.
const searchedPerBlocked = 32

// reposWithDead returns the first repositories whose dead letters may have blocked or parked their lane, and whether there may be more.
func (m *View) reposWithDead(g *state.Group, limit int) (names []string, capped bool, err error) {
	if g.Dead == 0 || g.Cfg.OrderPolicy == record.OrderSkip {
		return nil, false, nil
	}
	if g.Cfg.OrderPolicy != record.OrderBlockUnlessRejected {
		names, err = m.firstReposWithDead(g, limit)
		return names, len(names) == limit, err
	}
	defer m.state.Repos.Trim()
	all, err := m.firstReposWithDead(g, limit*searchedPerBlocked) // the rejected packets must not hide the blockers
	for i := 0; i < len(all) && len(names) < limit && err == nil; i++ {
		var l *state.Lane
		if _, l, err = m.state.LoadRepoLane(g, []byte(all[i])); err == nil && l.BlockedSeq != 0 {
			names = append(names, all[i])
		}
	}
	return names, len(names) == limit || len(all) == limit*searchedPerBlocked, err
}

func (m *View) firstReposWithDead(g *state.Group, limit int) (names []string, err error) {
	prefix := bytes.Clone(m.state.Keys.GroupPrefix(record.TableDead, g.Cfg.ID))
	for lower := prefix; lower != nil && len(names) < limit && err == nil; {
		from := lower
		lower = nil
		err = m.state.ScanDead(m.state.Reader.Scan, g.Cfg.ID, from, storage.PrefixEnd(prefix), func(k, _ []byte) (bool, error) {
			name, _, ok := record.SplitSeq(k[len(prefix):])
			if !ok {
				return false, state.Corrupt(k, "dead letter")
			}
			names, lower = append(names, string(name)), storage.PrefixEnd(record.AppendRepo(bytes.Clone(prefix), name))
			return false, nil
		})
	}
	return names, err
}

// reposReadyFrom returns the first repositories that become ready at or after a log time.
func (m *View) reposReadyFrom(g *state.Group, fromMs int64, limit int) (names []string, err error) {
	prefix := bytes.Clone(m.state.Keys.GroupPrefix(record.TableReady, g.Cfg.ID))
	for priority := record.Priority(0); priority < record.Priorities && len(names) < limit && err == nil; priority++ {
		if g.IsCountFinal() && g.WaitingCount(priority) == 0 {
			continue
		}
		ofPriority := append(bytes.Clone(prefix), byte(priority))
		upper := storage.PrefixEnd(ofPriority)
		err = state.ScanChecked(m.state.Reader.Scan, record.AppendU64(ofPriority, uint64(fromMs)), upper, func(k, _ []byte) (bool, error) {
			name, ok := record.ReadyKeyRepo(k[len(prefix):])
			if !ok {
				return false, state.Corrupt(k, "ready index")
			}
			names = append(names, string(name))
			return len(names) < limit, nil
		})
	}
	return names, err
}

// WatchedLane holds the data for deciding whether a lane is stuck, now or at a later time. All times are log time.
type WatchedLane struct {
	Repo string // stored name
	LaneDetail
	// DueMs is the time at which the lane's oldest unsettled packet was accepted or becomes due. It is 0 for an empty lane.
	DueMs int64
	// Failures is the number of recorded failures of the lane's next packet. FailedMs is the time of the first failure.
	Failures int
	FailedMs int64
	// BehindDueMs is the due time of the packet that follows the lane's delayed head, or 0 if there is no such packet.
	BehindDueMs int64
	// LivesFromMs and ExpiresMs enclose the time to live of the lane's next packet. ExpiresMs is 0 if it has none.
	LivesFromMs, ExpiresMs int64
	// RestartedMs is the time at which a decision about a blocker restarted the retention of the lane's next packet, or 0.
	RestartedMs int64
}

// watchedRecords bounds the packets and dead letters that WatchLane reads.
const watchedRecords = 64

// WatchLane describes a group's lane at a log time. Its Count may be incomplete.
func (m *View) WatchLane(id record.GroupID, repo string, now int64) (x WatchedLane, err error) {
	x.Repo = repo
	g := m.state.Group(id)
	if x.LaneDetail, err = m.LaneDetail(id, []byte(repo), now); err != nil || g == nil {
		return x, err
	}
	err = m.watchPriorities(g, repo, &x)
	// Count reads the waiting packets first, and then the dead letters. Two steps reach the dead letters of a parked lane, because few of its packets wait.
	for step := 0; step < 2 && err == nil && (x.Failures > 0 || x.BehindDueMs != 0 || x.DeadLetter.Seq != 0); step++ {
		err = m.Count(&x.Count, watchedRecords)
	}
	return x, err
}

func (m *View) watchPriorities(g *state.Group, repo string, x *WatchedLane) error {
	defer m.state.Repos.Trim()
	r, l, err := m.state.LoadRepoLane(g, []byte(repo))
	for priority := record.Priority(0); priority < record.Priorities && err == nil; priority++ {
		if state.HasWaiting(r, l, priority) {
			err = m.watchPriority(g, r, l, priority, x)
		}
	}
	return err
}

func (m *View) watchPriority(g *state.Group, r *state.Repo, l *state.Lane, priority record.Priority, x *WatchedLane) error {
	head, err := m.state.NextWaiting(g, r, l, priority, l.Cursors[priority])
	if err != nil || head.Info.Seq == 0 {
		return err
	}
	earlier := func(at int64, p *record.Packet) int64 {
		if due := max(p.AcceptedMs, p.Info.DeliverAtMs); at == 0 || due < at {
			return due
		}
		return at
	}
	if x.DueMs = earlier(x.DueMs, &head); head.Info.Seq != x.Next.Seq {
		return nil
	}
	x.RestartedMs = l.UnblockedMs
	if atMs, ok := l.RedrivenInPlaceAt(priority, head.Info.Seq); ok {
		x.RestartedMs = atMs
	}
	x.LivesFromMs, x.ExpiresMs = g.TTLStartMs(head.AcceptedMs, &head.Info), g.ExpiryMs(head.AcceptedMs, &head.Info, head.RedriveOf != 0 || l.IsRedrivenInPlace(priority, head.Info.Seq))
	if h := l.Heads[priority].ForPacket(head.Info.Seq); len(h.Failures) > 0 {
		x.Failures, x.FailedMs = len(h.Failures), h.Failures[0].AtMs
	}
	if head.Info.DeliverAtMs <= m.state.LogTimeMs {
		return nil
	}
	behind, err := m.state.ListWaiting(g, r, l, priority, head.Info.Seq, r.LastSeq, watchedRecords)
	for i := range behind {
		x.BehindDueMs = earlier(x.BehindDueMs, &behind[i])
	}
	return err
}

// DueMs returns a lane's WatchedLane.DueMs. It is cheaper than WatchLane.
func (m *View) DueMs(id record.GroupID, repo string) (int64, error) {
	g := m.state.Group(id)
	if g == nil || !g.TakesRepo(repo) {
		return 0, nil
	}
	var x WatchedLane
	err := m.watchPriorities(g, repo, &x)
	return x.DueMs, err
}

// Suspects returns the repositories in which a group recently had a failure or a long delay. Those most likely to be stuck are listed first.
func (m *View) Suspects(id record.GroupID) (repos []string) {
	for _, s := range slices.SortedFunc(slices.Values(m.state.Suspects[id]), func(a, b state.Suspect) int { return cmp.Compare(b.UntilMs, a.UntilMs) }) {
		repos = append(repos, s.Repo)
	}
	return repos
}

// ClearSuspect removes a lane from the suspects once it is known to make progress.
func (m *View) ClearSuspect(id record.GroupID, repo string) {
	if list, ok := m.state.Suspects[id]; ok {
		m.state.Suspects[id] = slices.DeleteFunc(list, func(s state.Suspect) bool { return s.Repo == repo })
	}
}
