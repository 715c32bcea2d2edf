package split

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/storage"
)

// BuilderConfig says which partition a Builder divides.
type BuilderConfig struct {
	Engine   *cluster.Engine
	State    *storage.State
	Layout   partition.Layout // before or after the split
	Parent   partition.ID
	HashSeed uint64
	// CheckSpace returns an error unless that many further bytes fit above the disk reserve.
	CheckSpace func(bytes int64) error
	Logger     *slog.Logger
}

const (
	// The children count as caught up after a round of at most shortRound. Each longer round adds roundLeeway to that time, up to
	// slowestRound. A node that is short of CPU would otherwise never be ready, and it needs more partitions most.
	shortRound, roundLeeway, slowestRound = 250 * time.Millisecond, 100 * time.Millisecond, 2 * time.Second
	// longRound is the time since the last view after which a round is too long to pin the parent's log.
	longRound = 10 * time.Second
	// flushInterval is the least time between two flushes for short rounds. Each flush leaves a small table to compact.
	flushInterval = time.Second
	// watchBytes limits the memory for the keys that have changed since the last round.
	watchBytes = 64 << 20
)

// errOutdated means that the prepared children cannot be brought up to date.
var errOutdated = errors.New("the parent was replaced by a snapshot, or content was erased")

// Builder builds the records of a partition's two children from this node's replica. The first round copies a view of the parent.
// Each later round opens a new view, and copies the records that a storage.Watch has seen change. Until Finish, the children have no
// applied index, so they are no replica's state.
//
// Only Progress may be called concurrently. Between rounds, a Builder holds a snapshot of the parent, which delays the scrub of
// erased content. So call Advance every few seconds, and end with Finish or Discard.
type Builder struct {
	cfg   BuilderConfig
	split repository.Split

	halves    *repository.Halves // nil: nothing is prepared
	view      *cluster.StateView // the state that the children have reached
	viewedAt  time.Time
	flushedAt time.Time
	leeway    time.Duration
	lastErase uint64 // just before the first view
	watch     *storage.Watch
	carried   *storage.ChangeLog // the writes around the opening of view, which may be before or after it
	written   [2]bool            // the child's key range may have records from this Builder, and is not finished
	release   func()             // ends the hold on the parent's scrubs; nil while no child may lack an erase
	lacksRoom bool               // the last check of the disk has failed

	copied, total atomic.Int64
}

// NewBuilder returns a Builder that has not started.
func NewBuilder(cfg BuilderConfig) *Builder {
	return &Builder{cfg: cfg, split: repository.Split{Layout: cfg.Layout, Parent: cfg.Parent, HashSeed: cfg.HashSeed}}
}

// Progress returns how many bytes the first round has copied, and an estimate of their total. Both are equal after that round.
func (b *Builder) Progress() (copied, total int64) {
	copied = b.copied.Load()
	return copied, max(copied, b.total.Load())
}

// Advance runs one round as background work. caughtUp means that the round was short and the state was just flushed, so Finish would be
// quick now. After an error, or a snapshot or an erase in the parent, the children are deleted and the next round starts over.
// Neither child may have a replica on this node.
func (b *Builder) Advance(ctx context.Context) (caughtUp bool, err error) {
	if b.runs(0) || b.runs(1) {
		return false, errors.New("prepare the halves: one of them already runs")
	}
	begin, first := time.Now(), b.halves == nil
	err = b.runRound(&round{Builder: b, ctx: ctx, background: true})
	if errors.Is(err, errOutdated) {
		b.cfg.Logger.Info("preparing the split again", "group", meta.RaftGroupOf(b.cfg.Parent), "reason", err)
		return false, b.Discard()
	}
	if err != nil {
		return false, errors.Join(fmt.Errorf("prepare the halves: %w", err), b.Discard())
	}
	if first || time.Since(begin) > shortRound+b.leeway {
		b.leeway = min(b.leeway+roundLeeway, slowestRound-shortRound)
		return false, nil
	}
	if time.Since(b.flushedAt) >= flushInterval {
		err, b.flushedAt = b.cfg.State.Flush(), time.Now()
	}
	return err == nil, err
}

// Finish completes the children at the index of the parent's seal, which this node must have applied. It blocks until they are
// durable. It needs no earlier Advance, and may be repeated after an error or a crash.
//
// confs are the children's raft configurations. Pass nil for a child that has a replica on this node, running or not:
// its records are then left alone.
func (b *Builder) Finish(ctx context.Context, confs [2][]byte) error {
	r := &round{Builder: b, ctx: ctx, skip: [2]bool{confs[0] == nil || b.runs(0), confs[1] == nil || b.runs(1)}}
	for half, skip := range r.skip {
		b.written[half] = b.written[half] && !skip
	}
	if r.skip == [2]bool{true, true} {
		return b.Discard()
	}
	index, err := b.split.SealIndex(applied.Reader(b.cfg.State))
	if err != nil || index == 0 {
		return errors.Join(errors.New("finish the halves: the partition is not sealed"), err)
	}
	defer b.stop()
	if err = b.runRound(r); errors.Is(err, errOutdated) {
		if err = b.Discard(); err == nil {
			err = b.runRound(r)
		}
	}
	if err == nil {
		err = r.complete(index, confs)
	}
	if err != nil {
		return fmt.Errorf("finish the halves: %w", err)
	}
	b.written = [2]bool{}
	b.releaseScrubs()
	return nil
}

// Discard deletes the prepared children, and frees all resources. It leaves finished children alone. The Builder can be used again.
func (b *Builder) Discard() error {
	defer b.stop()
	b.copied.Store(0)
	for half, child := range b.cfg.Layout.Children(b.cfg.Parent) {
		if b.written[half] && !b.runs(half) {
			if err := Wipe(b.cfg.State, child); err != nil {
				return err
			}
		}
		b.written[half] = false
	}
	b.releaseScrubs()
	return nil
}

// holdScrubs keeps later erases in the parent from being confirmed while the children have the erased bytes.
func (b *Builder) holdScrubs() (err error) {
	if b.lastErase, err = b.split.LastErase(applied.Reader(b.cfg.State)); err == nil && b.release == nil {
		b.release = b.cfg.Engine.HoldScrubs(meta.RaftGroupOf(b.cfg.Parent), b.lastErase)
	}
	return err
}

func (b *Builder) releaseScrubs() {
	if b.release != nil {
		b.release()
		b.release = nil
	}
}

// Wipe durably deletes all records of a partition, such as those that a Builder has left in a crash. The partition must have no
// replica on this node.
func Wipe(state *storage.State, id partition.ID) error {
	lower, upper := repository.KeyRange(id)
	found := false
	err := state.Scan(lower, upper, func(_, _ []byte) bool { found = true; return false })
	if err == nil && !found { // after an error the range is replaced too, because it may be damaged
		return state.DropStage(meta.RaftGroupOf(id))
	}
	stage, err := state.NewStage(meta.RaftGroupOf(id))
	if err == nil {
		err = install(state, id, stage)
	}
	if err != nil {
		return fmt.Errorf("delete the records of group %d: %w", meta.RaftGroupOf(id), err)
	}
	return nil
}

// install replaces a partition's records with those of a stage.
func install(state *storage.State, id partition.ID, stage *storage.Stage) error {
	if err := stage.Seal(); err != nil {
		return err
	}
	lower, upper := repository.KeyRange(id)
	return state.Install(meta.RaftGroupOf(id), lower, upper)
}

func (b *Builder) child(half int) partition.ID { return b.cfg.Layout.Children(b.cfg.Parent)[half] }

func (b *Builder) runs(half int) bool {
	return slices.Contains(b.cfg.Engine.Groups(), meta.RaftGroupOf(b.child(half)))
}

// stop forgets what is prepared.
func (b *Builder) stop() {
	if b.watch != nil {
		b.watch.Close()
	}
	b.view.Close()
	b.halves, b.view, b.watch, b.carried = nil, nil, nil, nil
}

func (b *Builder) runRound(r *round) error {
	if b.halves == nil {
		return r.copyAll()
	}
	return r.catchUp()
}
