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
	// maxRemembered bounds the workers that a node remembers. Those that are gone make
	// room, the longest gone first.
	maxRemembered = 4096
	// rememberFor is how long a worker is remembered that holds nothing, and is
	// connected to nobody.
	rememberFor = 5 * time.Minute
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
	for k, v := range w.Metadata {
		size += len(k) + len(v)
		if k == "" || !utf8.ValidString(k) || !utf8.ValidString(v) {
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

// roster is the workers that this node knows: those that are connected to it, and
// those that hold or held leases in partitions that it leads. No other lock is taken
// under its own.
type roster struct {
	limit  int
	mono   func() time.Duration
	desc   *prometheus.Desc
	groups func() []string // see DeliveryConfig.Groups

	mu    sync.Mutex
	known map[workerKey]*member
	gone  list.List // of members without a session, the longest gone first
}

type workerKey struct {
	group repository.GroupID
	name  string
}

// member is one worker of a group. Its sessions come and go; it stays for a while.
type member struct {
	workerKey
	groupName string

	heard        atomic.Int64 // on the monotonic clock
	done, failed atomic.Uint64
	speed        speed
	tempo        tempo

	// Guarded by roster.mu.
	sessions  int
	passing   bool          // nobody comes back under its name
	place     *list.Element // in roster.gone
	goneAt    time.Duration
	variant   string
	self      *WorkerDescription // nil: it was never connected to this node, or has said good-bye
	connected int                // handles of its own here
	since     time.Duration
}

// Describe sends the one descriptor.
func (r *roster) Describe(ch chan<- *prometheus.Desc) { ch <- r.desc }

// Collect counts the workers that are connected to this node.
func (r *roster) Collect(ch chan<- prometheus.Metric) {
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

func newRoster(mono func() time.Duration) *roster {
	return &roster{
		limit: maxRemembered, mono: mono, known: map[workerKey]*member{},
		desc: prometheus.NewDesc("waystation_actors_workers", "Workers that are connected to this node.", []string{"group"}, nil),
	}
}

// enter returns the member of a new session. When there is no room for it, it counts
// as any other, and is not listed.
func (r *roster) enter(k workerKey, group string, passing bool) *member {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.prune()
	m := r.known[k]
	if m == nil {
		m = &member{workerKey: k, groupName: group, passing: passing}
		if len(r.known) >= r.limit {
			if oldest := r.gone.Front(); oldest != nil {
				r.forget(oldest)
			}
		}
		if len(r.known) < r.limit {
			r.known[k] = m
		}
	}
	m.sessions++
	if m.place != nil {
		r.gone.Remove(m.place)
		m.place = nil
	}
	return m
}

// exit ends a session's reference.
func (r *roster) exit(m *member) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m.sessions--; m.sessions > 0 || r.known[m.workerKey] != m {
		return
	}
	if m.passing {
		delete(r.known, m.workerKey)
		return
	}
	m.goneAt = r.mono()
	m.place = r.gone.PushBack(m)
}

// prune forgets who has been gone for long. The caller holds r.mu.
func (r *roster) prune() {
	limit := r.mono() - rememberFor
	for e := r.gone.Front(); e != nil && e.Value.(*member).goneAt <= limit; e = r.gone.Front() { //nolint:forcetypeassert // it has nothing else
		r.forget(e)
	}
}

func (r *roster) forget(e *list.Element) {
	m := r.gone.Remove(e).(*member) //nolint:forcetypeassert // it has nothing else
	m.place = nil
	delete(r.known, m.workerKey)
}

// drop forgets the workers of a group that was deleted.
func (r *roster) drop(g repository.GroupID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for k, m := range r.known {
		if k.group != g {
			continue
		}
		if m.place != nil {
			r.gone.Remove(m.place)
			m.place = nil
		}
		delete(r.known, k)
	}
}

// connect notes that the worker itself is at this node.
func (r *roster) connect(m *member, self *WorkerDescription, variant string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m.self, m.variant, m.since = self, variant, r.mono()
	m.connected++
	m.heard.Store(int64(m.since))
}

// disconnect notes the end of a connection. A worker that said good-bye is not missed.
func (r *roster) disconnect(m *member, goodbye bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m.connected--
	if m.self != nil && m.self.Pulls {
		m.heard.Store(int64(r.mono())) // it waited until now
	}
	if m.connected == 0 && goodbye {
		m.self = nil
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
	found := d.roster.after(&q)
	if more = len(found) > q.Limit; more {
		found = found[:q.Limit]
	}
	now := d.mono()
	out = make([]WorkerInfo, len(found))
	for i, m := range found {
		x := &out[i]
		x.Group, x.Name = m.groupName, m.name
		d.roster.mu.Lock()
		x.Self, x.Variant, x.Connected, x.Since = m.self, m.variant, m.connected > 0, now-m.since
		d.roster.mu.Unlock()
		x.Heard = max(now-time.Duration(m.heard.Load()), 0)
		x.Done, x.Failed = m.done.Load(), m.failed.Load()
		if s := d.session(m.workerKey); s != nil {
			x.Held, x.Rate = s.underLease(), s.rate()
		}
	}
	return out, more
}

// names are those that connected workers say. The caller holds r.mu.
func (r *roster) names() map[workerKey]bool {
	out := map[workerKey]bool{}
	for _, m := range r.known {
		if m.connected > 0 && m.self != nil && m.self.Name != "" {
			out[workerKey{m.group, m.self.Name}] = true
		}
	}
	return out
}

func (r *roster) after(q *WorkerQuery) (found []*member) {
	r.mu.Lock()
	r.prune()
	replaced := r.names()
	for _, m := range r.known {
		if m.place != nil && m.self != nil && replaced[workerKey{m.group, m.self.Name}] {
			continue // it holds nothing, and was started again
		}
		if (q.Group == "" || m.groupName == q.Group) && m.compare(q.AfterGroup, q.AfterName) > 0 {
			found = append(found, m)
		}
	}
	r.mu.Unlock()
	slices.SortFunc(found, func(a, b *member) int { return a.compare(b.groupName, b.name) })
	return found
}

func (m *member) compare(group, name string) int {
	return cmp.Or(cmp.Compare(m.groupName, group), cmp.Compare(m.name, name))
}

// session is the worker's, or nil.
func (d *Service) session(k workerKey) *session {
	d.mu.Lock()
	g := d.byID[k.group]
	d.mu.Unlock()
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.sessions[k.name]
}

// underLease counts the packets under the session's leases.
func (s *session) underLease() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := s.leases; l != nil; l = l.next {
		l.mu.Lock()
		n += l.batch.Held()
		l.mu.Unlock()
	}
	return n
}

// hear notes that the session's worker said something.
func (s *session) hear() { s.member.heard.Store(int64(s.g.d.mono())) }

// count notes what became of packets that the session's worker had.
func (s *session) count(settled int, kind repository.SettleKind) {
	if kind == repository.SettleRetry || kind == repository.SettleDead {
		s.member.failed.Add(1)
		settled--
	}
	s.member.done.Add(uint64(max(settled, 0)))
}
