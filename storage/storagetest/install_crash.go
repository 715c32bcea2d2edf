package storagetest

import (
	"errors"
	"fmt"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// runInstallCrash cuts the power between any two steps of a snapshot install, and repeats the
// recovery until it finishes without a crash. Log and state must then be consistent.
func runInstallCrash(t *testing.T, fresh func(t *testing.T) Disk) {
	for last := range InstallSteps() + 1 {
		t.Run(fmt.Sprintf("before step %d", last), func(t *testing.T) {
			for seed := range max(crashSeeds(8)/2, 2) {
				d := fresh(t)
				n := NewInstaller(openLog(t, d), openState(t, d))
				testkit.NoError(t, n.Prepare())
				for step := range last {
					testkit.NoError(t, n.Step(step))
				}
				d.Crash(seed)
				n.SetStores(openLog(t, d), openState(t, d))
				testkit.NoError(t, n.Check())
				// The recovery may itself be interrupted.
				testkit.NoError(t, n.Recover(int(seed%4)))
				d.Crash(seed + 100)
				n.SetStores(openLog(t, d), openState(t, d))
				testkit.NoError(t, n.Check())
				testkit.NoError(t, n.Recover(RecoverAll))
				testkit.NoError(t, n.CheckFinished())
				testkit.NoError(t, errors.Join(n.Log.Close(), n.State.Close()))
			}
		})
	}
}

const (
	installGroup = 2
	otherGroup   = 3
	oldApplied   = 9
	oldLast      = 12
	snapshotAt   = 40
	installKeys  = 50
)

// Installer installs a snapshot step by step, like the engine, and knows which outcomes are valid
// after each step. Group 2 has entries up to 12, of which 9 are applied, and the snapshot is at
// index 40. Group 3 must stay unchanged.
type Installer struct {
	Log   *raftlog.Log
	State *storage.State

	stage           *storage.Stage
	marked          bool // PutInstallMarker was started
	installed       bool // State.Install was started
	installReturned bool // State.Install has returned
	reset           bool // the log reset was started
}

// NewInstaller returns an Installer for empty stores.
func NewInstaller(l *raftlog.Log, s *storage.State) *Installer { return &Installer{Log: l, State: s} }

// SetStores continues with the stores opened after a crash.
func (n *Installer) SetStores(l *raftlog.Log, s *storage.State) { n.Log, n.State, n.stage = l, s, nil }

func groupRange(g storage.RaftGroupID) (lower, upper []byte) {
	return fmt.Appendf(nil, "%d/", g), fmt.Appendf(nil, "%d0", g)
}

// Prepare writes the initial content of both groups.
func (n *Installer) Prepare() error {
	for _, g := range []storage.RaftGroupID{installGroup, otherGroup} {
		b := n.Log.NewBatch()
		b.PutReplica(storage.ReplicaRecord{Group: g, Replica: 7, State: storage.ReplicaLive})
		b.Append(g, entries(1, oldLast, 1, 3000))
		b.SetHardState(g, storage.HardState{Term: 1, Vote: 7, Commit: oldApplied})
		if err := b.Commit(true); err != nil {
			return err
		}
		for index := uint64(1); index <= oldApplied; index++ {
			if err := n.apply(g, index); err != nil {
				return err
			}
		}
		if g == otherGroup {
			continue // its state stays unflushed
		}
		if err := n.State.Flush(); err != nil {
			return err
		}
	}
	return nil
}

func (n *Installer) apply(g storage.RaftGroupID, index uint64) error {
	b := n.State.NewBatch()
	b.Set(effectKey(g, index), data(index, 2000))
	b.Set(appliedKey(g), number(index))
	return b.Commit()
}

// InstallSteps is the number of steps.
func InstallSteps() int { return len(installSteps) }

var installSteps = []func(n *Installer) error{
	func(n *Installer) (err error) { n.stage, err = n.State.NewStage(installGroup); return err },
	(*Installer).fill,
	func(n *Installer) error { return n.stage.Seal() },
	(*Installer).mark,
	(*Installer).install,
	(*Installer).resetLog,
}

// Step carries out one step.
func (n *Installer) Step(step int) error { return installSteps[step](n) }

// fill stages the snapshot's state. "2/applied" sorts before "2/effect".
func (n *Installer) fill() error {
	err := n.stage.Add(appliedKey(installGroup), number(snapshotAt))
	for i := range uint64(installKeys) {
		err = errors.Join(err, n.stage.Add(effectKey(installGroup, i+1), data(i+1, 2500)))
	}
	return err
}

func (n *Installer) mark() error {
	n.marked = true
	b := n.Log.NewBatch()
	b.PutInstallMarker(marker())
	return b.Commit(true)
}

func marker() raftlog.InstallMarker {
	return raftlog.InstallMarker{Group: installGroup, Replica: 7, To: storage.LogPosition{Index: snapshotAt, Term: 3}}
}

func (n *Installer) install() error {
	n.installed = true
	lower, upper := groupRange(installGroup)
	err := n.State.Install(installGroup, lower, upper)
	n.installReturned = err == nil
	return err
}

func (n *Installer) resetLog() error {
	n.reset = true
	b := n.Log.NewBatch()
	b.Reset(installGroup, marker().To, storage.HardState{Term: 3, Vote: 7, Commit: snapshotAt})
	return b.Commit(true)
}

// Check returns an error unless it finds one of these: the old state and the old log; a marker, the
// old log and either state; the new state and the new log.
func (n *Installer) Check() error {
	applied, err := n.appliedState()
	if err != nil {
		return err
	}
	marked, err := n.found()
	if err != nil {
		return err
	}
	first, last := n.Log.Bounds(installGroup)
	isNew := applied == snapshotAt
	switch oldLog := first == 1 && last == oldLast; {
	case !oldLog && (first != snapshotAt+1 || last != snapshotAt):
		return fmt.Errorf("the log holds %d to %d", first, last)
	case !oldLog && (!isNew || marked || !n.reset):
		return fmt.Errorf("the log was reset, applied %d, marker %v", applied, marked)
	case oldLog && marked && !n.marked:
		return errors.New("there is a marker that nobody wrote")
	case oldLog && isNew && !marked:
		return errors.New("a new state with an old log, and no marker")
	case isNew && !n.installed:
		return errors.New("a new state that nobody installed")
	case n.installReturned && !isNew:
		return errors.New("what was installed is gone")
	case oldLog:
		return n.checkOldLog()
	}
	return nil
}

func (n *Installer) checkOldLog() error {
	es, err := n.Log.Entries(installGroup, 1, oldLast+1, 1<<40)
	if err != nil {
		return err
	}
	if len(es) != oldLast {
		return fmt.Errorf("%d entries of %d", len(es), oldLast)
	}
	return nil
}

func (n *Installer) found() (marked bool, err error) {
	all, err := n.Log.InstallMarkers()
	if err != nil || len(all) == 0 {
		return false, err
	}
	if len(all) != 1 || all[0] != marker() {
		return false, fmt.Errorf("markers: %+v", all)
	}
	return true, nil
}

// appliedState returns the applied index of the durable state, and checks its records.
func (n *Installer) appliedState() (uint64, error) {
	view, done := n.State.Durable()
	defer done()
	applied, err := numberAt(view, appliedKey(installGroup))
	if err != nil {
		return 0, err
	}
	size, want := 2000, applied
	if applied == snapshotAt {
		size, want = 2500, installKeys
	}
	var wrong error
	seen := uint64(0)
	err = view.Scan(effectKey(installGroup, 0), effectKey(installGroup, ^uint64(0)), func(k, v []byte) bool {
		seen++
		if string(k) != string(effectKey(installGroup, seen)) || string(v) != string(data(seen, size)) {
			wrong = fmt.Errorf("applied %d, record %d is %s with %d bytes", applied, seen, k, len(v))
		}
		return wrong == nil
	})
	if wrong == nil && seen != want {
		wrong = fmt.Errorf("applied %d, found %d records", applied, seen)
	}
	return applied, errors.Join(err, wrong)
}

// RecoverAll makes Recover run all of its steps.
const RecoverAll = 1 << 20

// Recover runs the startup recovery, up to the given number of steps.
func (n *Installer) Recover(steps int) error {
	all, err := n.Log.InstallMarkers()
	if err != nil {
		return err
	}
	for _, i := range all {
		applied, err := n.appliedState()
		if err != nil {
			return err
		}
		b := n.Log.NewBatch()
		if applied >= i.To.Index {
			n.reset = true
			b.Reset(i.Group, i.To, storage.HardState{Term: 3, Vote: 7, Commit: i.To.Index})
		} else {
			b.DropInstallMarker(i.Group)
		}
		if steps--; steps < 0 {
			b.Discard()
			return nil
		}
		if err := b.Commit(true); err != nil {
			return err
		}
	}
	if steps--; steps < 0 {
		return nil
	}
	return n.State.DropStage(installGroup)
}

// CheckFinished checks that log and state are consistent, that no recovery is left to do, and that both
// groups can continue.
func (n *Installer) CheckFinished() error {
	marked, err := n.found()
	if err != nil || marked || n.State.Staged(installGroup) {
		return fmt.Errorf("left: marker %v, stage %v, %w", marked, n.State.Staged(installGroup), err)
	}
	if err := n.Check(); err != nil {
		return err
	}
	for _, g := range []storage.RaftGroupID{installGroup, otherGroup} {
		if err := n.replay(g); err != nil {
			return err
		}
	}
	b := n.Log.NewBatch()
	_, last := n.Log.Bounds(installGroup)
	b.Append(installGroup, entries(last+1, last+2, 4, 100))
	if err := b.Commit(true); err != nil {
		return err
	}
	return n.State.Flush()
}

// replay applies the log's entries after the state's applied index, and checks that there is no
// gap.
func (n *Installer) replay(g storage.RaftGroupID) error {
	applied, err := numberAt(n.State, appliedKey(g))
	if err != nil {
		return err
	}
	first, last := n.Log.Bounds(g)
	if applied+1 < first || applied > last {
		return fmt.Errorf("group %d: applied %d, the log holds %d to %d", g, applied, first, last)
	}
	for applied < last {
		if _, err := n.Log.Entries(g, applied+1, applied+2, 0); err != nil {
			return err
		}
		applied++
		if err := n.apply(g, applied); err != nil {
			return err
		}
	}
	return nil
}

// InterruptLastStep makes Check accept the outcomes of a crash in the middle of the last step, which has
// started but not finished. before is a copy of the Installer from before that step.
func (n *Installer) InterruptLastStep(before Installer) { n.installReturned = before.installReturned }
