// Package event names the incidents that an operator should know of, and keeps the latest ones.
//
// An event is a log line with one more attribute:
//
//	log.Warn("variant stopped", event.VariantStopped.Of(group, cause))
//
// Any handler prints it as event=variant_stopped cause="…". The handler of a Journal also records it, so the log and
// the cluster's description cannot disagree. Events are not replicated: they matter most when the cluster cannot commit.
package event

import "log/slog"

// Name is the kind of an event. Names are stable; docs/reference/events.md lists them.
type Name string

// The kinds of events.
const (
	NodePaused         Name = "node_paused"
	NodeUnreachable    Name = "node_unreachable"
	NodeReachable      Name = "node_reachable"
	NoLeader           Name = "no_leader"
	LeadersOK          Name = "leaders_ok"
	DiskSlow           Name = "disk_slow"
	DiskLow            Name = "disk_low"
	DiskFull           Name = "disk_full"
	DiskOK             Name = "disk_ok"
	ClockOff           Name = "clock_off"
	ClockOK            Name = "clock_ok"
	ReplicaQuarantined Name = "replica_quarantined"
	ReplicaStopped     Name = "replica_stopped"
	PacketsLost        Name = "packets_lost"
	Refused            Name = "refused"
	DeletedByTime      Name = "deleted_by_time"
	RepositoryStopped  Name = "repository_stopped"
	VariantStopped     Name = "variant_stopped"
)

// Names lists all kinds.
func Names() []Name {
	return []Name{
		NodePaused, NodeUnreachable, NodeReachable, NoLeader, LeadersOK, DiskSlow, DiskLow, DiskFull, DiskOK, ClockOff, ClockOK, DeletedByTime,
		ReplicaQuarantined, ReplicaStopped, PacketsLost, Refused, RepositoryStopped, VariantStopped,
	}
}

// Because marks a log line as an event of this node. The line's level must be Info or higher.
func (n Name) Because(cause string) slog.Attr { return n.Of("", cause) }

// Of is Because for one subject among several, such as a group. Repetitions are counted by subject.
func (n Name) Of(subject, cause string) slog.Attr {
	return slog.Any("", eventAttr{name: n, subject: subject, cause: cause})
}

// OfNode is Because for an event of another node, given by its name.
func (n Name) OfNode(node, cause string) slog.Attr {
	return slog.Any("", eventAttr{name: n, node: node, cause: cause})
}

// eventAttr is the attribute that makes a log line an event.
type eventAttr struct {
	name                 Name
	node, subject, cause string
}

// LogValue implements slog.LogValuer.
func (m eventAttr) LogValue() slog.Value {
	return slog.GroupValue(slog.String("event", string(m.name)), slog.String("cause", m.cause))
}
