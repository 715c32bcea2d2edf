// Package mirror forwards the packets of one cluster to another, repository by
// repository, in order and under the same ids: what regions, and a move to a
// cluster with more partitions, are built of.
//
// A mirror is a worker of a consumer group of the source. The group's cursors say
// how far it is, so that it goes on where it was after any end of its own; what it
// had sent and not yet settled it sends again, and the target knows the ids.
package mirror

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/messages/wire"
)

// Route is the metadata that names the clusters which a packet came through, with
// commas between: two clusters that mirror each other do not send it round.
const Route = wire.RouteKey

// Config is what a mirror works with.
type Config struct {
	// Source and Target are the clients of the two clusters; they stay the caller's.
	Source, Target *client.Client
	// SourceID and TargetID are the clusters' ids.
	SourceID, TargetID string
	// Group of the source, which must hold its lanes at a dead letter.
	Group string
	// Options are those of the source's worker.
	Options []client.WorkOption
	Logger  *slog.Logger
}

// Mirror is one Run's doings. It is safe for use from several goroutines.
type Mirror struct {
	cfg                                     Config
	forwarded, duplicates, skipped, refused atomic.Uint64
	incomplete                              atomic.Uint64
}

// Stats counts packets: those that the target took, those among them that it had
// already, those that came from it, and those that it refused for good.
type Stats struct {
	Forwarded  uint64 `json:"forwarded,string"`
	Duplicates uint64 `json:"duplicates,string"`
	Skipped    uint64 `json:"skipped,string"`
	Refused    uint64 `json:"refused,string"`
	// Incomplete counts repositories that begin in the target with a later packet than in the source: what was before it
	// was no longer kept.
	Incomplete uint64 `json:"incomplete,string"`
}

// New prepares a mirror. It fails when both clusters are one.
func New(cfg Config) (*Mirror, error) {
	if cfg.SourceID == cfg.TargetID {
		return nil, fmt.Errorf("mirror: source and target are the same cluster, %s", cfg.SourceID)
	}
	return &Mirror{cfg: cfg}, nil
}

// Run forwards until ctx ends, or as the options say. It blocks, and returns nil
// after a drain.
func (m *Mirror) Run(ctx context.Context) error {
	return m.cfg.Source.WorkBatch(ctx, m.cfg.Group, m.handle, m.cfg.Options...)
}

// Stats returns the counts so far.
func (m *Mirror) Stats() Stats {
	return Stats{m.forwarded.Load(), m.duplicates.Load(), m.skipped.Load(), m.refused.Load(), m.incomplete.Load()}
}

// recoverySequenceJump is what numbers go up by when a cluster is recoverySequenceJump or restored: the first one behind it has none before it.
const recoverySequenceJump = 1 << 40

var errExpired = errors.New("its time to live has passed")

// handle forwards packets of one repository, all on their way at once. While the target
// cannot be reached, or refuses for load, it waits: the lease is renewed meanwhile, and
// no attempt is spent. Behind a packet that the target refuses for good it takes none.
func (m *Mirror) handle(ctx context.Context, batch []*client.Delivery) (done int, err error) {
	send := make([]*client.Packet, 0, len(batch))
	indexes := make([]int, 0, len(batch)) // in the batch, of what is sent
	var stop error
	for i, d := range batch {
		route := d.Metadata[Route]
		if routeContains(route, m.cfg.TargetID) {
			done = i + 1
			continue
		}
		p, err := m.targetPacket(ctx, d, route)
		if err != nil {
			stop = err
			break
		}
		send, indexes = append(send, p), append(indexes, i)
		done = i + 1
	}
	receipts, err := m.cfg.Target.PublishBatch(ctx, send)
	for i := range receipts {
		m.countReceipt(batch[indexes[i]], &receipts[i])
	}
	if err != nil {
		done, stop = indexes[len(receipts)], m.settlementError(batch[indexes[len(receipts)]], err)
	}
	m.skipped.Add(uint64(done - len(receipts)))
	return done, stop
}

// countReceipt notes that the target has a packet.
func (m *Mirror) countReceipt(d *client.Delivery, r *client.Receipt) {
	m.forwarded.Add(1)
	if r.Duplicate {
		m.duplicates.Add(1)
	}
	if r.Sequence == 1 && !r.Duplicate && d.Sequence%recoverySequenceJump > 1 && m.incomplete.Add(1) == 1 {
		m.cfg.Logger.Warn("the target had nothing of this repository, and gets only what the source still keeps: earlier packets were settled by all groups, or by this one for another target. Others like it are counted at the end",
			"repository", d.RepoID, "first_forwarded", d.Sequence)
	}
	if r.ContentDiffers {
		m.cfg.Logger.Warn("the target has another content under this id, and keeps it",
			"repository", d.RepoID, "sequence", d.Sequence, "packet_id", r.PacketID)
	}
}

// settlementError is what becomes of a packet that the target did not take.
func (m *Mirror) settlementError(d *client.Delivery, err error) error {
	if client.ErrorCode(err) != client.CodeInvalidArgument {
		return err
	}
	m.refused.Add(1)
	m.cfg.Logger.Error("the target refuses a packet for good: its lane waits until the dead letter is redriven or discarded",
		"repository", d.RepoID, "sequence", d.Sequence, "error", err)
	return client.Dead(err)
}

// targetPacket is what the target gets. A targetPacket without an id has one made of where it
// comes from, the same each time.
func (m *Mirror) targetPacket(ctx context.Context, d *client.Delivery, route string) (*client.Packet, error) {
	p := &client.Packet{
		RepoID: d.RepoID, Content: d.Content, PacketID: d.PacketID, Priority: d.Priority,
		ContentEncoding: d.ContentEncoding, Kind: d.Kind, CreatedAt: d.CreatedAt, Traceparent: d.Traceparent,
		Metadata: make(map[string]string, len(d.Metadata)+1),
	}
	maps.Copy(p.Metadata, d.Metadata)
	p.Metadata[Route] = m.cfg.SourceID
	if route != "" {
		p.Metadata[Route] = route + "," + m.cfg.SourceID
	}
	if p.PacketID == "" {
		var err error
		if p.PacketID, err = m.generatedID(ctx, d); err != nil {
			return nil, err
		}
	}
	if !d.ExpiresAt.IsZero() {
		if p.TimeToLive = time.Until(d.ExpiresAt); p.TimeToLive < time.Millisecond {
			return nil, errExpired // it is the source's to bury, when it is asked for again
		}
	}
	return p, nil
}

// generatedID names a packet that has no generatedID. Two repositories of the source whose names differ in their spelling only may be one
// in the target: there each spelling has ids of its own, or one's packets would be taken for the other's.
func (m *Mirror) generatedID(ctx context.Context, d *client.Delivery) (string, error) {
	id := fmt.Sprintf("%s%s/%d", wire.MirrorIDPrefix, m.cfg.SourceID, d.Sequence)
	name, err := m.cfg.Target.ResolveRepository(ctx, d.RepoID)
	switch {
	case client.ErrorCode(err) == client.CodeInvalidArgument: // refused with its reason when it is sent
		return id, nil
	case err != nil:
		return "", err
	case name != d.RepoID:
		sum := sha256.Sum256([]byte(d.RepoID))
		id += "/" + hex.EncodeToString(sum[:8])
	}
	return id, nil
}

func routeContains(route, cluster string) bool {
	for id := range strings.SplitSeq(route, ",") {
		if id == cluster {
			return true
		}
	}
	return false
}
