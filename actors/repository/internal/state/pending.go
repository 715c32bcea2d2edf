package state

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// LoadSendTotals returns the totals of the sends that wait at a repository. It reads nothing in a namespace without sends.
func (st *Partition) LoadSendTotals(repo string) (x record.SendTotals, err error) {
	if ns := st.FindNamespace(namespace.Of(repo)); ns != nil && ns.Usage.Sends > 0 {
		_, err = st.GetRecord(st.Keys.SendQueue(repo, nil), x.Decode)
	}
	return x, err
}

// SendsAreFull reports whether a repository's waiting sends have reached the limits of a backlog.
func (st *Partition) SendsAreFull(repo string) (bool, error) {
	x, err := st.LoadSendTotals(repo)
	if x.Packets == 0 {
		return false, err
	}
	limits := &st.FindNamespace(namespace.Of(repo)).Limits
	return x.Packets >= limits.BacklogPackets || x.Bytes >= limits.BacklogBytes, nil
}

// LoadTimerTotals returns the totals of a repository's pending timers. It reads nothing in a namespace without timers.
func (st *Partition) LoadTimerTotals(repo string) (x record.SendTotals, err error) {
	if ns := st.FindNamespace(namespace.Of(repo)); ns != nil && ns.Usage.Timers.Packets > 0 {
		_, err = st.GetRecord(st.Keys.TimerTotals(repo), x.Decode)
	}
	return x, err
}

// TimersAreFull reports whether a repository's timers have reached the limits of a backlog. Workers have twice that room.
func (st *Partition) TimersAreFull(ns *Namespace, repo string, forWorkers bool) (bool, error) {
	isFull := func(x record.SendTotals) bool {
		if forWorkers {
			return ns.IsBacklogFullForWorkers(x.Packets, x.Bytes)
		}
		return x.Packets >= ns.Limits.BacklogPackets || x.Bytes >= ns.Limits.BacklogBytes
	}
	if !isFull(ns.Usage.Timers) {
		return false, nil
	}
	x, err := st.LoadTimerTotals(repo)
	return isFull(x), err
}

// NearLimit names a repository whose state, timers or sends have been near their limit. Table is TableValue, TableTimer or TableSend.
type NearLimit struct {
	Table byte
	Group record.GroupID // only for a state
	Repo  string
}

// maxNearLimit bounds the repositories that a partition remembers as near a limit.
const maxNearLimit = 256

// IsNear reports whether an amount has reached half of its limit.
func IsNear(amount, limit uint64) bool { return amount >= limit/2 }

// IsNearBacklog reports whether timers or sends are near the limits of a backlog.
func (ns *Namespace) IsNearBacklog(x record.SendTotals) bool {
	return IsNear(x.Packets, ns.Limits.BacklogPackets) || IsNear(x.Bytes, ns.Limits.BacklogBytes)
}

// NoteNearLimit keeps a hint in memory, because no index lists such repositories. After a restart, their next write notes them again.
func (st *Partition) NoteNearLimit(x NearLimit) {
	if st.NearLimit == nil {
		st.NearLimit = map[NearLimit]bool{}
	}
	if len(st.NearLimit) < maxNearLimit {
		st.NearLimit[x] = true
	}
}
