package delivery

import (
	"cmp"
	"container/list"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/internal/metric"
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

func (m *workerRecord) compare(group, name string) int {
	return cmp.Or(cmp.Compare(m.groupName, group), cmp.Compare(m.name, name))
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
