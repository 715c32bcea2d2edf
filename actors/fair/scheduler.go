package fair

import (
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// Time is one moment on two clocks: Mono is the node's monotonic clock, and Ms is log time in milliseconds.
type Time struct {
	Mono time.Duration
	Ms   int64
}

// Replica is a partition's applied state on this node.
type Replica interface {
	repository.Viewer
	// Cost returns a packet's cost. It is 1 for an unreadable packet, which is then granted and settled like any other.
	Cost(repository.Ref) uint32
}

// State is what a partition's applied state says about a group's limits.
type State struct {
	repository.Allowance
	InForce   bool                 // a limit or a hold applies
	Restraint repository.Restraint // the hold or pause of the tenant that was passed to ReadState
	view      *repository.View
}

// ReadState returns the State of a group. The tenant may be empty. An unreadable restraint counts as none, and Apply decides.
func ReadState(m *repository.View, id repository.GroupID, tenant string, nowMs int64) State {
	st := State{view: m}
	if st.Allowance, st.InForce = m.Allowance(id, nowMs); tenant != "" {
		st.Restraint, _ = m.TenantRestraint(id, tenant)
	}
	return st
}

// Scheduler chooses the lanes of one group, in all partitions that a node leads.
type Scheduler struct {
	cfg     *repository.GroupConfig
	router  Router
	windows []*Window // sorted by partition

	ready           [repository.Priorities]int // the number of lanes that stable workers may pick
	variantLanes    int
	promotedWindows int // the number of windows whose first lane is promoted

	priorities     PriorityScheduler
	tenantClock    TenantClock
	nextWindow     [repository.Priorities]int // the index in windows at which each priority's last pick ended
	nextForVariant int
	gate           tenantGate
	sharedClock    sharedClock
	trials         trials

	newLanes int // the lanes that have become pickable since the last Flush
	touched  []*Window

	priorityShares []PriorityShare // scratch space of Pick
}

// NewScheduler returns a Scheduler without windows. It keeps cfg. The router may be nil. The seed should differ from node to node.
func NewScheduler(cfg *repository.GroupConfig, router Router, seed uint64) *Scheduler {
	return &Scheduler{
		cfg: cfg, router: router, tenantClock: TenantClock{Fairness: cfg.Fairness},
		gate:        tenantGate{claims: map[string][]*claim{}, refusedSince: refusalTimes{}, seed: seed},
		sharedClock: sharedClock{node: seed, others: map[uint64]*otherNode{}},
	}
}

// SetConfig switches to cfg, which it keeps. If FairBy changes, the caller must replace the windows.
func (s *Scheduler) SetConfig(cfg *repository.GroupConfig) {
	s.cfg, s.tenantClock.Fairness = cfg, cfg.Fairness
	s.RecheckTenants()
}

// Ready returns the number of lanes that the stable workers may pick. It ignores a pause of the group.
func (s *Scheduler) Ready() (n int) {
	for _, lanes := range s.ready {
		n += lanes
	}
	return n
}

// ReadyForVariant is Ready for the variant's workers.
func (s *Scheduler) ReadyForVariant() int { return s.variantLanes }

// Effects says what the caller must do for a Window.
type Effects struct {
	Step bool // call Next of its Borrower
	Page bool // check WantsPage and NextMs
}

// Flush returns the effects of all calls since the last Flush. It visits the windows that have changed. The caller must wake as many
// waiting workers as there are new lanes, and call BeginRound if round is true.
func (s *Scheduler) Flush(visit func(*Window, Effects)) (newLanes int, round bool) {
	if len(s.touched) > 0 {
		s.noteChange()
	}
	for i, w := range s.touched {
		visit(w, w.effects)
		w.effects, w.touched, s.touched[i] = Effects{}, false, nil
	}
	newLanes, round = s.newLanes, s.gate.due
	s.touched, s.newLanes, s.gate.due = s.touched[:0], 0, false
	return newLanes, round
}
