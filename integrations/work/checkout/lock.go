package checkout

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/filelock"
)

const (
	lockSuffix = ".lock"
	lockPoll   = 20 * time.Millisecond

	heartbeatInterval = time.Second
	// maxMissedHeartbeats is a count instead of a duration, because the waiting worker may have been suspended too.
	maxMissedHeartbeats = 15
)

var errLockLost = errors.New("this worker was frozen, and another one has taken over the cached clone")

// fileLock is an exclusive lock for a folder, which need not exist. The lock is held on a file next to the folder.
//
// A frozen process keeps its locks, but a time limit would also stop a long fetch. So the holder writes a random text to the file as
// a heartbeat. If the text stops changing, a waiting worker replaces the file.
type fileLock struct{ file *os.File }

// lock waits for a folder's lock until ctx ends. It takes the lock from a frozen holder.
func lock(ctx context.Context, dir string) (l *fileLock, err error) {
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil { // the user may have deleted the cache
		return nil, err
	}
	for last, missed := "", 0; ; missed++ {
		if text, _ := os.ReadFile(dir + lockSuffix); len(text) == 0 || string(text) != last {
			last, missed = string(text), 0
		} else if missed >= maxMissedHeartbeats {
			_ = os.Remove(dir + lockSuffix) // if this fails, the wait continues
		}
		interval, cancel := context.WithTimeout(ctx, heartbeatInterval)
		err = filelock.Await(interval, lockPoll, func() (_ bool, err error) {
			l, err = tryLock(dir)
			return l != nil, err
		})
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return l, err
		}
	}
}

// tryLock locks a folder without waiting. It returns nil if another goroutine or process holds the lock.
func tryLock(dir string) (*fileLock, error) {
	f, err := os.OpenFile(dir+lockSuffix, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	l := &fileLock{f}
	if locked, err := filelock.Try(f); !locked || !filelock.IsAt(f, f.Name()) {
		return nil, errors.Join(err, f.Close())
	}
	l.heartbeat()
	return l, nil
}

func (l *fileLock) heartbeat() { _, _ = l.file.WriteAt([]byte(rand.Text()), 0) } // if the disk is full, the file stays empty

// during calls f, and writes heartbeats meanwhile. If another worker takes the lock, it cancels f and returns errLockLost.
func (l *fileLock) during(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var beating sync.WaitGroup
	beating.Go(func() {
		defer cancel()
		for cadence.Sleep(ctx, heartbeatInterval) && filelock.IsAt(l.file, l.file.Name()) {
			l.heartbeat()
		}
	})
	err := f(ctx)
	cancel()
	beating.Wait()
	if !filelock.IsAt(l.file, l.file.Name()) {
		return errLockLost
	}
	return err
}

func (l *fileLock) release() {
	_ = l.file.Truncate(0) // so that a waiting worker does not take the last heartbeat for that of a frozen holder
	_ = l.file.Close()
}

// remove releases the lock, and deletes its file.
func (l *fileLock) remove() {
	err := os.Remove(l.file.Name())
	l.release()
	if err != nil { // retry after closing, because Windows cannot delete an open file
		_ = os.Remove(l.file.Name()) // if this fails too, Sweep removes the file later
	}
}
