package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/event"
	"github.com/waystation/waystation/node/member"
)

// Free space is measured once a second, and more often as soon as a fast writer could use up most of the
// reserve by then.
const (
	diskPollInterval       = time.Second
	scarceDiskPollInterval = 100 * time.Millisecond
	scarceReserveFactor    = 8 // so many times the reserve are left
)

// hardReserveDivisor of the reserve is the hard reserve: with less, a follower acknowledges
// nothing and this node leads nothing. The ballast is of the same size.
const hardReserveDivisor = 4

// diskMonitor knows how much may still be written where the data folder is. The other nodes
// hear of it in heartbeats: a partition takes packets as long as a majority of its
// voters is above the reserve. Settlements and expiry, which make room, always go on.
type diskMonitor struct {
	dir              string
	reserve          int64 // bytes
	measure          func(dir string) (free int64, known bool)
	free             atomic.Int64 // bytes; -1: unknown
	belowReserve     atomic.Bool
	belowHardReserve atomic.Bool
	quotaReached     atomic.Bool // less may be written than is free: there is no ballast then
	logger           *slog.Logger
	// makeRoom is called every time that too little is found to be free. It does not block.
	makeRoom func()
}

func newDiskMonitor(dir string, reserve int64, measure func(string) (int64, bool), logger *slog.Logger, reg prometheus.Registerer) (*diskMonitor, error) {
	d := &diskMonitor{dir: dir, reserve: reserve, measure: measure, logger: logger}
	free := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "waystation_disk_free_bytes", Help: "Free space on the data folder's file system; -1 where it cannot be measured.",
	}, func() float64 { return float64(d.free.Load()) })
	reserved := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "waystation_disk_reserve_bytes", Help: "This node's --disk-reserve: publishing stops when a majority of voters has less free.",
	}, func() float64 { return float64(reserve) })
	if err := errors.Join(reg.Register(free), reg.Register(reserved)); err != nil {
		return nil, err
	}
	d.poll()
	return d, nil
}

// watch measures until ctx ends.
func (d *diskMonitor) watch(ctx context.Context) {
	tick := time.NewTimer(0)
	defer tick.Stop()
	var lastReclaim time.Time // room was, last
	for {
		select {
		case <-tick.C:
			d.poll()
			if now := time.Now(); d.belowReserve.Load() && now.Sub(lastReclaim) >= diskPollInterval {
				lastReclaim = now
				d.makeRoom()
			}
			tick.Reset(cadence.Until(time.Now(), d.pollInterval()))
		case <-ctx.Done():
			return
		}
	}
}

// pollInterval is how often to look.
func (d *diskMonitor) pollInterval() time.Duration {
	if free := d.free.Load(); free >= 0 && free < scarceReserveFactor*d.reserve {
		return scarceDiskPollInterval
	}
	return diskPollInterval
}

func (d *diskMonitor) poll() {
	free, known := d.measure(d.dir)
	if !known {
		d.free.Store(-1)
		return
	}
	d.free.Store(free)
	low, hard := free < d.reserve, free < d.reserve/hardReserveDivisor
	if wasLow, wasHard := d.belowReserve.Swap(low), d.belowHardReserve.Swap(hard); low != wasLow || hard != wasHard {
		d.logger.Warn("disk space", slog.Int64("free_bytes", free), slog.Int64("reserve_bytes", d.reserve), slog.Int64("free_inodes", freeInodes(d.dir)),
			slog.Bool("publishing_stopped", low), slog.Bool("acknowledging_stopped", hard), d.event(free))
	}
	if err := d.ensureBallast(free); err != nil {
		d.logger.Warn("cannot create the ballast file: the disk may fill up completely", slog.Any("error", err))
	}
}

// event describes the state that the disk has just entered.
func (d *diskMonitor) event(free int64) slog.Attr {
	space := fmt.Sprintf("%d MiB are free in %s, and --disk-reserve is %d MiB", free/mib, d.dir, d.reserve/mib)
	switch {
	case d.belowHardReserve.Load():
		return event.DiskFull.Because(space + ": the node acknowledges nothing and hands its leaderships over; free disk space")
	case d.belowReserve.Load():
		return event.DiskLow.Because(space + ": packets are refused unless a majority of voters has space; free disk space")
	}
	return event.DiskOK.Because(space)
}

// reportedHeadroom is the headroom that the other nodes hear of.
func (d *diskMonitor) reportedHeadroom() int64 {
	if d.full() {
		return member.DiskFull
	}
	return d.headroom()
}

// headroom is how many bytes may be written until the reserve begins, negative
// under it.
func (d *diskMonitor) headroom() int64 {
	if free := d.free.Load(); free >= 0 {
		return free - d.reserve
	}
	return 1<<63 - 1
}

// knownHeadroom is headroom, if the free space can be measured.
func (d *diskMonitor) knownHeadroom() (bytes int64, known bool) {
	return d.headroom(), d.free.Load() >= 0
}

// spillAllowance is how many bytes may be copied to make room: a quarter of what is above the hard reserve, as
// tables are written twice, and the log is cut only then. Under it little is left, which must not end:
// a single packet that waits may be in the way of all that would make room.
func (d *diskMonitor) spillAllowance() int64 {
	free, known := d.measure(d.dir)
	if !known {
		return math.MaxInt64
	}
	return max(free-d.reserve/hardReserveDivisor, free/4) / 4
}

// full says that the hard reserve is reached.
func (d *diskMonitor) full() bool { return d.belowHardReserve.Load() }

// checkSnapshotSpace says whether bytes more of a snapshot may be written.
func (d *diskMonitor) checkSnapshotSpace(bytes int64) error {
	free, known := d.measure(d.dir)
	if known && free-bytes < d.reserve {
		return fmt.Errorf("no room for a snapshot: %d bytes are free, %d of them are the reserve", free, d.reserve)
	}
	return nil
}

// problem is what the disk's state is called.
func (d *diskMonitor) problem() string {
	switch {
	case d.belowHardReserve.Load():
		return "disk full"
	case d.belowReserve.Load():
		return "disk nearly full"
	}
	return ""
}
