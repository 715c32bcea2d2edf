package server

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/event"
	"github.com/waystation/waystation/internal/host/volume"
	"github.com/waystation/waystation/internal/metric"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/storage/space"
)

// Free space is measured once a second, and more often once a fast writer could reach the
// reserve within that time.
const (
	diskPollInterval       = time.Second
	scarceDiskPollInterval = 100 * time.Millisecond
	scarceHeadroomBytes    = 4 << 30
)

// diskMonitor tracks the free space on the data folder's file system. Heartbeats carry it to the
// other nodes. Package space says what may be written.
type diskMonitor struct {
	dir              string
	reserve          int64 // bytes
	measure          func(dir string) (free int64, known bool)
	free             atomic.Int64 // bytes, or space.Unknown
	size             atomic.Int64 // the size of the file system in bytes, or 0 if unknown
	belowReserve     atomic.Bool
	belowHardReserve atomic.Bool
	quotaReached     atomic.Bool // a quota allows less than is free; no ballast is created
	logger           *slog.Logger
	// reclaimSpace is called about once a second while free space is below the reserve. It must not
	// block.
	reclaimSpace func()
}

func newDiskMonitor(dir string, reserve int64, measure func(string) (int64, bool), logger *slog.Logger, reg prometheus.Registerer) (*diskMonitor, error) {
	d := &diskMonitor{dir: dir, reserve: reserve, measure: measure, logger: logger}
	var s metric.Set
	s.GaugeFunc("waystation_disk_free_bytes", "Free space on the data folder's file system; -1 where it cannot be measured.",
		func() float64 { return float64(d.free.Load()) })
	s.GaugeFunc("waystation_disk_reserve_bytes", "This node's --disk-reserve: publishing stops when a majority of voters has less free.",
		func() float64 { return float64(reserve) })
	if err := s.Register(reg); err != nil {
		return nil, err
	}
	d.poll()
	return d, nil
}

// watch measures the free space until ctx ends.
func (d *diskMonitor) watch(ctx context.Context) {
	var lastReclaim time.Time
	for running := true; running; running = cadence.Next(ctx, d.pollInterval(), nil) {
		d.poll()
		if now := time.Now(); d.belowReserve.Load() && now.Sub(lastReclaim) >= diskPollInterval {
			lastReclaim = now
			d.reclaimSpace()
		}
	}
}

func (d *diskMonitor) pollInterval() time.Duration {
	if d.headroom() < scarceHeadroomBytes {
		return scarceDiskPollInterval
	}
	return diskPollInterval
}

func (d *diskMonitor) poll() {
	free, known := d.measure(d.dir)
	if !known {
		d.free.Store(space.Unknown)
		return
	}
	d.free.Store(free)
	size, _ := volume.DiskSize(d.dir)
	d.size.Store(size)
	low, hard := d.room(space.Publish) < 0, d.room(space.Commit) < 0
	if wasLow, wasHard := d.belowReserve.Swap(low), d.belowHardReserve.Swap(hard); low != wasLow || hard != wasHard {
		log := d.logger.Info
		if low {
			log = d.logger.Warn
		}
		log("disk space", slog.Int64("free_bytes", free), slog.Int64("reserve_bytes", d.reserve), slog.Int64("free_inodes", volume.FreeInodes(d.dir)),
			slog.Bool("publishing_stopped", low), slog.Bool("acknowledging_stopped", hard), d.event(free))
	}
	if err := d.ensureBallast(); err != nil {
		d.logger.Warn("cannot create the ballast file: the disk may fill up completely", slog.Any("error", err))
	}
}

// event describes the state that the disk has just entered.
func (d *diskMonitor) event(free int64) slog.Attr {
	text := fmt.Sprintf("%d MiB are free in %s, and --disk-reserve is %d MiB", free/mib, d.dir, d.reserve/mib)
	switch {
	case d.belowHardReserve.Load():
		return event.DiskFull.Because(text + ": the node acknowledges nothing and hands its leaderships over; free disk space")
	case d.belowReserve.Load():
		return event.DiskLow.Because(text + ": packets are refused unless a majority of voters has space, and expiry may wait; free disk space")
	}
	return event.DiskOK.Because(text)
}

// capacity returns the size of the file system and the reserve, in bytes.
func (d *diskMonitor) capacity() (size, reserve uint64) {
	return uint64(d.size.Load()), uint64(d.reserve)
}

// reportedHeadroom returns the headroom that is sent to the other nodes.
func (d *diskMonitor) reportedHeadroom() int64 {
	if d.full() {
		return member.DiskFull
	}
	return d.headroom()
}

// headroom returns the bytes that may be written before the reserve is reached. It is negative
// below the reserve.
func (d *diskMonitor) headroom() int64 { return d.room(space.Publish) }

// knownHeadroom returns headroom, and whether the free space can be measured.
func (d *diskMonitor) knownHeadroom() (bytes int64, known bool) {
	return d.headroom(), d.free.Load() >= 0
}

// room returns how many bytes op may write. It uses the last measurement, except for the operations that write much within the reserve.
func (d *diskMonitor) room(op space.Op) int64 {
	if op == space.SpillRest || op == space.Erase {
		return d.roomNow(op)
	}
	return space.Room(op, d.free.Load(), d.reserve)
}

// roomNow is like room, but always measures.
func (d *diskMonitor) roomNow(op space.Op) int64 {
	if free, known := d.measure(d.dir); known {
		return space.Room(op, free, d.reserve)
	}
	return space.Unlimited
}

// full reports whether free space is below the hard reserve.
func (d *diskMonitor) full() bool { return d.belowHardReserve.Load() }

// checkSnapshotSpace returns an error if writing that many more bytes of a snapshot would use the
// reserve.
func (d *diskMonitor) checkSnapshotSpace(bytes int64) error {
	if room := d.roomNow(space.Copy); room < bytes {
		return fmt.Errorf("no room for a snapshot: %d bytes are free, %d of them are the reserve", room+d.reserve, d.reserve)
	}
	return nil
}

// checkSplitSpace returns an error if copying that many more bytes of a partition would use the reserve.
func (d *diskMonitor) checkSplitSpace(bytes int64) error {
	if room := d.roomNow(space.Copy); room < bytes {
		return fmt.Errorf("the copy needs %d MiB more, but only %d MiB are free above --disk-reserve: free disk space", bytes/mib+1, max(room, 0)/mib)
	}
	return nil
}

// problem describes a lack of space for the node's state, or returns "".
func (d *diskMonitor) problem() string {
	switch {
	case d.belowHardReserve.Load():
		return "disk full"
	case d.belowReserve.Load():
		return "disk nearly full"
	}
	return ""
}
