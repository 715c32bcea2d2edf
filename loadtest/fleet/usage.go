package fleet

import (
	"io/fs"
	"path/filepath"

	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/internal/host/volume"
	"github.com/waystation/waystation/loadtest/report"
)

// processUsage returns the resource use of a running process. Values that cannot be read are marked as unknown.
func processUsage(pid int) report.Usage {
	use, ok := host.ThisSystem().Process(pid)
	if !ok {
		return report.Usage{RSSBytes: -1, CPU: -1, DiskBytes: -1}
	}
	return report.Usage{RSSBytes: use.PeakResident, CPU: use.CPU, DiskBytes: use.Written}
}

// sumUsage adds up the resource use of processes that ran at the same time. If a value is unknown for any process, its
// sum is unknown too.
func sumUsage(all ...report.Usage) (sum report.Usage) {
	for _, u := range all {
		sum.RSSBytes, sum.CPU, sum.DiskBytes = addKnown(sum.RSSBytes, u.RSSBytes), addKnown(sum.CPU, u.CPU), addKnown(sum.DiskBytes, u.DiskBytes)
	}
	return sum
}

// sumInTurn adds up the resource use of two processes that ran one after the other. For memory, it takes the larger value.
func sumInTurn(a, b report.Usage) report.Usage {
	sum := sumUsage(a, b)
	sum.RSSBytes = min(sum.RSSBytes, max(a.RSSBytes, b.RSSBytes))
	return sum
}

// addKnown returns a+b, or -1 if either value is unknown (negative).
func addKnown[T ~int64](a, b T) T {
	if a < 0 || b < 0 {
		return -1
	}
	return a + b
}

// recordUsage adds the resource use of a process that is about to exit.
func (n *Node) recordUsage() {
	n.usageMu.Lock()
	defer n.usageMu.Unlock()
	if n.runningPID != 0 {
		n.usage = sumInTurn(n.usage, processUsage(n.runningPID))
	}
	n.runningPID = 0
}

// Usage returns the resources that the node has used so far, across restarts. It does not wait for
// a fault to end.
func (n *Node) Usage() report.Usage {
	n.usageMu.Lock()
	defer n.usageMu.Unlock()
	sum := n.usage
	if n.runningPID != 0 {
		sum = sumInTurn(sum, processUsage(n.runningPID))
	}
	// The folder is in memory, or the system does not report writes: use the folder's current size.
	if sum.DiskBytes <= 0 {
		sum.DiskBytes = folderSize(n.spec.DataDir)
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
	for _, n := range f.nodes {
		n.usageMu.Lock()
		use, _ := host.ThisSystem().Process(n.runningPID) // zero if the node is down
		n.usageMu.Unlock()
		most = max(most, use.Resident)
	}
	return most
}

// LargestFolder returns the current size of the largest data folder.
func (f *Fleet) LargestFolder() (most int64) {
	for _, n := range f.nodes {
		most = max(most, folderSize(n.spec.DataDir))
	}
	return most
}

// FreeSpace returns the free bytes of the disk that holds the data folders, if they are known.
func (f *Fleet) FreeSpace() (int64, bool) { return volume.DiskFree(f.cfg.Dir) }
