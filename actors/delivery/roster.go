package delivery

import (
	"cmp"
	"container/list"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/internal/metric"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

const (
	// maxKnownWorkers bounds the workers that a node remembers. Those that are gone make
	// room, the longest gone first.
	maxKnownWorkers = 4096
	// workerRetention is how long a worker is remembered that holds nothing, and is
	// connected to nobody.
	workerRetention = 5 * time.Minute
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

// workerRegistry is the workers that this node knows: those that are connected to it, and
// those that hold or held leases in partitions that it leads. No other lock is taken
// under its own.
type workerRegistry struct {
	limit  int
	mono   func() time.Duration
	desc   *prometheus.Desc
	groups func() []string // see DeliveryConfig.Groups

	mu    sync.Mutex
	known map[workerKey]*workerRecord
	gone  list.List // of members without a session, the longest gone first
}

type workerKey struct {
	group repository.GroupID
	name  string
}

// workerRecord is one worker of a group. Its sessions come and go; it stays for a while.
type workerRecord struct {
	workerKey
	groupName string

	heardAt      atomic.Int64 // on the monotonic clock
	done, failed atomic.Uint64
	speed        workerSpeed
	limiter      workerLimiter

	// Guarded by roster.mu.
	sessions    int
	anonymous   bool          // nobody comes back under its name
	goneElement *list.Element // in roster.gone
	goneAt      time.Duration
	variant     string
	description *WorkerDescription // nil: it was never connected to this node, or has said good-bye
	connected   int                // handles of its own here
	connectedAt time.Duration
}

// Describe sends the one descriptor.
func (r *workerRegistry) Describe(ch chan<- *prometheus.Desc) { ch <- r.desc }

// Collect counts the workers that are connected to this node.
func (r *workerRegistry) Collect(ch chan<- prometheus.Metric) {
	groups := map[string]int{}
	metric.AddZeros(groups, r.groups)
	r.mu.Lock()
	for _, m := range r.known {
		if m.connected > 0 {
			groups[m.groupName]++
		}
	}
	r.mu.Unlock()
	for group, n := range groups {
		ch <- prometheus.MustNewConstMetric(r.desc, prometheus.GaugeValue, float64(n), group)
	}
}

func newWorkerRegistry(mono func() time.Duration) *workerRegistry {
	return &workerRegistry{
		limit: maxKnownWorkers, mono: mono, known: map[workerKey]*workerRecord{},
		desc: prometheus.NewDesc("waystation_actors_workers", "Workers that are connected to this node.", []string{"group"}, nil),
	}
}

// acquire returns the member of a new session. When there is no room for it, it counts
// as any other, and is not listed.
func (r *workerRegistry) acquire(pl workerKey, group string, passing bool) *workerRecord {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.prune()
	m := r.known[pl]
	if m == nil {
		m = &workerRecord{workerKey: pl, groupName: group, anonymous: passing}
		if len(r.known) >= r.limit {
			if oldest := r.gone.Front(); oldest != nil {
				r.remove(oldest)
			}
		}
		if len(r.known) < r.limit {
			r.known[pl] = m
		}
	}
	m.sessions++
	if m.goneElement != nil {
		r.gone.Remove(m.goneElement)
		m.goneElement = nil
	}
	return m
}

// release ends a session's reference.
func (r *workerRegistry) release(m *workerRecord) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m.sessions--; m.sessions > 0 || r.known[m.workerKey] != m {
		return
	}
	if m.anonymous {
		delete(r.known, m.workerKey)
		return
	}
	m.goneAt = r.mono()
	m.goneElement = r.gone.PushBack(m)
}

// prune forgets who has been gone for long. The caller holds r.mu.
func (r *workerRegistry) prune() {
	limit := r.mono() - workerRetention
	for e := r.gone.Front(); e != nil && e.Value.(*workerRecord).goneAt <= limit; e = r.gone.Front() { //nolint:forcetypeassert // it has nothing else
		r.remove(e)
	}
}

func (r *workerRegistry) remove(e *list.Element) {
	m := r.gone.Remove(e).(*workerRecord) //nolint:forcetypeassert // it has nothing else
	m.goneElement = nil
	delete(r.known, m.workerKey)
}

// removeGroup forgets the workers of a group that was deleted.
func (r *workerRegistry) removeGroup(g repository.GroupID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for pl, m := range r.known {
		if pl.group != g {
			continue
		}
		if m.goneElement != nil {
			r.gone.Remove(m.goneElement)
			m.goneElement = nil
		}
		delete(r.known, pl)
	}
}

// connect notes that the worker itself is at this node.
func (r *workerRegistry) connect(m *workerRecord, self *WorkerDescription, variant string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m.description, m.variant, m.connectedAt = self, variant, r.mono()
	m.connected++
	m.heardAt.Store(int64(m.connectedAt))
}

// disconnect notes the end of a connection. A worker that said good-bye is not missed.
func (r *workerRegistry) disconnect(m *workerRecord, goodbye bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m.connected--
	if m.description != nil && m.description.Pulls {
		m.heardAt.Store(int64(r.mono())) // it waited until now
	}
	if m.connected == 0 && goodbye {
		m.description = nil
	}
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

// connectedNames are those that connected workers say. The caller holds r.mu.
func (r *workerRegistry) connectedNames() map[workerKey]bool {
	out := map[workerKey]bool{}
	for _, m := range r.known {
		if m.connected > 0 && m.description != nil && m.description.Name != "" {
			out[workerKey{m.group, m.description.Name}] = true
		}
	}
	return out
}

func (r *workerRegistry) listAfter(q *WorkerQuery) (found []*workerRecord) {
	r.mu.Lock()
	r.prune()
	replaced := r.connectedNames()
	for _, m := range r.known {
		if m.goneElement != nil && m.description != nil && replaced[workerKey{m.group, m.description.Name}] {
			continue // it holds nothing, and was started again
		}
		if (q.Group == "" || m.groupName == q.Group) && m.compare(q.AfterGroup, q.AfterName) > 0 {
			found = append(found, m)
		}
	}
	r.mu.Unlock()
	slices.SortFunc(found, func(a, b *workerRecord) int { return a.compare(b.groupName, b.name) })
	return found
}

func (m *workerRecord) compare(group, name string) int {
	return cmp.Or(cmp.Compare(m.groupName, group), cmp.Compare(m.name, name))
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

// leasedPackets counts the packets under the session's leases.
func (s *session) leasedPackets() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := s.leases; l != nil; l = l.next {
		l.mu.Lock()
		n += l.batch.Held()
		l.mu.Unlock()
	}
	return n
}

// markHeard notes that the session's worker said something.
func (s *session) markHeard() { s.worker.heardAt.Store(int64(s.g.d.mono())) }

// countSettled notes what became of packets that the session's worker had.
func (s *session) countSettled(settled int, kind repository.SettleKind) {
	if kind == repository.SettleRetry || kind == repository.SettleDead {
		s.worker.failed.Add(1)
		settled--
	}
	s.worker.done.Add(uint64(max(settled, 0)))
}
