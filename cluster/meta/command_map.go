package meta

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/storage"
)

// SetMap replaces the desired replicas of the listed groups, if the placement map still has the
// Generation from which the command was computed. A retry finds a newer generation and is refused
// with ErrStale. The proposer then reads the map and computes again, so no replica is placed twice.
type SetMap struct {
	Generation uint64
	Groups     []DesiredRaftGroup
	// Why is the reason that is written to the operations log.
	Why string
}

// DesiredRaftGroup lists all desired replicas of one raft group.
type DesiredRaftGroup struct {
	Group    storage.RaftGroupID
	Replicas []DesiredReplica
}

// DesiredReplica is one desired replica. Replica is the id of an existing replica of the group, or
// 0 for a new replica, whose id Apply assigns.
type DesiredReplica struct {
	Replica storage.ReplicaID
	Node    identity.NodeID
	Role    Role
	// Leader marks the preferred leader, which must be a voter.
	Leader bool
}

// ReportRaftGroup is a leader's report of its raft group's configuration. In a joint configuration, Voters has the
// voters of both halves, and Learners includes the replicas that are becoming learners.
//
// A report has two purposes. First, meta retires the replicas that are neither in the map nor in the configuration, so
// that their nodes may delete them. Second, the leader learns that its version of the map is current. A leader changes
// its group only after meta has accepted the leader's report for that map version and the current term. Meta refuses
// reports for other map versions, and reports from older terms. So one leader cannot retire a replica while another
// leader, with an older map, makes that replica a voter.
//
// A retry changes nothing.
type ReportRaftGroup struct {
	Group         storage.RaftGroupID
	Version, Term uint64
	Joint         bool
	Voters        []storage.ReplicaID
	Learners      []storage.ReplicaID
}

// ReplicaGone is a node's confirmation that it has deleted a replica. A retry changes nothing.
type ReplicaGone struct {
	Group   storage.RaftGroupID
	Replica storage.ReplicaID
}

// ReplaceReplica reports a quarantined replica. A successor with a new id replaces it on the same
// node. If the replica was already replaced, the result names the existing successor. A desired
// voter that may not be a voter yet is not replaced at once: see revertPromotion.
type ReplaceReplica struct {
	Group   storage.RaftGroupID
	Replica storage.ReplicaID
	Why     string
}

const (
	// MaxVoters is how many replicas of a group may vote.
	MaxVoters = 5
	// maxDesiredReplicas limits the replicas in one SetMap. A larger map needs several commands.
	maxDesiredReplicas = 4096
	maxReasonBytes     = 255
	maxMembers         = 1024
)

func (c *SetMap) kind() uint8          { return kindSetMap }
func (c *ReportRaftGroup) kind() uint8 { return kindReportRaftGroup }
func (c *ReplicaGone) kind() uint8     { return kindReplicaGone }
func (c *ReplaceReplica) kind() uint8  { return kindReplaceReplica }

func (c *SetMap) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(append(b, version1), c.Generation)
	b = appendName(b, c.Why)
	b = binary.BigEndian.AppendUint16(b, uint16(len(c.Groups)))
	for _, g := range c.Groups {
		b = binary.BigEndian.AppendUint32(b, uint32(g.Group))
		b = binary.BigEndian.AppendUint16(b, uint16(len(g.Replicas)))
		for _, r := range g.Replicas {
			b = binary.BigEndian.AppendUint64(b, uint64(r.Replica))
			b = append(append(b, r.Node[:]...), byte(r.Role), enum.Bit[byte](r.Leader))
		}
	}
	return b
}

func readSetMap(d *decoder) Command {
	c := &SetMap{Generation: d.Uint64(), Why: d.name()}
	for groups := d.Uint16(); groups > 0 && d.Err() == nil; groups-- {
		g := DesiredRaftGroup{Group: storage.RaftGroupID(d.Uint32())}
		for n := d.Uint16(); n > 0 && d.Err() == nil; n-- {
			r := DesiredReplica{Replica: storage.ReplicaID(d.Uint64()), Node: d.id(), Role: Role(d.Byte()), Leader: d.bool()}
			g.Replicas = append(g.Replicas, r)
		}
		c.Groups = append(c.Groups, g)
	}
	return c
}

func (c *ReportRaftGroup) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(append(b, version1), uint32(c.Group))
	b = binary.BigEndian.AppendUint64(b, c.Version)
	b = binary.BigEndian.AppendUint64(b, c.Term)
	return appendReplicas(appendReplicas(append(b, enum.Bit[byte](c.Joint)), c.Voters), c.Learners)
}

func readReportRaftGroup(d *decoder) Command {
	return &ReportRaftGroup{
		Group: storage.RaftGroupID(d.Uint32()), Version: d.Uint64(), Term: d.Uint64(), Joint: d.bool(),
		Voters: d.replicas(), Learners: d.replicas(),
	}
}

func (c *ReplicaGone) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(append(b, version1), uint32(c.Group))
	return binary.BigEndian.AppendUint64(b, uint64(c.Replica))
}

func readReplicaGone(d *decoder) Command {
	return &ReplicaGone{Group: storage.RaftGroupID(d.Uint32()), Replica: storage.ReplicaID(d.Uint64())}
}

func (c *ReplaceReplica) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(append(b, version1), uint32(c.Group))
	return appendName(binary.BigEndian.AppendUint64(b, uint64(c.Replica)), c.Why)
}

func readReplaceReplica(d *decoder) Command {
	return &ReplaceReplica{Group: storage.RaftGroupID(d.Uint32()), Replica: storage.ReplicaID(d.Uint64()), Why: d.name()}
}

func (c *SetMap) validate() error {
	if len(c.Why) > maxReasonBytes {
		return fmt.Errorf("%w: reason: must be at most %d bytes", ErrInvalid, maxReasonBytes)
	}
	total := 0
	for i, g := range c.Groups {
		if slices.ContainsFunc(c.Groups[:i], func(o DesiredRaftGroup) bool { return o.Group == g.Group }) {
			return fmt.Errorf("%w: group %d is named twice", ErrMap, g.Group)
		}
		if err := g.validate(); err != nil {
			return fmt.Errorf("group %d: %w", g.Group, err)
		}
		total += len(g.Replicas)
	}
	if total > maxDesiredReplicas || len(c.Groups) > maxDesiredReplicas {
		return fmt.Errorf("%w: %d replicas in one change, at most %d", ErrMap, total, maxDesiredReplicas)
	}
	return nil
}

func (g *DesiredRaftGroup) validate() error {
	voters, leaders := 0, 0
	for i, r := range g.Replicas {
		switch {
		case r.Role != Learner && r.Role != Voter:
			return fmt.Errorf("%w: %s", ErrMap, r.Role)
		case r.Leader && r.Role != Voter:
			return fmt.Errorf("%w: a learner cannot lead", ErrMap)
		case slices.ContainsFunc(g.Replicas[:i], func(o DesiredReplica) bool { return o.Node == r.Node }):
			return fmt.Errorf("%w: two replicas on node %s", ErrMap, r.Node)
		}
		if r.Role == Voter {
			voters++
		}
		if r.Leader {
			leaders++
		}
	}
	if voters%2 == 0 || voters > MaxVoters || leaders > 1 {
		return fmt.Errorf("%w: %d voters, %d leaders: must be 1, 3 or 5, and one at most", ErrMap, voters, leaders)
	}
	return nil
}

func (c *ReportRaftGroup) validate() error {
	if len(c.Voters) < 1 || len(c.Voters)+len(c.Learners) > maxMembers {
		return fmt.Errorf("%w: report of %d voters and %d learners", ErrInvalid, len(c.Voters), len(c.Learners))
	}
	if !slices.IsSorted(c.Voters) || !slices.IsSorted(c.Learners) {
		return fmt.Errorf("%w: members must be ascending", ErrInvalid)
	}
	return nil
}

func (c *ReplicaGone) validate() error { return nil }

func (c *ReplaceReplica) validate() error {
	if len(c.Why) > maxReasonBytes {
		return fmt.Errorf("%w: reason: must be at most %d bytes", ErrInvalid, maxReasonBytes)
	}
	return nil
}
