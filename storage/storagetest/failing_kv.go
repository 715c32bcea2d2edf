package storagetest

import (
	"errors"
	"io"

	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

// ErrInjected is the error that a FailingKV returns from its failing operation.
var ErrInjected = errors.New("the store fails")

// FailingKV is an in-memory store in which one operation fails. It is not safe for concurrent use.
type FailingKV struct {
	*memstore.Store
	// Until is a countdown to the operation that fails. Each operation decrements it, so 1 selects the next operation. If it is 0, no operation fails.
	Until int
	// Failed is the name of the operation that failed.
	Failed string
	// Held is the number of values, iterators and batches that have not been released.
	Held int
}

func (f *FailingKV) step(op string) error {
	if f.Until--; f.Until != 0 {
		return nil
	}
	f.Failed = op
	return ErrInjected
}

type releaser struct{ kv *FailingKV }

func (r releaser) Close() error { r.kv.Held--; return nil }

// Get implements storage.KV.
func (f *FailingKV) Get(key []byte) ([]byte, io.Closer, error) {
	if err := f.step("Get"); err != nil {
		return nil, nil, err
	}
	v, _, err := f.Store.Get(key)
	if err != nil {
		return nil, nil, err
	}
	f.Held++
	return v, releaser{f}, nil
}

// Iter implements storage.KV.
func (f *FailingKV) Iter(lower, upper []byte) (storage.KVIter, error) {
	if err := f.step("Iter"); err != nil {
		return nil, err
	}
	it, err := f.Store.Iter(lower, upper)
	f.Held++
	return &failingIter{KVIter: it, kv: f}, err
}

// Durable implements storage.KV.
func (f *FailingKV) Durable() (storage.KVSnapshot, error) {
	if err := f.step("Durable"); err != nil {
		return nil, err
	}
	return f.Store.Durable()
}

// Flush implements storage.KV.
func (f *FailingKV) Flush() error { return errors.Join(f.step("Flush"), f.Store.Flush()) }

// Close implements storage.KV.
func (f *FailingKV) Close() error { return errors.Join(f.step("Close"), f.Store.Close()) }

// NewBatch implements storage.KV.
func (f *FailingKV) NewBatch(size int) storage.KVBatch {
	f.Held++
	return failingBatch{f.Store.NewBatch(size), f}
}

type failingBatch struct {
	storage.KVBatch
	kv *FailingKV
}

func (b failingBatch) Discard() { b.kv.Held--; b.KVBatch.Discard() }

func (b failingBatch) Commit(sync bool) error {
	b.kv.Held--
	if err := b.kv.step("Commit"); err != nil {
		return err
	}
	return b.KVBatch.Commit(sync)
}

// failingIter reports a failed move in Error only, and not again in Close.
type failingIter struct {
	storage.KVIter
	kv  *FailingKV
	err error
}

func (i *failingIter) mayMove() bool {
	if i.err == nil {
		i.err = i.kv.step("move")
	}
	return i.err == nil
}

func (i *failingIter) First() bool            { return i.mayMove() && i.KVIter.First() }
func (i *failingIter) Last() bool             { return i.mayMove() && i.KVIter.Last() }
func (i *failingIter) Next() bool             { return i.mayMove() && i.KVIter.Next() }
func (i *failingIter) SeekGE(key []byte) bool { return i.mayMove() && i.KVIter.SeekGE(key) }
func (i *failingIter) Error() error           { return i.err }

func (i *failingIter) ValueAndErr() ([]byte, error) {
	if err := i.kv.step("value"); err != nil {
		return nil, err
	}
	return i.KVIter.ValueAndErr()
}

func (i *failingIter) Close() error {
	i.kv.Held--
	return i.kv.step("iterator's Close")
}
