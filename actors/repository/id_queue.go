package repository

import (
	"crypto/sha256"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/fifoqueue"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// The repositories of a wide FIFO queue (package fifoqueue) share the ids that have their own window. They are all in one partition, so
// one entry both checks the id and stores the packet. Such an id has its usual record, and a second one under the queue's prefix, which
// names the repository.

// queueID returns the name and the id of the second record. The name is empty if the packet's id counts only in its own
// repository. That holds for a position, whose receipt is a sequence of that repository, and for a mirror's copy, whose
// source has removed the duplicates.
func (m *Machine) queueID(r *state.Repo, p *commandPacket) (name string, id []byte) {
	plain := namespace.Plain(r.ID)
	prefix := fifoqueue.WidePrefix(plain)
	if prefix == "" || m.state.Replays(legacy.NoQueueIDs) || p.flags&record.PacketHasPosition != 0 {
		return "", nil
	}
	if from := wire.ProvenanceOf(p.fields); from.IDWindowMs == 0 || len(from.Origin) > 0 {
		return "", nil
	}
	sum := sha256.Sum256(p.id)                                                        // an erase then need not look for the id here
	return r.ID[:len(r.ID)-len(plain)+len(prefix)], append([]byte{0xfe}, sum[:16]...) // no sender's id is invalid UTF-8
}

// findInQueue returns the result for a duplicate of a packet in another repository of the queue.
func (m *Machine) findInQueue(r *state.Repo, p *commandPacket) (res PublishResult, found bool, err error) {
	name, id := m.queueID(r, p)
	if name == "" {
		return res, false, nil
	}
	x, found, err := m.state.FindID(name, id, m.state.LogTimeMs)
	if res.Repo = name + x.Group; !found || res.Repo == r.ID { // its own repository has decided already
		return res, false, err
	}
	first, _, err := m.state.FindID(res.Repo, p.id, m.state.LogTimeMs)
	res.Code, res.Seq, res.ContentDiffers = Duplicate, x.Seq, p.differsFrom(&first)
	return res, true, err
}

// rememberInQueue writes the second record for the id of an accepted packet.
func (m *Machine) rememberInQueue(r *state.Repo, p *commandPacket, x *record.ID) {
	if name, id := m.queueID(r, p); name != "" {
		m.writeID(name, id, record.ID{Seq: x.Seq, AtMs: x.AtMs, IDExtras: record.IDExtras{UntilMs: x.UntilMs, Group: r.ID[len(name):]}})
	}
}
