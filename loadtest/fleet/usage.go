package fleet

import (
	"io/fs"
	"path/filepath"
	"time"

	"github.com/waystation/waystation/loadtest/report"
)

// usageTotals sums the resource use of a node's processes. If one process cannot be read, the
// totals are unknown: figures are omitted, never guessed.
type usageTotals struct {
	rss         int64
	cpu         time.Duration
	disk        int64
	unknown     bool
	diskUnknown bool // the system does not report the bytes written
}

// processUsage is the resource use of one process so far.
type processUsage struct {
	rss  int64 // peak, bytes
	cpu  time.Duration
	disk int64 // bytes written to disk; -1 if unknown
}

// addProcess adds the resource use of a running process.
func (u *usageTotals) addProcess(pid int) {
	s, ok := readProcessUsage(pid)
	if !ok {
		u.unknown = true
		return
	}
	u.add(s)
}

func (u *usageTotals) add(s processUsage) {
	u.rss = max(u.rss, s.rss)
	u.cpu += s.cpu
	if s.disk < 0 {
		u.diskUnknown = true
		return
	}
	u.disk += s.disk
}

// total returns the totals, including the running process unless pid is 0.
func (u usageTotals) total(pid int, dataDir string) report.Usage {
	if pid != 0 {
		u.addProcess(pid)
	}
	sum := report.Usage{RSSBytes: u.rss, CPU: u.cpu, DiskBytes: u.disk}
	if u.unknown {
		sum.RSSBytes, sum.CPU = -1, -1
	}
	// The folder is in memory, or the system does not report writes: use the folder's current size.
	if u.unknown || u.diskUnknown || u.disk == 0 {
		sum.DiskBytes = folderSize(dataDir)
	}
	return sum
}

func folderSize(dir string) (bytes int64) {
	// A running node deletes files. Ignore those that disappear during the walk.
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return nil //nolint:nilerr // as above
		}
		if info, err := entry.Info(); err == nil {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}

// LargestMemory returns the current resident bytes of the node that has the most, or 0 if unknown.
func (f *Fleet) LargestMemory() (most int64) {
	for _, n := range f.list() {
		n.usageMu.Lock()
		pid := n.runningPID
		n.usageMu.Unlock()
		if pid != 0 {
			most = max(most, readResident(pid))
		}
	}
	return most
}

// LargestFolder returns the current size of the largest data folder.
func (f *Fleet) LargestFolder() (most int64) {
	for _, n := range f.list() {
		most = max(most, folderSize(n.spec.DataDir))
	}
	return most
}

// FreeSpace returns the free bytes of the disk that holds the data folders, if they are known.
func (f *Fleet) FreeSpace() (int64, bool) { return FreeSpace(f.cfg.Dir) }
