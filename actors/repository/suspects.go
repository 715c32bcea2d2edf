package repository

import (
	"cmp"
	"maps"
	"slices"
)

// No index lists the failing lanes. After its back-off, a failing lane looks like any other lane in the ready
// index. So Apply remembers a few suspects for each group: lanes that have just failed, or that have packets
// behind a long delay. Suspects are only hints, and are kept only in memory.

const (
	maxSuspects = 32
	// LongDelayMs is the minimum remaining delay or back-off at which a lane may count as stuck.
	LongDelayMs = minute
	// Each failure keeps a suspect for another suspectWeightMs, so that single failures do not displace a lane that
	// keeps failing. A lane that waits for an operator is weighted as if it had lastingSuspect failures.
	suspectWeightMs = 10 * second
	lastingSuspect  = 60
)

type suspect struct {
	repo    string
	untilMs int64 // when the list is full, the suspect with the lowest untilMs is replaced
}

func (m *View) noteSuspect(id GroupID, repo string, failures int) {
	list, known := m.suspects[id]
	if m.suspects == nil {
		m.suspects = map[GroupID][]suspect{}
	} else if !known {
		maps.DeleteFunc(m.suspects, func(id GroupID, _ []suspect) bool { _, exists := m.searchGroup(id); return !exists })
	}
	x := suspect{repo, m.logTimeMs + int64(failures)*suspectWeightMs}
	at := slices.IndexFunc(list, func(s suspect) bool { return s.repo == repo })
	if at < 0 && len(list) == maxSuspects {
		at = slices.Index(list, slices.MinFunc(list, func(a, b suspect) int { return cmp.Compare(a.untilMs, b.untilMs) }))
	}
	if at < 0 {
		m.suspects[id] = append(list, x)
	} else {
		list[at] = x
	}
}

// Suspects returns the repositories in which a group recently had a failure or a long delay. Those most likely to be stuck are listed first.
func (m *View) Suspects(id GroupID) (repos []string) {
	for _, s := range slices.SortedFunc(slices.Values(m.suspects[id]), func(a, b suspect) int { return cmp.Compare(b.untilMs, a.untilMs) }) {
		repos = append(repos, s.repo)
	}
	return repos
}

// ClearSuspect removes a lane from the suspects once it is known to make progress.
func (m *View) ClearSuspect(id GroupID, repo string) {
	if list, ok := m.suspects[id]; ok {
		m.suspects[id] = slices.DeleteFunc(list, func(s suspect) bool { return s.repo == repo })
	}
}
