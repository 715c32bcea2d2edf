// Package mirror forwards the packets of one cluster to another, in order within each repository and under the same ids. Use a
// mirror to connect regions, or to move to a cluster with more partitions. Start with mirror.go.
//
// A mirror is a worker of a consumer group on the source. The group's cursors store the mirror's progress, so the mirror can resume after a
// stop or a crash. The mirror then resends its unsettled packets. The target recognizes them as duplicates by their ids and origins.
package mirror

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// Route is the metadata key that lists the clusters a packet has passed through, separated by
// commas. It keeps two clusters that mirror each other from sending a packet back and forth.
const Route = wire.RouteKey

// Config configures a Mirror.
type Config struct {
	// Source and Target are the clients of the two clusters. The caller closes them.
	Source, Target *client.Client
	// SourceID and TargetID are the results of ID for the two clients.
	SourceID, TargetID string
	// SourceCluster and TargetCluster are the descriptions from which the ids were derived. Run stops if a side no longer
	// matches its description. If one is nil, that side is not checked.
	SourceCluster, TargetCluster *client.ClusterInfo
	// Group is the consumer group on the source. Its order policy must stop a lane at a dead
	// letter.
	Group string
	// If SkipMirrored is true, every packet that came from any mirror is skipped. By default, only packets that have already passed through
	// the cluster TargetID are skipped. That default fails once the target is restored or recreated, because its id then changes.
	SkipMirrored bool
	// IsStateful reports whether a repository's packets must be refused, because the target would lack its state. It may be nil.
	IsStateful func(ctx context.Context, repo string) (bool, error)
	// Refusals has observed Target since it was dialled. If it is nil, a refused batch waits, and keeps its part of the credit.
	Refusals *Refusals
	// Options configure the worker on the source.
	Options []client.WorkOption
	Logger  *slog.Logger
}

// Mirror forwards packets and counts them. It is safe for concurrent use.
type Mirror struct {
	cfg                                     Config
	forwarded, duplicates, skipped, refused atomic.Uint64
	incomplete                              atomic.Uint64
	cannotRead                              atomic.Bool // the source's key lacks the permission read
}

// Stats counts a mirror's packets. Forwarded counts the packets that the target accepted. Duplicates counts how many of
// those the target already had. Skipped counts the packets that came from the target. If Config.SkipMirrored is set, it
// counts the packets from any mirror. Refused counts the packets that the target refused permanently.
type Stats struct {
	Forwarded  uint64 `json:"forwarded,string"`
	Duplicates uint64 `json:"duplicates,string"`
	Skipped    uint64 `json:"skipped,string"`
	Refused    uint64 `json:"refused,string"`
	// Incomplete counts the repositories whose first packets are missing on the target, because the
	// source no longer stored them.
	Incomplete uint64 `json:"incomplete,string"`
}

// ID returns what identifies a client's side of a mirror: the cluster's id, and outside the default
// namespace a suffix. The suffix comes from the namespace's hash seed and not from its name, because a
// namespace that is created again repeats the sequences from which packet ids are generated.
func ID(ctx context.Context, c *client.Client) (string, error) {
	id, _, err := identify(ctx, c)
	return id, err
}

func identify(ctx context.Context, c *client.Client) (string, *client.ClusterInfo, error) {
	named := c.Namespace() != namespace.DefaultName
	if named {
		// Cluster would not report a missing namespace. A key that may only publish cannot list groups, but its
		// namespace exists.
		if _, err := c.Groups(ctx); err != nil && client.ErrorCode(err) != client.CodePermissionDenied {
			return "", nil, err
		}
	}
	info, err := c.Cluster(ctx)
	switch {
	case err != nil:
		return "", nil, err
	case named:
		return fmt.Sprintf("%s.%08x", info.ClusterID, uint32(info.HashSeed)), info, nil
	}
	return info.ClusterID, info, nil
}

// New returns a mirror. It fails if the source and the target are the same namespace of one cluster.
func New(cfg Config) (*Mirror, error) {
	if cfg.SourceID == cfg.TargetID {
		return nil, fmt.Errorf("mirror: source and target are the same cluster, %s", cfg.SourceID)
	}
	return &Mirror{cfg: cfg}, nil
}

var (
	errReplaced       = errors.New("was created again")
	errSourceReplaced = fmt.Errorf("the source %w: to forward from it, restart the mirror before other workers start there", errReplaced)
	errTargetReplaced = fmt.Errorf("the target %w: to forward to it, restart the mirror", errReplaced)
)

// Run forwards packets until ctx ends or Config.Options end the worker. It blocks, and returns nil
// after a drain.
//
// Run fails if a side was created again. With the old source's id, the target would drop new packets as duplicates. With the old
// target's id, the target would get its own packets back. The clients check each new stream before they use it, because a
// periodic check would come too late.
func (m *Mirror) Run(ctx context.Context) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	if m.cfg.SourceCluster != nil {
		m.cfg.Source.Pin(m.cfg.SourceCluster, func() { stop(errSourceReplaced) })
	}
	if m.cfg.TargetCluster != nil {
		m.cfg.Target.Pin(m.cfg.TargetCluster, func() { stop(errTargetReplaced) })
	}
	replaced := func() bool { return errors.Is(context.Cause(ctx), errReplaced) }
	err := m.cfg.Source.WorkBatch(ctx, m.cfg.Group, func(ctx context.Context, batch []*client.Delivery) (int, error) {
		done, err := m.handle(ctx, batch)
		if err != nil && replaced() {
			err = client.Uncharged(err)
		}
		return done, err
	}, append([]client.WorkOption{client.WithPacketTimeout(0)}, m.cfg.Options...)...) // a handler waits for as long as the target is down
	if replaced() {
		return context.Cause(ctx)
	}
	return err
}

// Stats returns the counts so far.
func (m *Mirror) Stats() Stats {
	return Stats{m.forwarded.Load(), m.duplicates.Load(), m.skipped.Load(), m.refused.Load(), m.incomplete.Load()}
}

// recoverySequenceJump is the step by which sequences jump when a cluster is recovered or restored.
// The first packet after a jump has no predecessor.
const recoverySequenceJump = 1 << 40

var errExpired = errors.New("its time to live has passed")

// handle forwards a batch of one repository's packets, all in flight together. While the target is
// unreachable, handle waits, and the lease is renewed. If the target refuses a packet for now, that packet is retried later. Neither
// counts as an attempt. If the target refuses a packet permanently, it accepts none of the later ones.
func (m *Mirror) handle(ctx context.Context, batch []*client.Delivery) (done int, err error) {
	ctx, stopWatching := m.cfg.Refusals.watch(ctx, batch[0].RepoID)
	defer stopWatching()
	send := make([]*client.Packet, 0, len(batch))
	indexes := make([]int, 0, len(batch)) // for each packet in send, its index in batch
	var stop error
	for i, d := range batch {
		route := d.Metadata[Route]
		if m.cfg.SkipMirrored && route != "" || routeContains(route, m.cfg.TargetID) {
			done = i + 1
			continue
		}
		if stop = m.refuseStateful(ctx, d); stop != nil {
			break
		}
		p, err := m.targetPacket(ctx, d, route)
		if err != nil {
			stop = err
			break
		}
		// An unordered packet has a repository of its own. Keep the Unordered flag, so that the target forgets that repository afterwards. The
		// exception is a batch of several packets: these are a packet and the follow-ups that workers published, and they must stay in order.
		p.Unordered = len(batch) == 1 && wire.IsUnorderedRepo(d.RepoID)
		send, indexes = append(send, p), append(indexes, i)
		done = i + 1
	}
	ctx, cancel := untilFirstExpiry(ctx, send)
	defer cancel()
	receipts, err := m.cfg.Target.PublishBatch(ctx, send)
	for i := range receipts {
		if receipts[i].ContentDiffers && !strings.HasPrefix(receipts[i].Withdrawn, "erased") { // an erased packet has no checksum to compare
			var failed error
			if receipts[i], failed = m.resolveConflict(ctx, batch[indexes[i]], send[i]); failed != nil {
				receipts, err = receipts[:i], failed
				break
			}
		}
		m.countReceipt(ctx, batch[indexes[i]], &receipts[i])
	}
	if err != nil {
		done, stop = indexes[len(receipts)], m.settlementError(batch[indexes[len(receipts)]], cmp.Or(context.Cause(ctx), err))
	}
	m.skipped.Add(uint64(done - len(receipts)))
	return done, stop
}

// receiptGrace is how long the mirror waits for the receipt of a packet that has expired on its way.
const receiptGrace = time.Second

// untilFirstExpiry returns a context that ends once a packet of the batch has expired. Otherwise the target's client would keep
// that packet during an outage, and send it afterwards.
func untilFirstExpiry(ctx context.Context, batch []*client.Packet) (context.Context, context.CancelFunc) {
	var shortest time.Duration
	for _, p := range batch {
		if p.TimeToLive > 0 && (shortest == 0 || p.TimeToLive < shortest) {
			shortest = p.TimeToLive
		}
	}
	if shortest == 0 {
		return ctx, func() {}
	}
	return context.WithDeadlineCause(ctx, time.Now().Add(shortest).Add(receiptGrace), client.Uncharged(errExpired))
}

// countReceipt counts a packet that the target accepted, and warns of gaps.
func (m *Mirror) countReceipt(ctx context.Context, d *client.Delivery, r *client.Receipt) {
	m.forwarded.Add(1)
	if r.Duplicate {
		m.duplicates.Add(1)
	}
	hasPredecessors := d.Sequence%recoverySequenceJump > 1 && !wire.IsUnorderedRepo(d.RepoID) && !d.ForgetIdle
	if r.Sequence == 1 && !r.Duplicate && hasPredecessors && !m.firstPacketWaits(ctx, d) && m.incomplete.Add(1) == 1 {
		m.cfg.Logger.Warn("the target gets this repository without its first packets: they were already settled by all groups, or by this group for another target. Further such repositories are only counted",
			"repository", d.RepoID, "first_forwarded", d.Sequence)
	}
}

// firstPacketWaits reports whether the first packet of d's repository has yet to be forwarded, because d has a higher priority.
func (m *Mirror) firstPacketWaits(ctx context.Context, d *client.Delivery) bool {
	if d.Priority == client.PriorityLow || m.cannotRead.Load() {
		return false
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second) // the refusal of a later packet cancels ctx
	defer cancel()
	first, err := m.cfg.Source.Result(ctx, d.RepoID, d.Sequence-d.Sequence%recoverySequenceJump+1, m.cfg.Group)
	if client.ErrorCode(err) == client.CodePermissionDenied {
		m.cannotRead.Store(true) // the node writes each refusal to its audit log
	}
	return err == nil && first.State == client.ResultPending
}

// noTargetDelay is the pause before a packet is retried after the target has refused the mirror's key, or has lost its namespace.
const noTargetDelay = 5 * time.Second

// settlementError returns the error to settle a packet with after the target did not accept it.
func (m *Mirror) settlementError(d *client.Delivery, err error) error {
	switch code := client.ErrorCode(err); {
	case code == client.CodeUnauthenticated, code == client.CodeNotFound, code == client.CodeUnknown:
		return client.Uncharged(client.RetryAfter(err, noTargetDelay))
	case code != client.CodeInvalidArgument:
		return err
	}
	m.refused.Add(1)
	m.cfg.Logger.Error("the target refused a packet permanently: its lane waits until the dead letter is redriven or discarded",
		"repository", d.RepoID, "sequence", d.Sequence, "error", err)
	return client.Dead(err)
}

// refuseStateful makes a dead letter of a packet whose repository has a state.
func (m *Mirror) refuseStateful(ctx context.Context, d *client.Delivery) error {
	if m.cfg.IsStateful == nil {
		return nil
	}
	switch stateful, err := m.cfg.IsStateful(ctx, d.RepoID); {
	case err != nil:
		return client.Uncharged(client.RetryAfter(err, noTargetDelay))
	case stateful:
		m.cfg.Logger.Error("the repository is not forwarded", "repository", d.RepoID, "error", errStateful)
		return client.Dead(errStateful)
	}
	return nil
}

// targetPacket builds the packet for the target. A packet without an id gets one from generatedID.
func (m *Mirror) targetPacket(ctx context.Context, d *client.Delivery, route string) (*client.Packet, error) {
	p := &client.Packet{
		RepoID: d.RepoID, Content: d.Content, PacketID: d.PacketID, Priority: d.Priority,
		ContentEncoding: d.ContentEncoding, Kind: d.Kind, CreatedAt: d.CreatedAt, Traceparent: d.Traceparent, Cost: d.Cost,
		IDWindow: d.IDWindow, ForgetIdle: d.ForgetIdle, Metadata: make(map[string]string, len(d.Metadata)+1),
		FirstWins: true, // a refusal would block the lane, so resolveConflict handles a conflict
	}
	p.Origin, p.Root = cmp.Or(d.Origin, wire.FormatPlace(m.cfg.SourceID, d.Sequence)), m.rootOf(d)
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
			return nil, errExpired // the source makes it a dead letter at the next attempt
		}
	}
	return p, nil
}

// rootOf returns the reference to the original packet that d descends from. Both clusters must compute d's age from that same packet.
func (m *Mirror) rootOf(d *client.Delivery) string {
	switch {
	case strings.HasPrefix(d.Root, "/"):
		return m.cfg.SourceID + d.Root
	case d.Root == "" && d.Depth > 0:
		return wire.UnknownRoot
	case d.Root == "" && d.Origin == "" && d.FirstSequence != d.Sequence:
		return wire.FormatPlace(m.cfg.SourceID, d.FirstSequence)
	}
	return d.Root
}

// resolveConflict is called if the target already has different content under a packet's id. It resends the packet under a generated id,
// after the rest of the batch. Without a new id, the target would drop the packet as a duplicate.
func (m *Mirror) resolveConflict(ctx context.Context, d *client.Delivery, p *client.Packet) (r client.Receipt, err error) {
	if p.PacketID, err = m.generatedID(ctx, d); err != nil {
		return r, err
	}
	m.cfg.Logger.Warn("the target has different content under this packet id, so the packet gets a new id",
		"repository", d.RepoID, "sequence", d.Sequence, "packet_id", d.PacketID, "new_id", p.PacketID)
	return m.cfg.Target.Publish(ctx, p)
}

// generatedID derives a stable id from the source cluster and the sequence. Two source repositories
// whose names differ only in spelling may be one repository on the target. Each spelling then gets
// its own ids, or the packets of one would count as duplicates of the other's.
func (m *Mirror) generatedID(ctx context.Context, d *client.Delivery) (string, error) {
	id := fmt.Sprintf("%s%s/%d", wire.MirrorIDPrefix, m.cfg.SourceID, d.Sequence)
	name, err := m.cfg.Target.ResolveRepository(ctx, d.RepoID)
	switch {
	case client.ErrorCode(err) == client.CodeInvalidArgument: // the target gives the reason when the packet is sent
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
	return slices.Contains(strings.Split(route, ","), cluster)
}
