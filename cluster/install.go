package cluster

import (
	"errors"
	"fmt"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// snapshotInstall puts a snapshot in the place of a group's state and log, step by step
// as the core says. It runs beside the loops: other groups are written and
// applied meanwhile, and what is to be written of this one waits in the log
// writer. Whoever brought the snapshot waits for the answer, and keeps the
// group from being deleted meanwhile.
type snapshotInstall struct {
	engine   *Engine
	group    *group
	job      *replica.AppendJob
	snapshot *stagedSnapshot
}

func (i *snapshotInstall) run() {
	for _, step := range replica.InstallSteps() {
		if err := i.step(step); err != nil {
			i.abort(step, err)
			return
		}
	}
}

// abort stops the replica: its state and its log may be of different ages,
// which a start sorts out.
func (i *snapshotInstall) abort(step replica.InstallStep, err error) {
	i.snapshot.done <- err
	if errors.Is(err, ErrStopped) {
		return
	}
	err = fmt.Errorf("install snapshot, step %s: %w", step, err)
	if errors.Is(err, storage.ErrSync) {
		i.engine.fatal(err)
		return
	}
	i.group.fail(err)
	i.engine.writer.requests.push(logRequest{group: i.group, installDone: true})
}

func (i *snapshotInstall) step(step replica.InstallStep) error {
	switch step {
	case replica.InstallMark:
		return i.write(func(b *storage.LogBatch) {
			b.PutInstall(storage.Install{Group: i.group.id, Replica: i.group.replica, To: i.job.Install.To})
			b.PutNode(termsKey(i.group.id), i.job.Terms.Marshal())
		})
	case replica.InstallState:
		return i.replaceState()
	case replica.InstallLog:
		return i.write(func(b *storage.LogBatch) {
			b.Reset(i.group.id, i.job.Install.To, *i.job.HardState)
			b.Append(i.group.id, i.job.Entries)
		})
	case replica.InstallReload:
		return i.inApplyLoop(i.reload)
	case replica.InstallAnswer:
		i.finish()
		return nil
	}
	return fmt.Errorf("step %d is unknown", step)
}

// write has the log writer sync what stage adds.
func (i *snapshotInstall) write(stage func(*storage.LogBatch)) error {
	return i.engine.await(func(done func()) { i.engine.writer.enqueueSynced(stage, done) })
}

// inApplyLoop has the apply loop call f, once it has applied what waits.
func (i *snapshotInstall) inApplyLoop(f func() error) error {
	var err error
	if stopped := i.engine.await(func(done func()) {
		i.engine.applier.call(func() { err = f(); done() })
	}); stopped != nil {
		return stopped
	}
	return err
}

func (i *snapshotInstall) replaceState() error {
	g := i.group
	if err := i.inApplyLoop(func() error { g.installing = true; return nil }); err != nil {
		return err
	}
	lower, upper := g.sm.KeyRange()
	if err := i.engine.cfg.State.Install(g.id, lower, upper); err != nil {
		return err
	}
	durable, release := i.engine.cfg.State.Durable()
	defer release()
	return i.verifyState(durable)
}

// verifyState holds a state against what was announced.
func (i *snapshotInstall) verifyState(r storage.Reader) error {
	index, bytes, err := i.group.sm.AppliedIn(r)
	if err != nil {
		return err
	}
	conf, err := replica.ParseConf(bytes)
	if want := i.job.Install; err == nil && (index != want.To.Index || !conf.Equal(want.Conf)) {
		err = fmt.Errorf("the state is applied to %d under %v, announced was %d under %v: %w",
			index, conf, want.To.Index, want.Conf, ErrQuarantined)
	}
	return err
}

// reload runs in the apply loop.
func (i *snapshotInstall) reload() error {
	g, to := i.group, i.job.Install.To
	if err := catchPanic(g.sm.Installed); err != nil {
		return err
	}
	g.sizes.reset()
	g.appliedPos, g.conf, g.installing = to, i.job.Install.Conf, false
	g.applied.Store(to.Index)
	i.engine.applier.completeViews(g)
	g.confirmedReads.release(to.Index)
	return nil
}

// finish tells the core, and lets the log writer go on with the group behind
// that.
func (i *snapshotInstall) finish() {
	i.engine.cfg.Logger.Debug("snapshot installed", "group", i.group.id, "replica", i.group.replica,
		"index", i.job.Install.To.Index, "replicas", i.job.Install.Conf)
	i.group.post(func(in *groupInput) { in.appended = append(in.appended, i.job) })
	i.engine.writer.requests.push(logRequest{group: i.group, installDone: true})
	i.snapshot.done <- nil
}

// needsDiversion says whether an item is not simply written: it begins or ends an
// install, which runs by itself, or its group has one under way.
func (w *logWriter) needsDiversion(req *logRequest) bool {
	if req.installDone || req.job != nil && req.job.Install != nil {
		return true
	}
	if len(w.heldForInstall) == 0 {
		return false
	}
	_, installing := w.heldForInstall[req.group]
	return installing
}

// divert takes an item that is apart, and returns what comes instead of it.
func (w *logWriter) divert(req *logRequest) (released []logRequest) {
	g := req.group
	waiting, installing := w.heldForInstall[g]
	switch {
	case req.installDone:
		delete(w.heldForInstall, g)
		if g.failure.Load() == nil {
			released = waiting
		}
	case installing:
		w.heldForInstall[g] = append(waiting, *req)
	case req.job != nil && req.job.Install != nil:
		w.heldForInstall[g] = nil
		i := &snapshotInstall{engine: w.engine, group: g, job: req.job, snapshot: req.snapshot}
		w.engine.running.Go(i.run) // ends with the loops: it waits for nothing else
	}
	return released
}
