package delivery

import (
	"time"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/refuse"
)

// WorkerDescription is what a worker says of itself as it connects.
type WorkerDescription struct {
	// Name is as in SessionConfig.
	Name string
	// Version of its program, at most 128 bytes.
	Version string
	// Weight is its share where several wait for work; 0: 1.
	Weight uint32
	// Metadata is at most 16 pairs and 4 KiB.
	Metadata map[string]string
	// HeartbeatMs, 1,000 to 600,000: it says something at least so often. 0: it
	// promises nothing.
	HeartbeatMs uint32
	// Pulls says that it comes and goes: each connection is one pull.
	Pulls bool
}

const (
	maxWorkerVersion  = 128
	maxWorkerPairs    = 16
	maxWorkerMetadata = 4 << 10
	minHeartbeatMs    = 1000
	maxHeartbeatMs    = 600_000
)

func (w *WorkerDescription) check() error {
	if w == nil {
		return nil
	}
	size := 0
	for pl, v := range w.Metadata {
		size += len(pl) + len(v)
		if pl == "" || !utf8.ValidString(pl) || !utf8.ValidString(v) {
			return refuse.Invalid("metadata", "a worker's metadata is UTF-8, and no name is empty")
		}
	}
	switch {
	case len(w.Version) > maxWorkerVersion || !utf8.ValidString(w.Version):
		return refuse.Invalid("version", "must be at most 128 bytes of UTF-8")
	case len(w.Metadata) > maxWorkerPairs || size > maxWorkerMetadata:
		return refuse.Invalid("metadata", "a worker's is at most 16 pairs and 4 KiB")
	case w.HeartbeatMs != 0 && (w.HeartbeatMs < minHeartbeatMs || w.HeartbeatMs > maxHeartbeatMs):
		return refuse.Invalid("heartbeat_ms", "must be 0 or between 1,000 and 600,000")
	}
	return nil
}

// WorkerQuery asks for workers in the order of group and name.
type WorkerQuery struct {
	// Group: only its workers; empty: those of all groups.
	Group string
	// Only those after this one.
	AfterGroup, AfterName string
	// Limit must be positive.
	Limit int
}

// WorkerInfo is a worker as this node knows it.
type WorkerInfo struct {
	Group, Name string
	// Self is what it said as it connected to this node; nil: it is connected to
	// another one.
	Self      *WorkerDescription
	Variant   string
	Connected bool
	// Since is how long ago it connected, Heard how long ago it said something.
	Since, Heard time.Duration
	// Held packets are under its leases, in partitions that this node leads; there its
	// settlements are counted, too.
	Held         int
	Done, Failed uint64
	// Rate is how many packets a second it may get from this node; 0: any number.
	Rate float64
}

// Workers lists workers that this node knows. more says that there are others after
// the last one.
func (d *Service) Workers(q WorkerQuery) (out []WorkerInfo, more bool) {
	found := d.workers.listAfter(&q)
	if more = len(found) > q.Limit; more {
		found = found[:q.Limit]
	}
	now := d.mono()
	out = make([]WorkerInfo, len(found))
	for i, m := range found {
		x := &out[i]
		x.Group, x.Name = m.groupName, m.name
		d.workers.mu.Lock()
		x.Self, x.Variant, x.Connected, x.Since = m.description, m.variant, m.connected > 0, now-m.connectedAt
		d.workers.mu.Unlock()
		x.Heard = max(now-time.Duration(m.heardAt.Load()), 0)
		x.Done, x.Failed = m.done.Load(), m.failed.Load()
		if s := d.findSession(m.workerKey); s != nil {
			x.Held, x.Rate = s.leasedPackets(), s.rate()
		}
	}
	return out, more
}

// findSession is the worker's, or nil.
func (d *Service) findSession(pl workerKey) *session {
	d.mu.Lock()
	g := d.groupsByID[pl.group]
	d.mu.Unlock()
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.sessions[pl.name]
}
