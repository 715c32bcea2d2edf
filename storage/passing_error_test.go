package storage

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage/internal/disktest"
)

// Each read of an intact table file fails in turn with an out-of-memory error. None of these errors may be reported as damaged data.
func TestWatcherTakesNoPassingErrorForDamage(t *testing.T) {
	p := newProbed(t, writtenState(t, 100))
	shared := p.w.groupRanges
	for _, ranges := range []func() []RaftGroupRange{shared, func() []RaftGroupRange { return []RaftGroupRange{{7, nil, []byte("h")}} }} {
		for n := 1; ; n++ {
			p.w.groupRanges, p.w.faults = ranges, &faultLatch{log: disktest.Quiet}
			failed, table := p.disk.FailNth(n), p.table
			table.background, table.err = true, errors.New("suspect")
			p.w.investigate(t.Context(), p.db, p.readerOptions, table)
			if *failed == "" || *failed == "close "+table.path {
				break
			}
			fault := p.w.faults.Get()
			testkit.Equal(t, fmt.Sprint(n, " ", *failed, ": reported, damage, cause"), []any{p.told, errors.Is(fault, ErrCorrupt), errors.Is(fault, syscall.ENOMEM)}, []any{[]RaftGroupID(nil), false, true})
		}
	}
}

func TestBlobFileThatCannotBeReadForNowIsNotDamaged(t *testing.T) {
	disk := disktest.NewSpyFS(t)
	disktest.Write(t, disk, "1.blob", make([]byte, 100))
	disk.Fail("read", syscall.ENOMEM)
	_, err := (&failStopFS{FS: disk, faults: &faultLatch{log: disktest.Quiet}}).Open("1.blob")
	testkit.Equal(t, "cause, damage", []bool{errors.Is(err, syscall.ENOMEM), errors.Is(err, ErrCorrupt)}, []bool{true, false})
}

// After a failed read, each block is retried separately. A block whose retry fails for lack of memory must not count as lost.
func TestBlockThatCannotBeReadForNowIsNotLost(t *testing.T) {
	disk := disktest.NewSpyFS(t)
	disktest.Write(t, disk, "1.sst", make([]byte, 100))
	f, err := (&RetryFS{FS: disk, Log: disktest.Quiet}).Open("1.sst")
	testkit.NoError(t, err)
	defer f.Close()
	reads := 0
	disk.On(func(op, name string) error {
		if op != "read" || name != "1.sst" {
			return nil
		}
		if reads++; reads <= 1+readRetries {
			return syscall.EIO
		}
		return syscall.ENOMEM
	})
	_, err = f.ReadAt(make([]byte, 100), 0)
	testkit.IsError(t, "read", err, syscall.ENOMEM)
}
