package repository

import (
	"fmt"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// A partition's level rises some time after the cluster's. So an old log may have a command, or a field of one, that its partition did
// not yet follow. This file removes them before today's code sees them.

// ignoredBelow has the level below which a command changes nothing. Such a command has no result either, because nobody waits for it.
var ignoredBelow = [256]legacy.Rule{
	cmdMark: 8, cmdCancel: 8, cmdErase: 8, cmdCancelInGroup: 8, cmdScheduled: 8, cmdSyncSchedules: 8,
	cmdNext: 11, cmdLend: 11, cmdBorrow: 11, cmdRecharge: 11, cmdOutput: 11, cmdClearOutlet: 11,
	cmdEraseID: 13, cmdExpedite: 15, cmdSeal: 16, cmdRenew: 17, cmdExtraRetention: 18, cmdPurgeLane: 18,
	cmdNewState: 19, cmdCancelTimers: 19, cmdSend: 19, cmdCheckpoint: 19,
}

func (m *Machine) replayIgnores(kind byte) bool { return m.state.Replays(ignoredBelow[kind]) }

func (m *Machine) replayGrant(q *grantRequest) {
	if m.state.Replays(legacy.LeasesRestart) {
		q.outlet = 0
	}
	if m.state.Replays(legacy.NoWorkers) {
		q.worker = nil
	}
}

func (m *Machine) replaySettleFlags(flags uint64) uint64 {
	if m.state.Replays(legacy.InOrderOnly) {
		flags &^= settleIsLate
	}
	if m.state.Replays(legacy.NoRefunds) {
		flags &^= (1<<32 - 1) << settleUnstartedShift
	}
	if m.state.Replays(legacy.NoLimits) {
		flags &^= settleHolds
	}
	return flags
}

func (m *Machine) replayRenewal(x *Renewal) {
	if m.state.Replays(legacy.LeasesRestart) {
		x.LeftMs, x.Hidden, x.Times = 0, 0, nil
	}
}

func (m *Machine) replayWithdraw(w *Withdraw) {
	if m.state.Replays(legacy.OneCopyPerID) {
		w.Origin = wire.Place{}
	}
	if m.state.Replays(legacy.NoIDWindows) {
		w.IDHasWindow = false
	}
}

// AddPurgeLane adds a command that applies a purge to one lane, for about `limit` packets. Release 0.5.0 purged a tenant in this way.
// Workers can lease the lane between two such commands, so use AddMark instead.
func (e *EntryBuilder) AddPurgeLane(x *Mark, repo string, limit uint32) {
	e.add(cmdPurgeLane, record.AppendBytes(record.AppendUvarints(nil, uint64(x.Group), uint64(limit), x.Index, uint64(x.AtMs)), repo))
}

func (m *Machine) applyPurgeLane(body []byte) (err error) {
	d := decode.New(body)
	x := laneMover{m: m, g: m.state.Group(GroupID(d.Uvarint())), left: readLimit(&d), mark: Mark{Kind: MarkPurge, Index: d.Uvarint(), AtMs: int64(d.Uvarint())}}
	name := d.Bytes()
	if d.Err() != nil {
		return fmt.Errorf("decode purge of a lane: %w", d.Err())
	}
	if x.g == nil || x.g.IsWalking() || !x.g.TakesRepo(string(name)) {
		return nil
	}
	x.r, x.l, err = m.state.LoadRepoLane(x.g, name)
	for ; x.priority < Priorities && err == nil; x.priority++ {
		_, err = x.moveForward()
	}
	return err
}
