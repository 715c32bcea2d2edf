package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// RangePart is the key range [Lower, Upper), with the size of the tables that begin in it.
type RangePart struct {
	Lower, Upper []byte
	Bytes        int64
}

// SplitRange divides [lower, upper) between tables, into parts of at least partBytes except for the
// last one. Only one compaction runs at a time, so a large range must be compacted in parts: commits
// would otherwise stall behind it.
func (s *State) SplitRange(lower, upper []byte, partBytes int64) ([]RangePart, error) {
	kv, ok := s.kv.(*pebbleKV)
	if !ok {
		return []RangePart{{Lower: lower, Upper: upper}}, nil
	}
	parts, err := kv.split(lower, upper, partBytes)
	if err != nil {
		return nil, fmt.Errorf("measure state: %w", err)
	}
	return parts, nil
}

// EstimateDiskUsage estimates the disk space of the keys in [lower, upper). It includes deleted
// keys that are not compacted yet, and excludes unflushed data.
func (s *State) EstimateDiskUsage(lower, upper []byte) (int64, error) {
	kv, ok := s.kv.(*pebbleKV)
	if !ok {
		return 0, nil
	}
	n, err := kv.db.EstimateDiskUsage(lower, upper)
	if err != nil {
		return 0, fmt.Errorf("measure state: %w", kv.readErr(lower, err))
	}
	return int64(n), nil
}

// Compact frees the disk space of deleted keys in [lower, upper), which otherwise happens only
// after enough further writes. It blocks until it is done, and needs space to rewrite the live
// keys. If ctx ends, Compact returns, but running compactions continue.
func (s *State) Compact(ctx context.Context, lower, upper []byte) error {
	err := s.drain(lower, upper)
	if kv, ok := s.kv.(*pebbleKV); ok && err == nil {
		err = kv.compact(ctx, lower, upper)
	}
	if err != nil {
		return fmt.Errorf("compact state: %w", err)
	}
	return nil
}

// FreeReplaced frees the disk space of the ranges that Install has replaced. A file that also holds other ranges stays whole
// until all of those are compacted, which may never happen without writes to them. FreeReplaced skips the files for which the
// pacer has no room. It blocks until the others are rewritten. They are deleted when their last reader is closed.
//
// From then on, new tables end at StateConfig.NextBoundary. Otherwise a later call would need room to rewrite the whole state.
func (s *State) FreeReplaced(ctx context.Context, p ScrubPacer) error {
	kv, ok := s.kv.(*pebbleKV)
	if !ok {
		return nil
	}
	s.splitter.wantRoom()
	files, err := kv.virtualFiles()
	for i := 0; i < len(files) && err == nil; i++ {
		if err = kv.rewriteFile(ctx, files[i], p); errors.Is(err, ErrNoRoom) {
			err = nil
		}
	}
	if err != nil {
		return fmt.Errorf("free replaced ranges: %w", err)
	}
	return nil
}

// rewriteFile begins only if there is room for all of a file's virtual tables. A copy of some of them would only use space.
func (p *pebbleKV) rewriteFile(ctx context.Context, tables []RangePart, pacer ScrubPacer) error {
	var needed int64
	for _, t := range tables {
		s, err := p.surveyRange(t.Lower, t.Upper)
		if err != nil {
			return err
		}
		needed += s.compactionBytes
	}
	if !pacer.HasRoom(needed) {
		return ErrNoRoom
	}
	return p.rewriteParts(ctx, tables, pacer)
}

func (p *pebbleKV) compact(ctx context.Context, lower, upper []byte) error {
	return p.faults.FaultOr(p.readErr(lower, p.db.Compact(ctx, lower, upper, false)))
}

// tablesIn returns the tables of all levels that overlap [lower, upper).
func (p *pebbleKV) tablesIn(lower, upper []byte) ([]pebble.SSTableInfo, error) {
	levels, err := p.db.SSTables(pebble.WithKeyRangeFilter(lower, upper))
	return slices.Concat(levels...), p.readErr(lower, err)
}

// tableFileName returns the name of the file that holds a Pebble table. Several of Pebble's virtual tables may share one file.
func tableFileName(t *pebble.SSTableInfo) string { return t.BackingSSTNum.String() + ".sst" }

func (p *pebbleKV) split(lower, upper []byte, partBytes int64) ([]RangePart, error) {
	tables, err := p.tablesIn(lower, upper)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(tables, func(a, b pebble.SSTableInfo) int { return bytes.Compare(a.Smallest.UserKey, b.Smallest.UserKey) })
	parts := []RangePart{{Lower: lower, Upper: upper}}
	for i := range tables {
		first, last := tables[i].Smallest.UserKey, &parts[len(parts)-1]
		if last.Bytes >= partBytes && bytes.Compare(first, last.Lower) > 0 && bytes.Compare(first, upper) < 0 {
			last.Upper = bytes.Clone(first)
			parts = append(parts, RangePart{Lower: last.Upper, Upper: upper})
		}
		parts[len(parts)-1].Bytes += int64(tables[i].Size)
	}
	return parts, nil
}
