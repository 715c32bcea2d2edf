package cluster

import (
	"errors"
	"fmt"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// snapshotInstall replaces a group's state and log with a snapshot, following replica.InstallSteps.
// It runs in its own goroutine. Other groups continue meanwhile, and the log writer holds back this
// group's writes. The caller of ReceiveSnapshot waits for the result, which keeps the group from
// being deleted during the install.
type snapshotInstall struct {
	engine   *Engine
	group    *raftGroup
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

// abort stops the replica. Its state may now be newer than its log; the next start repairs that.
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
		return i.engine.writeSynced(func(b *raftlog.LogBatch) {
			b.PutInstallMarker(raftlog.InstallMarker{Group: i.group.id, Replica: i.group.replica, To: i.job.Install.To})
			b.PutNodeRecord(termsKey(i.group.id), i.job.Terms.Marshal())
		})
	case replica.InstallState:
		return i.replaceState()
	case replica.InstallLog:
		return i.engine.writeSynced(func(b *raftlog.LogBatch) {
			b.Reset(i.group.id, i.job.Install.To, *i.job.HardState)
			b.Append(i.group.id, i.job.Entries)
		})
	case replica.InstallReload:
		return i.group.applier.call(i.reload)
	case replica.InstallAcknowledge:
		i.finish()
		return nil
	}
	return fmt.Errorf("step %d is unknown", step)
}

func (i *snapshotInstall) replaceState() error {
	g := i.group
	if err := i.group.applier.call(func() error { g.installing = true; return nil }); err != nil {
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

// verifyState checks that r has the applied index and the configuration that the snapshot's message
// announced.
func (i *snapshotInstall) verifyState(r storage.Reader) error {
	index, bytes, err := i.group.sm.AppliedIn(r)
	if err != nil {
		return err
	}
	conf, err := replica.ParseConf(bytes)
	if want := i.job.Install; err == nil && (index != want.To.Index || !conf.Equal(want.Conf)) {
		err = fmt.Errorf("the state is applied to %d under %v, but the snapshot announced %d under %v: %w",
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
	g.completeViews()
	g.confirmedReads.release(to.Index)
	return nil
}

// finish reports the job to the core, and then lets the log writer resume the group's writes.
func (i *snapshotInstall) finish() {
	i.engine.cfg.Logger.Debug("snapshot installed", "group", i.group.id, "replica", i.group.replica,
		"index", i.job.Install.To.Index, "replicas", i.job.Install.Conf)
	i.group.post(func(in *groupInput) { in.appended = append(in.appended, i.job) })
	i.engine.writer.requests.push(logRequest{group: i.group, installDone: true})
	i.engine.scrubber.wake() // the snapshot may cover an erase
	i.snapshot.done <- nil
}
