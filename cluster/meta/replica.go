package meta

import (
	"encoding/binary"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/storage"
)

// Role is a replica's desired role. The values are stored on disk: never reuse one.
type Role uint8

const (
	// Learner has all of the group's data and does not vote.
	Learner Role = 1
	// Voter counts towards the majority. A new voter is a learner until it has caught up.
	Voter Role = 2
)

// String returns the role in one word.
func (r Role) String() string { return enum.Name(r, "role", []string{1: "learner", "voter"}) }

// ReplicaState is a replica's lifecycle state; the package comment shows the transitions. The
// values are stored on disk: never reuse one.
type ReplicaState uint8

const (
	// ReplicaWanted is in the placement map.
	ReplicaWanted ReplicaState = 1
	// ReplicaLeaving is no longer in the map. It keeps running because its group may still need it
	// for a majority.
	ReplicaLeaving ReplicaState = 2
	// ReplicaBroken was quarantined and is being replaced. Its data is useless and may be deleted,
	// even while it is still in its group's configuration.
	ReplicaBroken ReplicaState = 3
	// ReplicaErased is a broken replica that its node has deleted.
	ReplicaErased ReplicaState = 4
	// ReplicaRetired has left its group's configuration. Its node deletes it and reports
	// ReplicaGone.
	ReplicaRetired ReplicaState = 5
)

// String returns the state in one word.
func (s ReplicaState) String() string {
	return enum.Name(s, "state", []string{1: "wanted", "leaving", "broken", "erased", "retired"})
}

// Runs reports whether a node must run a replica in this state. Otherwise the node must delete it.
func (s ReplicaState) Runs() bool { return s == ReplicaWanted || s == ReplicaLeaving }

// Replica is the record of one replica: its node, its desired role and its state.
type Replica struct {
	ID    storage.ReplicaID
	Group storage.RaftGroupID
	Node  identity.NodeID
	Role  Role
	// Leader marks the group's preferred leader.
	Leader bool
	State  ReplicaState
}

// Placement is the map version and the last report of one raft group.
type Placement struct {
	Group storage.RaftGroupID
	// Version is the map generation that last changed the group's desired replicas.
	Version uint64
	// Term is the term of the leader that sent the last report. ReportedVersion is the Version that
	// this leader had seen.
	Term, ReportedVersion uint64
	// MatchesMap is true if the reported configuration matched the map.
	MatchesMap bool
	// Voters are the voters in the last report, ascending.
	Voters []storage.ReplicaID
	// FirstVoters and FirstLearners are the configuration with which a split has created the group. They never change.
	FirstVoters, FirstLearners []storage.ReplicaID
}

// Moving reports whether meta still waits for a report that the group matches the map.
func (p *Placement) Moving() bool { return !p.MatchesMap || p.ReportedVersion != p.Version }

func replicaRecord(r Replica) Record {
	b := binary.BigEndian.AppendUint32([]byte{version1}, uint32(r.Group))
	b = append(b, r.Node[:]...)
	return Record{replicaKey(r.ID), append(b, byte(r.Role), enum.Bit[byte](r.Leader), byte(r.State))}
}

func replicaKey(id storage.ReplicaID) []byte {
	return binary.BigEndian.AppendUint64(tablePrefix(tableReplica), uint64(id))
}

func parseReplica(k, b []byte) (Replica, error) {
	if len(k) != len(tablePrefix(tableReplica))+8 {
		return Replica{}, errMalformed
	}
	d := newDecoder(b)
	r := Replica{ID: storage.ReplicaID(binary.BigEndian.Uint64(k[3:])), Group: storage.RaftGroupID(d.Uint32()), Node: d.id()}
	r.Role, r.Leader = Role(d.u8InRange(byte(Learner), byte(Voter))), d.bool()
	r.State = ReplicaState(d.u8InRange(byte(ReplicaWanted), byte(ReplicaRetired)))
	return r, d.finish()
}

func placementRecord(p Placement) Record {
	b := binary.BigEndian.AppendUint64([]byte{version1}, p.Version)
	b = binary.BigEndian.AppendUint64(b, p.Term)
	b = binary.BigEndian.AppendUint64(b, p.ReportedVersion)
	b = appendReplicas(append(b, enum.Bit[byte](p.MatchesMap)), p.Voters)
	if len(p.FirstVoters) > 0 {
		b = appendReplicas(appendReplicas(b, p.FirstVoters), p.FirstLearners)
	}
	return Record{binary.BigEndian.AppendUint32(tablePrefix(tablePlacement), uint32(p.Group)), b}
}

func parsePlacement(k, b []byte) (Placement, error) {
	if len(k) != len(tablePrefix(tablePlacement))+4 {
		return Placement{}, errMalformed
	}
	d := newDecoder(b)
	p := Placement{
		Group: storage.RaftGroupID(binary.BigEndian.Uint32(k[3:])), Version: d.Uint64(), Term: d.Uint64(), ReportedVersion: d.Uint64(),
		MatchesMap: d.bool(), Voters: d.replicas(),
	}
	if d.More() {
		if p.FirstVoters, p.FirstLearners = d.replicas(), d.replicas(); len(p.FirstVoters) == 0 {
			d.Fail()
		}
	}
	return p, d.finish()
}

func appendReplicas(b []byte, ids []storage.ReplicaID) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(len(ids)))
	for _, id := range ids {
		b = binary.BigEndian.AppendUint64(b, uint64(id))
	}
	return b
}

func (d *decoder) replicas() (ids []storage.ReplicaID) {
	for n := d.Uint16(); n > 0 && d.Err() == nil; n-- {
		ids = append(ids, storage.ReplicaID(d.Uint64()))
	}
	return ids
}
