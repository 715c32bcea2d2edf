package disk

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"time"
)

// Speed is a disk's measured throughput and sync latency.
type Speed struct {
	// Write and Read are bytes per second, for large sequential transfers.
	Write, Read float64
	// Sync is the median time of a synced write of 4 KiB.
	Sync time.Duration
}

const (
	// A measurement transfers blocks of blockBytes. It ends after rateTime or rateBytes, whichever is reached first.
	blockBytes = 16 << 20
	rateBytes  = 512 << 20
	rateTime   = time.Second
)

// Measure measures the disk of the temporary folder, like dd with oflag=direct,sync. It blocks for
// one or two seconds.
func Measure() (s Speed, err error) {
	if s.Sync, _, err = SyncTimes(); err != nil {
		return s, err
	}
	if s.Write, s.Read, err = rates(); err != nil {
		return s, fmt.Errorf("measure the disk's rate: %w", err)
	}
	return s, nil
}

func rates() (write, read float64, err error) {
	f, err := os.CreateTemp("", "waystation-compare-")
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	file := f
	// Use direct IO if the file system supports it.
	if uncached, err := os.OpenFile(f.Name(), os.O_RDWR|direct, 0); err == nil {
		defer uncached.Close()
		file = uncached
	}
	block := make([]byte, blockBytes) // a large allocation is page-aligned, as direct IO requires
	_, _ = rand.Read(block)           // never fails
	write, size, err := transfer(rateBytes, func(at int64) error {
		_, err := file.WriteAt(block, at)
		return errors.Join(err, file.Sync())
	})
	if err != nil {
		return 0, 0, err
	}
	read, _, err = transfer(size, func(at int64) error {
		_, err := file.ReadAt(block, at)
		return err
	})
	return write, read, err
}

// transfer runs the callback for consecutive blocks. It returns the speed in bytes per second, and the total number of bytes.
func transfer(limit int64, move func(at int64) error) (rate float64, bytes int64, err error) {
	begin := time.Now()
	for ; err == nil && bytes < limit && time.Since(begin) < rateTime; bytes += blockBytes {
		err = move(bytes)
	}
	return float64(bytes) / time.Since(begin).Seconds(), bytes, err
}
