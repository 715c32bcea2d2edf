package member

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// Membership is the membership record of a data folder. It is synced to disk before the node has any
// replica. Afterwards only Replica changes.
type Membership struct {
	Cluster meta.ClusterID
	Name    string
	// Partitions is the number with which the cluster was created. It and HashSeed never change.
	Partitions uint16
	HashSeed   uint64
	// Replica is this node's replica of the meta group.
	Replica storage.ReplicaID
	// Node is this node's name, unless --name overrides it.
	Node string
	// Founder is true if this node created the cluster. It then hosted the first replica of each
	// group, as the only voter.
	Founder bool
}

var errMembershipRecord = errors.New("membership record unreadable")

func membershipKey() []byte { return []byte("membership") }

const recordVersion = 1

// append encodes the record: version u8, cluster id (16 bytes), partitions u16, hash seed u64,
// replica u64, founder u8, and two names, each with a length prefix u8.
func (b Membership) append(out []byte) []byte {
	out = append(append(out, recordVersion), b.Cluster[:]...)
	out = binary.BigEndian.AppendUint16(out, b.Partitions)
	out = binary.BigEndian.AppendUint64(out, b.HashSeed)
	out = binary.BigEndian.AppendUint64(out, uint64(b.Replica))
	out = append(out, enum.Bit[byte](b.Founder))
	for _, name := range []string{b.Name, b.Node} {
		out = append(append(out, byte(len(name))), name...)
	}
	return out
}

const recordHeaderBytes = 1 + 16 + 2 + 8 + 8 + 1

func parseBelonging(data []byte) (Membership, error) {
	if len(data) < recordHeaderBytes || data[0] != recordVersion {
		return Membership{}, fmt.Errorf("%w: %d bytes", errMembershipRecord, len(data))
	}
	d := decode.New(data[1:])
	var b Membership
	copy(b.Cluster[:], d.Take(uint64(len(b.Cluster))))
	b.Partitions, b.HashSeed, b.Replica, b.Founder = d.Uint16(), d.Uint64(), storage.ReplicaID(d.Uint64()), d.Byte() == 1
	b.Name = string(d.Take(uint64(d.Byte())))
	b.Node = string(d.Take(uint64(d.Byte())))
	if d.Err() != nil {
		return Membership{}, fmt.Errorf("%w: cut short", errMembershipRecord)
	}
	if b.Cluster.IsZero() || b.Partitions == 0 || b.Replica == 0 {
		return Membership{}, fmt.Errorf("%w: a required field is zero", errMembershipRecord)
	}
	return b, nil
}

// LoadMembership reads the membership record. found is false if the data folder belongs to no cluster yet.
func LoadMembership(log *raftlog.Log) (b Membership, found bool, err error) {
	data, err := log.NodeRecord(membershipKey())
	if errors.Is(err, storage.ErrNotFound) {
		return Membership{}, false, nil
	}
	if err == nil {
		b, err = parseBelonging(data)
	}
	if err != nil {
		return b, false, fmt.Errorf("read membership: %w", err)
	}
	return b, true, nil
}

// SaveMembership writes and syncs the membership record.
func SaveMembership(log *raftlog.Log, b Membership) error {
	batch := log.NewBatch()
	batch.PutNodeRecord(membershipKey(), b.append(nil))
	if err := batch.Commit(true); err != nil {
		return fmt.Errorf("record membership: %w", err)
	}
	return nil
}

// TombstoneOldMeta writes a synced tombstone for an old meta replica that is still live although b names
// its successor. This happens if the node stopped in the middle of the replacement. The successor
// starts empty, and the old replica's data is deleted then.
func TombstoneOldMeta(log *raftlog.Log, b *Membership) error {
	list, err := log.Replicas()
	if err != nil {
		return fmt.Errorf("read replica records: %w", err)
	}
	for _, r := range list {
		if r.Group != meta.MetaGroup || r.Replica >= b.Replica || r.State != storage.ReplicaLive {
			continue
		}
		batch := log.NewBatch()
		batch.PutReplica(storage.ReplicaRecord{Group: r.Group, Replica: r.Replica, State: storage.ReplicaTombstone})
		if err := batch.Commit(true); err != nil {
			return fmt.Errorf("write tombstone for replica %d of meta: %w", r.Replica, err)
		}
	}
	return nil
}
