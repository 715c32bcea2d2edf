// Package idfill writes made-up packet ids into a state database, so that the load test can start
// with a full dedup window. Production code does not import it.
package idfill

import (
	"errors"
	"fmt"
	"iter"
	"strconv"
	"sync"
	"time"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

// fillSpan is the age of the oldest made-up id. With a dedup window of an hour, no id expires in
// the first ten minutes.
const fillSpan = 50 * time.Minute

// Fill writes ids packet ids into state, which must not be in use. They look as if they had arrived
// evenly over repos repositories until nowMs. Fill skips partitions that already have ids, and
// returns the number written.
func Fill(state *storage.State, partitions, repos, ids int, nowMs int64) (written int, err error) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	turn := make(chan struct{}, 2)
	for i := range partitions {
		turn <- struct{}{}
		wg.Go(func() {
			defer func() { <-turn }()
			f := partitionFiller{id: repository.PartitionID(i), state: state, repos: repos/partitions + 1}
			n := ids*(i+1)/partitions - ids*i/partitions
			filled, fault := f.run(n, nowMs)
			mu.Lock()
			defer mu.Unlock()
			if filled {
				written += n
			}
			if fault != nil {
				err = errors.Join(err, fmt.Errorf("fill partition %d: %w", i, fault))
			}
		})
	}
	wg.Wait()
	return written, errors.Join(err, state.Flush())
}

// partitionFiller fills one partition. It generates the ids in sorted order, and installs them directly as
// tables.
type partitionFiller struct {
	id    repository.PartitionID
	state *storage.State
	repos int
	buf   []byte
}

func (f *partitionFiller) run(ids int, nowMs int64) (filled bool, err error) {
	m, err := repository.New(f.id, applied.Reader(f.state), repository.Options{})
	if err != nil || ids == 0 {
		return false, err
	}
	group := storage.RaftGroupID(f.id) + 1
	stage, err := f.state.NewStage(group)
	if err != nil {
		return false, err
	}
	var eff repository.Effects
	startMs := nowMs - fillSpan.Milliseconds()
	filled, err = m.ImportIDs(startMs, nowMs, f.spread(ids, startMs), stage.Add, &eff)
	if err != nil || !filled {
		return false, errors.Join(err, stage.Discard())
	}
	if err := stage.Seal(); err != nil {
		return false, err
	}
	lower, upper := m.IDRange()
	if err := f.state.Install(group, lower, upper); err != nil {
		return false, err
	}
	return true, applied.Commit(f.state, &eff)
}

// spread returns the source of ids for ImportIDs. It spreads total ids evenly over the fillSpan
// that begins at startMs.
func (f *partitionFiller) spread(total int, startMs int64) func(fromMs, toMs int64) iter.Seq[repository.ImportedID] {
	countBefore := func(ms int64) int { return int(int64(total) * (ms - startMs) / fillSpan.Milliseconds()) }
	return func(fromMs, toMs int64) iter.Seq[repository.ImportedID] {
		done := countBefore(fromMs)
		n := countBefore(toMs) - done
		return func(yield func(repository.ImportedID) bool) {
			for i := range n {
				repo, id := f.next(i, n)
				if !yield(repository.ImportedID{
					Repo: repo, ID: id, Seq: repository.Seq(done + i + 1), ContentCRC: uint32(i),
					AtMs: fromMs + (toMs-fromMs)*int64(i)/int64(n),
				}) {
					return
				}
			}
		}
	}
}

// next returns the repository and the id number i of n. They have typical lengths, and the id ends
// pseudo-randomly.
func (f *partitionFiller) next(i, n int) (string, []byte) {
	repo := fmt.Appendf(f.buf[:0], "earlier/partition-%02d/repo-%06d", f.id, i*f.repos/n)
	at := len(repo)
	f.buf = strconv.AppendUint(repo, 1<<40+uint64(i), 16)
	f.buf = strconv.AppendUint(append(f.buf, '.'), (uint64(i)+1)*0x9e3779b97f4a7c15|1<<63, 16)
	return string(f.buf[:at]), f.buf[at:]
}
