package split

import (
	"context"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/space"
)

// Room is the disk space in bytes that the split of one partition needs.
type Room struct {
	// Kept is the size of the payloads that move from the log to the state. The log's files also hold other partitions' packets, so
	// deleting the parent may free none of them before the doubling ends. The same holds for the tables that the parent shares.
	Kept int64
	// Passing is the rest, which is free again once the parent is deleted.
	Passing int64
}

// maxSharedTableBytes is about how much of a partition lies in tables that also hold its neighbours. Only a compaction frees that.
const maxSharedTableBytes = 4 << 20

// EstimateRoom returns about the space for the split of a partition whose payloads have the given size.
func EstimateRoom(state *storage.State, parent repository.PartitionID, payloads int64) Room {
	inState, inLog := measure(state, parent, payloads)
	room := Room{Kept: inLog + min(inState/2, maxSharedTableBytes), Passing: inState + stepBytes}
	if state.InstallCopies() {
		room.Passing += inState + inLog
	}
	return room
}

// measure returns about the size of both children, divided by where the parent stores these bytes.
func measure(state *storage.State, parent repository.PartitionID, payloads int64) (inState, inLog int64) {
	all, _ := state.EstimateDiskUsage(repository.KeyRange(parent)) // 0 after an error, which the copy then reports
	spill, _ := state.EstimateDiskUsage(repository.SpillRange(parent))
	return max(all, spill), max(payloads-spill, 0)
}

// estimateBytes returns about the size of both children.
func (r *round) estimateBytes() (payloads int64) {
	if e, ok := r.view.Records().(cluster.SizeEstimator); ok {
		payloads = e.EstimateBytes()
	}
	inState, inLog := measure(r.cfg.State, r.cfg.Parent, payloads)
	return inState + inLog
}

// checkRest checks that the rest of the copy fits on the disk.
func (r *round) checkRest() error {
	copied, total := r.Progress()
	return r.checkRoom(total - copied + stepBytes)
}

// checkRoom returns an error unless that many further bytes fit on the disk.
func (r *round) checkRoom(bytes int64) error {
	if !r.background && bytes <= space.SplitRestBytes {
		return nil
	}
	err := r.cfg.CheckSpace(bytes)
	r.lacksRoom = err != nil
	return err
}

// MakeRoom frees what earlier parents have left in the log's files and in the tables that they shared with other partitions.
// It does nothing unless a round has just failed for lack of room. It blocks while tables are rewritten.
func (b *Builder) MakeRoom(ctx context.Context) error {
	if !b.lacksRoom {
		return nil
	}
	b.lacksRoom = false
	b.cfg.Engine.WantRoom()
	return b.cfg.State.FreeReplaced(ctx, roomPacer{b.cfg})
}

// roomPacer is a storage.ScrubPacer for background work that stays above the disk reserve.
type roomPacer struct{ cfg BuilderConfig }

func (p roomPacer) HasRoom(bytes int64) bool { return p.cfg.CheckSpace(bytes) == nil }

func (p roomPacer) BeforeCopy(bytes int) bool {
	return p.HasRoom(int64(bytes)) && p.cfg.Engine.PaceBackground(bytes)
}

func (roomPacer) AfterRemoval(int64, time.Duration) bool { return true }
