package meta

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/internal/bubble"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

// failingKV fails all reads and commits once err is set.
type failingKV struct {
	*memstore.Store
	err error
}

func (f *failingKV) Fault() error { return f.err }

func (f *failingKV) Get(key []byte) ([]byte, io.Closer, error) {
	if f.err != nil {
		return nil, nil, f.err
	}
	return f.Store.Get(key)
}

func (f *failingKV) Iter(lower, upper []byte) (storage.KVIter, error) {
	if f.err != nil {
		return nil, f.err
	}
	return f.Store.Iter(lower, upper)
}

func TestErrorsLeaveTheViewUnchanged(t *testing.T) {
	kv := &failingKV{Store: memstore.New()}
	state := storage.NewState(kv, slog.New(slog.DiscardHandler))
	defer state.Close()
	s, err := Open(state)
	if err != nil {
		t.Fatal(err)
	}
	before, short := s.View(), entryOf(initCommand(), 6, 6)
	short.Data = short.Data[:len(short.Data)-9]
	_, err = s.Apply(short)
	equal(t, "a truncated command fails", "true true", err != nil, s.ApplyToView(short) != nil)
	kv.err = storage.ErrSync
	_, _, read := s.Applied()
	_, open := Open(state)
	_, apply := s.Apply(entryOf(initCommand(), 6, 6))
	for name, err := range map[string]error{
		"Applied": read, "Open": open, "Apply": apply, "Installed": s.Installed(), "ApplyConf": s.ApplyConf(storage.Entry{Index: 6}, nil),
	} {
		equal(t, name+" fails", "true", errors.Is(err, storage.ErrSync))
	}
	equal(t, "same view", "true", s.View() == before)
}

func TestWaitForTheNextTermEndsWithTheContext(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s, proposals := memoryStore(t), 0
		s.LeaderStart(6)
		c := NewCalls(s, proposeFunc(func(uint64, []byte) (Result, error) { proposals++; return Result{}, cluster.ErrUnknown }), nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := c.RaiseFeature(ctx, 2)
		equal(t, "timed out, proposals", "true 1", errors.Is(err, context.DeadlineExceeded), proposals)
	})
}
