// Package machine measures how busy the whole machine is, so that a result can name its bottleneck. It
// needs no help from the measured programs, and includes the load generator and the kernel.
package machine

import (
	"context"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/host"
)

// Use is the machine's CPU and disk use in a period. It is zero if unknown, as on systems other than Linux.
type Use struct {
	// Busy is the share of all cores' time that was not idle, from 0 to 1. It includes the time that
	// a hypervisor took.
	Busy float64
	// Written and Read are the bytes per second of all disks.
	Written, Read float64
}

// Watch blocks until the given period ends, and returns the CPU and disk use during it. If the period has already begun, it measures from now.
func Watch(ctx context.Context, from, to time.Time) Use {
	root := host.ThisSystem().Root
	cadence.Sleep(ctx, time.Until(from))
	before, begin := Read(root), time.Now()
	cadence.Sleep(ctx, time.Until(to))
	return Read(root).Since(before, time.Since(begin))
}

// Counters are the kernel's totals since the machine started.
type Counters struct{ ticks, idleTicks, writtenKiB, readKiB float64 }

// Read reads the counters from the proc folder of the given file system.
func Read(root fs.FS) (c Counters) {
	// Skip the later columns, because they hold guest time, which the first columns already include.
	const idle, ioWait, columns = 3, 4, 8
	for i, ticks := range numbers(root, "proc/stat", "cpu") {
		if i < columns {
			c.ticks += ticks
		}
		if i == idle || i == ioWait {
			c.idleTicks += ticks
		}
	}
	if out, in := numbers(root, "proc/vmstat", "pgpgout"), numbers(root, "proc/vmstat", "pgpgin"); len(out) > 0 && len(in) > 0 {
		c.writtenKiB, c.readKiB = out[0], in[0]
	}
	return c
}

// Since returns the CPU and disk use between an earlier reading and c.
func (c Counters) Since(before Counters, elapsed time.Duration) Use {
	if c.ticks <= before.ticks {
		return Use{}
	}
	return Use{
		Busy:    1 - (c.idleTicks-before.idleTicks)/(c.ticks-before.ticks),
		Written: (c.writtenKiB - before.writtenKiB) * 1024 / elapsed.Seconds(),
		Read:    (c.readKiB - before.readKiB) * 1024 / elapsed.Seconds(),
	}
}

// numbers finds the line of a file that starts with the given name, and returns the numbers in that line.
func numbers(root fs.FS, file, name string) (all []float64) {
	text, _ := fs.ReadFile(root, file) // treat a missing file as empty
	for line := range strings.Lines(string(text)) {
		if rest, found := strings.CutPrefix(line, name+" "); found {
			for field := range strings.FieldsSeq(rest) {
				n, _ := strconv.ParseFloat(field, 64)
				all = append(all, n)
			}
		}
	}
	return all
}
