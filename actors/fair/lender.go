package fair

import (
	"maps"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/partition"
)

// Lender divides a pool's limits among the partitions that ask for share. It runs on the home's leader, and lasts for one term. The
// comment on Borrower describes the protocol, and lender_queue.go the order of the requests.
type Lender struct {
	pool  repository.Pool
	queue loanQueue
	calls map[Caller]*call

	proposed    []repository.Lend // the last commands; if they had no effect, they are repeated only after the next audit
	pausedUntil time.Duration
	audited     partition.Layout
	auditAt     time.Duration

	// These fields are for lender_heirs.go.
	reported     map[Caller]bool // the partitions whose use the home has recorded in this term
	retiredLoans []Caller        // the split partitions that had a loan or a debt at the last audit
}

// Caller identifies a borrower: one group in one partition.
type Caller struct {
	Group     repository.GroupID
	Partition repository.PartitionID
}

// call describes a Caller's latest call.
type call struct {
	term, number   uint64
	at             time.Duration
	last, answered bool
}

const (
	// auditEvery is how often a Lender checks the loans of all partitions.
	auditEvery = time.Second
	// If a partition makes no new call within callerExpiry, it loses its place in the queue.
	callerExpiry = CallTimeout + time.Second
)

// NewLender returns a Lender without requests. After a change of leader, the partitions ask again.
func NewLender(pool repository.Pool) *Lender {
	return &Lender{pool: pool, calls: map[Caller]*call{}, reported: map[Caller]bool{}}
}

// Put queues a request, and sets its group. It returns false if a newer request of the caller has already arrived.
func (l *Lender) Put(c Caller, q *ShareRequest, term, number uint64, now Time) bool {
	if old := l.calls[c]; old != nil && (old.term > term || old.term == term && old.number > number) {
		return false
	}
	l.calls[c], q.Group = &call{term: term, number: number, at: now.Mono, last: q.Last}, c.Group
	l.queue.Put(c.Partition, q)
	return true
}

// LendStep is what the caller must do before it calls [Lender.Next] again.
type LendStep struct {
	// Replies answer the latest calls.
	Replies []Reply
	// Notify lists the partitions that must be asked to call.
	Notify []Caller
	// Propose must be proposed in one entry, and its outcome passed to Proposed.
	Propose []repository.Lend
	// Rest means that no partition calls any more. Otherwise Wait is the time until the next step, unless a request arrives.
	Rest bool
	Wait time.Duration
}

// Next decides about the requests, from the home's applied state.
func (l *Lender) Next(m *repository.View, layout partition.Layout, now Time) (step LendStep, err error) {
	if now.Mono < l.pausedUntil {
		return LendStep{Wait: l.pausedUntil - now.Mono}, nil
	}
	maps.DeleteFunc(l.calls, func(key Caller, c *call) bool {
		gone := now.Mono-c.at >= callerExpiry || layout.IsRetired(key.Partition) // a retired partition would report its use again
		if gone {
			l.queue.Remove(key.Group, key.Partition)
		}
		return gone
	})
	stored, err := l.readHomes(m, now)
	if err != nil || len(l.calls) == 0 {
		l.auditAt = 0
		return LendStep{Rest: err == nil, Wait: retryDelay}, err
	}
	if now.Mono >= l.auditAt || layout != l.audited {
		step.Notify = l.audit(stored, layout, now)
	}
	step.Wait = auditEvery
	homes := make([]*Home, len(stored))
	for i := range stored {
		if left := stored[i].Blank.Hold.UntilMs - now.Ms; left > 0 {
			step.Wait = min(step.Wait, time.Duration(left)*time.Millisecond)
		}
		homes[i] = newHome(m, &stored[i])
	}
	lends, replies := l.queue.Plan(now.Mono, homes...)
	step.Replies, step.Wait = l.takeDueReplies(replies, now), min(step.Wait, l.queue.retryIn)
	if len(l.retiredLoans) > 0 {
		lends, step.Wait = append(lends, l.clearRetiredLoans(stored, layout)...), min(step.Wait, auditHeirsEvery)
	}
	if !slices.Equal(lends, l.proposed) {
		step.Propose, l.proposed = lends, lends
	}
	return step, nil
}

// Proposed records whether LendStep.Propose was applied.
func (l *Lender) Proposed(applied bool, now Time) {
	if !applied {
		l.proposed, l.pausedUntil = nil, now.Mono+retryDelay
	}
}

// readHomes returns the Home of each group of the pool.
func (l *Lender) readHomes(m *repository.View, now Time) ([]repository.Home, error) {
	var groups []repository.GroupID
	for key := range l.calls {
		groups = append(groups, key.Group)
	}
	slices.Sort(groups)
	for _, id := range slices.Compact(groups) {
		if c, known := m.GroupByID(id); known && c.Pool() != l.pool { // the group has moved to another home
			continue
		}
		if homes, err := m.Homes(id, now.Ms); len(homes) > 0 || err != nil {
			return homes, err
		}
		if l.pool.Shared == 0 { // the group is not active here yet, so nothing is free
			return []repository.Home{{Group: id}}, nil
		}
	}
	return nil, nil
}

func newHome(m *repository.View, h *repository.Home) *Home {
	c, _ := m.GroupByID(h.Group)
	x := &Home{Group: h.Group, Joins: h.Blank.Joins, Fairness: c.Fairness, Limit: h.Limit, Free: h.Free(), Overdrawn: h.Overdrawn(), Account: h.Account}
	x.Limit[repository.ResourceTrials] = 0
	for r, limit := range c.AllLimits() {
		if limit.Most > 0 && repository.Resource(r).HasPeriod() {
			x.Periods[r] = time.Duration(limit.Period.KeptMs()) * time.Millisecond
		}
	}
	return x
}

// takeDueReplies returns the replies to the open calls whose answer has changed or that will soon time out, and marks them as answered.
func (l *Lender) takeDueReplies(replies []Reply, now Time) []Reply {
	return slices.DeleteFunc(replies, func(x Reply) bool {
		c := l.calls[x.Caller]
		l.reported[x.Caller] = true // a request gets a reply only once its debt is applied
		if c.answered || !x.Due && now.Mono-c.at < pollWait-auditEvery {
			return true
		}
		if c.answered = true; c.last {
			l.queue.Remove(x.Group, x.Partition)
		}
		return false
	})
}

// audit schedules the next audit, and returns the partitions that have a loan or a debt but have stopped calling. That happens if a
// partition's leader was replaced before it learned of a loan, or before it could report a returned loan or a refund.
func (l *Lender) audit(homes []repository.Home, layout partition.Layout, now Time) (silent []Caller) {
	l.auditAt, l.audited, l.proposed, l.retiredLoans = now.Mono+auditEvery, layout, nil, nil
	for i := range homes {
		for id := range layout.Live() {
			if key := (Caller{homes[i].Group, id}); l.isSilent(key) && hasLoanOrDebt(&homes[i], id) {
				silent = append(silent, key)
			}
		}
		silent = append(silent, l.findRetiredLoans(&homes[i], layout)...)
	}
	if len(l.retiredLoans) > 0 {
		l.auditAt = now.Mono + auditHeirsEvery
	}
	return silent
}

// isSilent reports whether no further call is expected from a partition.
func (l *Lender) isSilent(key Caller) bool {
	c := l.calls[key]
	return c == nil || c.last && c.answered
}
