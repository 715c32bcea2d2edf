package mover

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/storage"
)

// Config holds the timings and the lag limit of a Mover.
type Config struct {
	// AliveFor is how long a replica counts as alive after it was seen active. It must exceed the
	// election timeout.
	AliveFor time.Duration
	// StableAfter is how long a replica must be alive before it becomes a voter or the leader.
	StableAfter time.Duration
	// TransferInterval is the minimum time between two leadership transfers.
	TransferInterval time.Duration
	// MaxLag is how many entries a replica may be behind the commit index and still count as caught
	// up. It allows for the entries in flight under load.
	MaxLag uint64
}

// DefaultConfig suits election timeouts of 0.5 to 1 s.
func DefaultConfig() Config {
	return Config{AliveFor: 1500 * time.Millisecond, StableAfter: time.Second, TransferInterval: 5 * time.Second, MaxLag: 32}
}

// Input is a raft group as its leader sees it. The Mover does not modify it.
type Input struct {
	Group storage.RaftGroupID
	// View is this node's view of meta.
	View *meta.View
	// Self is the leader's replica and Term is its term. The first entry of Term must be applied,
	// or Conf may lack changes of an earlier leader.
	Self storage.ReplicaID
	Term uint64
	// Conf is the applied configuration.
	Conf replica.Conf
	// Commit is the commit index.
	Commit uint64
	// Progress is the replication progress of the other replicas.
	Progress []replica.Progress
	// Snapshots lists the snapshots that the leader is sending, or that wait to be sent.
	Snapshots []replica.SnapshotProgress
	// Avoid lists the nodes that should not lead, for example because their clock is skewed or they
	// are about to stop. It may include this node. Draining nodes need not be listed.
	Avoid []identity.NodeID
	// Unsteady lists the nodes that were recently unreachable (see Lapses). The leadership moves to such a node only if the
	// current leader's node should not lead or is in a drained zone. The list is ignored if no zone is preferred or drained.
	Unsteady []identity.NodeID
	// Now is the time since an arbitrary fixed moment.
	Now time.Duration
}

// Kind is the type of a Step.
type Kind int

const (
	// None means that the group matches the map.
	None Kind = iota
	// Wait means that the group does not match the map, but no step is possible now.
	Wait
	// Report asks the caller to propose Step.Report to meta.
	Report
	// Change asks the caller to propose Step.Change to the group, in Input.Term.
	Change
	// Transfer asks the caller to transfer the leadership to Step.To.
	Transfer
)

// String returns the kind in one word.
func (k Kind) String() string {
	return enum.Name(k, "kind", []string{None: "none", Wait: "wait", Report: "report", Change: "change", Transfer: "transfer"})
}

// Step is the next action for the caller.
type Step struct {
	Kind   Kind
	Report *meta.ReportRaftGroup
	Change *pb.ConfChangeV2
	To     storage.ReplicaID
	// Text describes the step.
	Text string
	// WaitReasons describes what the group is waiting for, for display. Any kind of step may have it.
	WaitReasons []string
}

// StepOutcome is the result of executing a step.
type StepOutcome int

const (
	// Succeeded means that the step succeeded. A change is applied, or about to be.
	Succeeded StepOutcome = iota
	// Failed means that the step had no effect and never will.
	Failed
	// Unknown means that the step may still take effect.
	Unknown
)

// Mover plans the steps of one group. It is not safe for concurrent use. One
// Mover must plan all steps of a term.
type Mover struct {
	cfg  Config
	term uint64
	// lastActive is when each replica was last seen active. aliveSince is the start of its current
	// uninterrupted period of being alive.
	lastActive, aliveSince map[storage.ReplicaID]time.Duration

	// pending is the kind of the step in progress. A successful change stays pending until the
	// configuration differs from confBefore.
	pending       Kind
	changeApplied bool
	confBefore    replica.Conf
	// reported is the last report that was sent and has not failed; it was sent at reportedAt.
	reported   *meta.ReportRaftGroup
	reportedAt time.Duration

	lastTransferAt time.Duration
	transferTried  bool
	jointSince     time.Duration
	joint          bool
}

// New returns a Mover that has seen nothing yet.
func New(c Config) *Mover { return &Mover{cfg: c} }

// Plan returns the next step. Call it only while this replica leads; it detects a new term itself.
// After it has returned a Report, Change or Transfer, it returns Wait until Done is called.
func (m *Mover) Plan(in Input) Step {
	m.observe(&in)
	if len(in.View.DesiredReplicas(in.Group)) == 0 {
		return Step{Kind: None}
	}
	g := m.newPlanner(&in)
	if m.stepPending(&in) {
		return Step{Kind: Wait, WaitReasons: []string{g.name() + ": a step is under way"}}
	}
	if joint := in.Conf.Joint(); joint != m.joint {
		m.joint, m.jointSince = joint, in.Now
	}
	step := g.nextStep()
	step.WaitReasons = g.waitReasons
	if step.Kind == None && len(g.waitReasons) > 0 {
		step.Kind = Wait
	}
	m.markPending(&in, &step)
	return step
}

func (m *Mover) markPending(in *Input, s *Step) {
	switch s.Kind {
	case Report:
		m.reported, m.reportedAt = s.Report, in.Now
	case Change:
		m.confBefore = in.Conf
	case Transfer:
		m.lastTransferAt, m.transferTried = in.Now, true
	default:
		return
	}
	m.pending, m.changeApplied = s.Kind, false
}

// Done reports the outcome of the last step that Plan returned in term. Call it once for each step,
// however long the step takes. After a change with an Unknown outcome, the Mover plans and reports
// nothing more in this term, because the next leader may still commit the change.
func (m *Mover) Done(term uint64, o StepOutcome) {
	switch {
	case term != m.term || m.pending == None:
	case m.pending == Change && o == Succeeded:
		m.changeApplied = true
	case m.pending == Change && o == Unknown:
		// The step stays pending until the next term.
	default:
		if m.pending == Report && o != Succeeded {
			m.reported = nil
		}
		m.pending = None
	}
}

// stepPending reports whether a step is still in progress.
func (m *Mover) stepPending(in *Input) bool {
	if m.pending == Change && m.changeApplied && !in.Conf.Equal(m.confBefore) {
		m.pending = None
	}
	return m.pending != None
}

// observe records which replicas are active, and resets the Mover in a new term.
func (m *Mover) observe(in *Input) {
	if in.Term != m.term || m.lastActive == nil {
		m.term = in.Term
		m.lastActive, m.aliveSince = map[storage.ReplicaID]time.Duration{}, map[storage.ReplicaID]time.Duration{}
		m.transferTried, m.joint, m.pending, m.reported = false, false, None, nil
	}
	for _, p := range in.Progress {
		last, known := m.lastActive[p.Replica]
		if !known || in.Now-last > m.cfg.AliveFor {
			delete(m.aliveSince, p.Replica)
		}
		if !p.Active {
			continue
		}
		if _, lives := m.aliveSince[p.Replica]; !lives {
			m.aliveSince[p.Replica] = in.Now
		}
		m.lastActive[p.Replica] = in.Now
	}
	for id := range m.lastActive {
		if !slices.ContainsFunc(in.Progress, func(p replica.Progress) bool { return p.Replica == id }) {
			delete(m.lastActive, id)
			delete(m.aliveSince, id)
		}
	}
}

// isAlive reports whether a replica was seen active within Config.AliveFor.
func (m *Mover) isAlive(in *Input, id storage.ReplicaID) bool {
	_, ok := m.aliveSince[id]
	return ok || id == in.Self
}

// recentlyActive reports whether a replica was seen active within a third of Config.AliveFor. The
// latest observation alone may miss an active replica.
func (m *Mover) recentlyActive(in *Input, id storage.ReplicaID) bool {
	seen, ok := m.lastActive[id]
	return id == in.Self || ok && in.Now-seen <= m.cfg.AliveFor/3
}

// isStable reports whether a replica was recently active and has been alive for Config.StableAfter.
func (m *Mover) isStable(in *Input, id storage.ReplicaID) bool {
	since, ok := m.aliveSince[id]
	return id == in.Self || ok && m.recentlyActive(in, id) && in.Now-since >= m.cfg.StableAfter
}
