package maintenance

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

func (p *testPartition) read(index uint64) ([]byte, error) { return p.entries[index-1], nil }

// Apply waits during a batch of the spill, so each is bounded in entries and in bytes.
func TestSpillBatchesAreBounded(t *testing.T) {
	for _, c := range []struct{ entries, size, batches int }{{spillBatchEntries - 1, 1, 1}, {spillBatchEntries, 1, 2}, {3, spillBatchBytes / 2, 2}} {
		p, batches := newTestPartition(), 0 // it has one entry already
		for range c.entries {
			p.publish(repository.PublishPacket{Raw: make([]byte, c.size)})
		}
		p.store.BeforeCommit = func() error { batches++; return nil }
		last := uint64(len(p.entries))
		reached, copied, err := NewSpiller(p).Spill(last, 1<<30, p.read)
		actorstest.Equal(t, fmt.Sprintf("%+v", c), []any{reached, err, batches, copied >= c.entries*c.size}, []any{last, nil, c.batches, true})
	}
}

func TestSpillWithoutRoomKeepsWhatItCopied(t *testing.T) {
	p := newTestPartition()
	for range 2 {
		p.publish(repository.PublishPacket{Raw: make([]byte, 5000)})
	}
	reads := 0
	reached, copied, err := NewSpiller(p).Spill(3, 1<<30, func(index uint64) ([]byte, error) {
		if reads++; index == 3 {
			return nil, storage.ErrNoRoom
		}
		return p.read(index)
	})
	actorstest.Equal(t, "reached, copied, error, reads", []any{reached, copied >= 5000, errors.Is(err, storage.ErrNoRoom), reads}, []any{uint64(2), true, true, 2})
}

func TestSpillableIndexStopsBeforeLivePackets(t *testing.T) {
	p := newTestPartition()
	p.addGroup(1, 0)
	p.publish(repository.PublishPacket{Raw: make([]byte, 5000)})
	s := NewSpiller(p)
	actorstest.Equal(t, "up to an entry without packets", actorstest.Must(s.SpillableIndex(1, false)), 1)
	for range 9 {
		p.publish(repository.PublishPacket{Raw: make([]byte, 5000)})
	}
	actorstest.Equal(t, "up to live packets", actorstest.Must(s.SpillableIndex(12, true)), 2)
}

func TestSpillerReportsFaultsWithItsPartition(t *testing.T) {
	p := newTestPartition()
	p.publish(repository.PublishPacket{Raw: make([]byte, 5000)})
	s := NewSpiller(p)
	actorstest.Equal(t, "flush", p.db.Flush(), nil)
	p.store.FailReads.Store(true)
	_, _, spillErr := s.Spill(2, 1<<20, p.read)
	for name, err := range map[string]error{
		"survey":  actorstest.ErrOf(s.SpillableIndex(2, false)),
		"plan":    actorstest.ErrOf(s.PlanSpill(2, 1<<20, func(uint64, int, int) {})),
		"spill":   spillErr,
		"durable": actorstest.ErrOf(s.Durable(p.db, 2)),
	} {
		if !errors.Is(err, storage.ErrUnavailable) || !strings.HasPrefix(err.Error(), "partition 3: ") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestDurableNeedsBothIndexes(t *testing.T) {
	s := NewSpiller(newTestPartition())
	index := func(n byte) []byte { return []byte{7: n} }
	for _, c := range []struct {
		applied, spilled []byte
		durable, fails   bool
	}{
		{index(5), index(5), true, false}, {index(4), index(5), false, false}, {index(5), index(4), false, false}, {index(5), []byte{5}, false, true},
	} {
		db := actorstest.NewState()
		b := db.NewBatchSize(64)
		b.Set(s.appliedKey, c.applied)
		b.Set(s.spilledKey, c.spilled)
		actorstest.Equal(t, "commit", b.Commit(), nil)
		durable, err := s.Durable(db, 5)
		actorstest.Equal(t, fmt.Sprintf("%+v", c), []bool{durable, err != nil}, []bool{c.durable, c.fails})
	}
}

func TestFailedSpillCommitsNothing(t *testing.T) {
	p := newTestPartition()
	for range 2 {
		p.publish(repository.PublishPacket{Raw: make([]byte, 5000)})
	}
	s := NewSpiller(p)
	_, _, err := s.Spill(3, 1<<30, func(uint64) ([]byte, error) { return nil, storage.ErrUnavailable })
	actorstest.Equal(t, "fails, durable, live bytes", []any{errors.Is(err, storage.ErrUnavailable), actorstest.Must(s.Durable(p.db, 1)), s.LiveBytes()}, []any{true, false, int64(10_000)})
}
