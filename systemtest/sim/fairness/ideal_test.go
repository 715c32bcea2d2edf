package fairness

import (
	"cmp"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// ideal is a naive scheduler that sees the whole cluster at once, and needs no time for a message or a commit. At each tick it starts
// packets until nothing more fits:
//
//  1. A packet can start if it is the first of its repository, its group has an idle handler, and its tenant has room and is not paused.
//  2. Among those, the priorities take turns by 16:4:1, then the groups, then the tenants by weight, then a tenant's repositories.
//  3. If the group's limits have no room for that packet, nothing passes it. Several groups have only a shared limit.
//  4. A group's window is used evenly, because a tenant whose repositories are busy would miss a burst. All workloads use it up.
//  5. Such a tenant keeps its turn, and then starts at once. The others make up for that.
//
// It knows which packets will fail, and never starts them.
type ideal struct {
	w       *workload
	now     time.Duration
	history []delivery
	ledger  ledger

	lanes   map[laneKey]*idealLane
	queues  map[queueKey]*idealQueue
	active  []*idealQueue // those with a lane that can start
	running []delivery
	idle    []int // handlers, by group
	turns   map[any]*turn

	saving  *idealQueue              // see rule 3
	pacedTo map[*meter]time.Duration // rule 4 allows the next packet then
}

const tick = 10 * time.Millisecond

func (w *workload) tick() time.Duration { return max(tick, w.period/500) }

type laneKey struct {
	group int
	repo  string
}

type idealLane struct {
	jobs  []job // the first may be running
	since time.Duration
}

type queueKey struct {
	group    int
	priority repository.Priority
	tenant   string
}

// idealQueue has a tenant's lanes of one priority that can start, oldest first.
type idealQueue struct {
	queueKey
	lanes   []*idealLane
	turns   [3]*turn // of its priority, its group and its tenant
	meters  []*meter
	weight  float64
	waiting int           // packets
	blocked time.Duration // the tenant has no room until then
}

// rejoin takes away the credit for a time in which the tenant had no work or no room. As in weighted fair queueing, its next turn
// is then one step after the clock.
func (q *idealQueue) rejoin() {
	q.turns[2].next = max(q.turns[2].next, q.turns[2].among.served+1/q.weight)
}

// turn is a place in a weighted rotation.
type turn struct {
	next, served float64
	among        *turn // its field `served` is the clock of the rotation
}

func (t *turn) due() float64 { return max(t.next, t.among.served) }

func (t *turn) take(from, step float64) { t.among.served, t.next = t.due(), from+step }

// runIdeal continues a history from the time at which the comparison starts, and returns the whole of it. All periods and handlers take
// `slower` times as long.
func runIdeal(w *workload, past []delivery, slower float64) []delivery {
	s := &ideal{
		w: w, now: compareFrom, ledger: ledger{w, slower, map[scope]*meter{}}, lanes: map[laneKey]*idealLane{}, queues: map[queueKey]*idealQueue{},
		turns: map[any]*turn{nil: {}}, pacedTo: map[*meter]time.Duration{},
		idle: slices.Repeat([]int{w.handlers}, len(w.groups)),
	}
	started := map[job]bool{}
	for _, d := range past {
		if d.from < s.now && !d.fails {
			started[d.job] = true
			t := s.queueOf(d.job).turns[2]
			t.next = t.due()
			s.start(d)
			if d.to > s.now {
				s.lanes[laneKey{d.group, d.repo}] = &idealLane{jobs: []job{d.job}}
			}
		}
	}
	for packets := w.packets; s.now < w.end; s.now += w.tick() {
		s.finish()
		for ; len(packets) > 0 && packets[0].at <= s.now; packets = packets[1:] {
			for g := range w.groups {
				if j := (job{g, packets[0]}); !started[j] && !j.fails {
					s.arrive(j)
				}
			}
		}
		s.schedule()
	}
	return s.history
}

func (s *ideal) arrive(j job) {
	key := laneKey{j.group, j.repo}
	l := cmp.Or(s.lanes[key], &idealLane{})
	if s.lanes[key], l.jobs = l, append(l.jobs, j); len(l.jobs) == 1 {
		s.enqueue(l)
	}
	if q := s.queueOf(j); q.waiting == 0 {
		q.rejoin()
	}
	s.queueOf(j).waiting++
}

func (s *ideal) enqueue(l *idealLane) {
	q := s.queueOf(l.jobs[0])
	if l.since, q.lanes = s.now, append(q.lanes, l); len(q.lanes) == 1 {
		s.active = append(s.active, q)
	}
}

func (s *ideal) queueOf(j job) *idealQueue {
	key := queueKey{j.group, j.priority, j.tenant}
	q := s.queues[key]
	if q == nil {
		q = &idealQueue{queueKey: key, meters: s.ledger.of(j.group, j.tenant), weight: float64(s.w.groups[j.group].WeightOf(j.tenant))}
		among := s.turns[nil]
		for i, name := range []any{j.priority, queueKey{j.group, j.priority, ""}, key} {
			s.turns[name] = cmp.Or(s.turns[name], &turn{among: among})
			q.turns[i], among = s.turns[name], s.turns[name]
		}
		s.queues[key] = q
	}
	return q
}

func (s *ideal) finish() {
	s.running = slices.DeleteFunc(s.running, func(d delivery) bool {
		if d.to > s.now {
			return false
		}
		l := s.lanes[laneKey{d.group, d.repo}]
		if s.idle[d.group]++; len(l.jobs) > 1 {
			defer s.enqueue(l)
		}
		l.jobs = l.jobs[1:]
		return true
	})
}

func (s *ideal) start(d delivery) {
	q := s.queueOf(d.job)
	q.turns[0].take(q.turns[0].due(), float64(uint(1)<<(2*d.priority)))
	q.turns[1].take(q.turns[1].due(), float64(d.cost))
	q.turns[2].take(q.turns[2].next, float64(d.cost)/q.weight)
	for _, m := range s.ledger.of(d.group, "") {
		s.pacedTo[m] = max(s.pacedTo[m], d.from-s.w.tick()) + m.period*time.Duration(m.need(d.packet))/time.Duration(m.most)
	}
	s.history = append(s.history, d)
	if s.ledger.add(d); d.to > s.now {
		s.running = append(s.running, d)
		s.idle[d.group]--
	}
}

func (s *ideal) schedule() {
	for q := s.next(); q != nil; q = s.next() {
		j, behind := q.lanes[0].jobs[0], q.turns[2].next < q.turns[2].due()
		for _, m := range s.ledger.of(q.group, "") {
			if behind && m.period > 0 && q.lanes[0].since == s.now {
				continue
			}
			if s.pacedTo[m] > s.now && m.period > 0 {
				return
			}
			if s.roomAt(m, j) > s.now {
				s.saving = q
				return
			}
		}
		if s.saving, q.waiting, q.lanes = nil, q.waiting-1, q.lanes[1:]; len(q.lanes) == 0 {
			s.active = slices.DeleteFunc(s.active, func(x *idealQueue) bool { return x == q })
		}
		s.start(delivery{j, s.now, s.now + time.Duration(float64(j.takes)*s.ledger.slower).Round(tick)})
	}
}

// next returns the queue whose turn it is, or nil.
func (s *ideal) next() (best *idealQueue) {
	if q := s.saving; q != nil && !s.w.isPaused(q.tenant, s.now) {
		return q
	}
	for _, q := range s.active {
		if q.blocked > s.now || s.w.isPaused(q.tenant, s.now) {
			q.rejoin()
			continue
		}
		if s.idle[q.group] <= 0 || best != nil && !q.precedes(best) {
			continue
		}
		for _, m := range q.meters {
			q.blocked = max(q.blocked, s.roomAt(m, q.lanes[0].jobs[0]))
		}
		if q.blocked <= s.now {
			best = q
		}
	}
	return best
}

func (q *idealQueue) precedes(other *idealQueue) bool {
	switch {
	case q.priority != other.priority:
		return cmp.Or(cmp.Compare(q.turns[0].due(), other.turns[0].due()), cmp.Compare(q.priority, other.priority)) < 0
	case q.group != other.group:
		return cmp.Or(cmp.Compare(q.turns[1].due(), other.turns[1].due()), cmp.Compare(q.group, other.group)) < 0
	}
	return cmp.Or(cmp.Compare(q.turns[2].next, other.turns[2].next), cmp.Compare(q.lanes[0].since, other.lanes[0].since)) < 0
}

// roomAt returns a time before which a limit has no room for the job.
func (s *ideal) roomAt(m *meter, j job) time.Duration {
	if used, frees := m.used(s.now, s.now); used+m.need(j.packet) > m.most {
		return frees
	}
	return 0
}
