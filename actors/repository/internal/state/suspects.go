package state

import (
	"cmp"
	"maps"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
)

// No index lists the failing lanes. After its back-off, a failing lane looks like any other lane in the ready
// index. So Apply remembers a few suspects for each group: lanes that have just failed, or that have packets
// behind a long delay. Suspects are only hints, and are kept only in memory.

const (
	MaxSuspects = 32
	// LongDelayMs is the minimum remaining delay or back-off at which a lane may count as stuck.
	LongDelayMs = record.Minute
	// Each failure adds the time suspectWeightMs to a lane's stay on the list of suspects. So a lane with a single failure does not
	// displace a lane that fails repeatedly. A lane that waits for an operator counts as having LastingSuspect failures.
	suspectWeightMs = 10 * record.Second
	LastingSuspect  = 60
)

type Suspect struct {
	Repo    string
	UntilMs int64 // when the list is full, the suspect with the lowest UntilMs is replaced
}

func (st *Partition) NoteSuspect(id record.GroupID, repo string, failures int) {
	list, known := st.Suspects[id]
	if st.Suspects == nil {
		st.Suspects = map[record.GroupID][]Suspect{}
	} else if !known {
		maps.DeleteFunc(st.Suspects, func(id record.GroupID, _ []Suspect) bool { _, exists := st.SearchGroup(id); return !exists })
	}
	x := Suspect{repo, st.LogTimeMs + int64(failures)*suspectWeightMs}
	at := slices.IndexFunc(list, func(s Suspect) bool { return s.Repo == repo })
	if at < 0 && len(list) == MaxSuspects {
		at = slices.Index(list, slices.MinFunc(list, func(a, b Suspect) int { return cmp.Compare(a.UntilMs, b.UntilMs) }))
	}
	if at < 0 {
		st.Suspects[id] = append(list, x)
	} else {
		list[at] = x
	}
}
