package state

import (
	"strings"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// A stored packet is untaken if it waits in no lane, and no group has settled it. That is usually a mistake, such as a forgotten
// kind. So from feature.UntakenStays on, it stays as long as a dead letter would, and is never evicted.
//
// No record says that a packet is untaken, because a new group without a filter takes all packets without visiting any.

// ExpectsTakers reports whether a namespace's packets are meant for groups.
func (st *Partition) ExpectsTakers(ns *Namespace) bool {
	return st.Has(feature.UntakenStays) && !ns.Limits.AllowUntaken
}

// NeedsTaker reports whether it is a mistake if no group takes a packet with these flags of a run.
func (st *Partition) NeedsTaker(ns *Namespace, repo string, flags byte) bool {
	return st.ExpectsTakers(ns) && flags&(record.PacketHasTTL|record.PacketIsCopy) == 0 && !isCeleryLog(repo, flags)
}

// isCeleryLog recognises the results, chords and bindings of Celery, which are read without a group. Unlike its tasks, they are always delayed.
func isCeleryLog(repo string, flags byte) bool {
	name := namespace.Plain(repo)
	return flags&record.PacketHasDelay != 0 && strings.HasPrefix(name, "celery/") && !strings.HasPrefix(name, "celery/queue/")
}

// IsUntaken reports whether a stored packet needs a group, and has had none. The claims must be valid for the packet's sequence.
func (c *claims) IsUntaken(x *record.Packet) (bool, error) {
	if !c.st.NeedsTaker(c.st.NamespaceOf(c.r), c.r.ID, x.Info.Flags) {
		return false, nil
	}
	if claimed, err := c.Has(x.Info.Seq); claimed || err != nil {
		return false, err
	}
	kept, err := c.st.isKept(c.r, c.priority, x.Info.Seq)
	return !kept, err
}

// HoldsUntaken reports whether an untaken packet that was accepted at the given time outlasts the retention. It does if the namespace
// has had a group since then. Otherwise the packet would be lost while its operator replaces the only group.
func (ns *Namespace) HoldsUntaken(acceptedMs int64) bool {
	return len(ns.Groups) > 0 || acceptedMs <= ns.LastGroupMs
}

// UntakenUntilMs returns the log time at which an untaken packet is deleted.
func (st *Partition) UntakenUntilMs(ns *Namespace, acceptedMs int64) int64 {
	untilMs := acceptedMs + int64(ns.Limits.RetentionMs)
	if ns.HoldsUntaken(acceptedMs) {
		untilMs += int64(st.Cfg.DeadRetentionMs)
	}
	return untilMs
}

// SuspectUntaken notes that a namespace may have new untaken packets, so that the leader counts them.
func (st *Partition) SuspectUntaken(ns *Namespace) {
	if st.UntakenSuspects == nil {
		st.UntakenSuspects = map[namespace.ID]bool{}
	}
	st.UntakenSuspects[ns.Cfg.ID] = true
}
