package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// A group with ExpiryDelete drops a packet whose time has ended, instead of making it a dead letter. Such a group's time to live also
// overrides every retention, and Config.RetentionBytes. The leader refuses such a group's packets instead, before they fill the
// partition: see View.IsFullOfExtended.

// dropIfExpired records a packet as skipped if it needs no dead letter, and reports whether it did so. The caller
// advances the cursor. A packet that Config.RetentionBytes ends before its time always needs a dead letter.
func (m *Machine) dropIfExpired(g *state.Group, r *state.Repo, priority Priority, x *record.Packet, reason Reason) (dropped bool, err error) {
	if g.Cfg.OnExpiry != record.ExpiryDelete || reason != ReasonExpired && reason != ReasonRetention {
		return false, nil
	}
	if reason == ReasonRetention {
		l, err := m.state.CachedLane(g, r)
		if err != nil || m.retainedUntilMs(g, l, priority, x) > m.state.LogTimeMs {
			return false, err
		}
	}
	m.dropExpired(g, r, x)
	return true, nil
}

// dropExpired records that a packet has expired without a dead letter. The caller advances the cursor.
func (m *Machine) dropExpired(g *state.Group, r *state.Repo, x *record.Packet) {
	m.storeSkipped(g, r, x, state.SkippedByExpiry)
	res := &m.eff.Results
	res.Dropped = addCount(res.Dropped, g.Cfg.ID, 1)
	res.countDeleted(g.Namespace.Cfg.ID, g.Cfg.ID, DeletedExpired)
	res.withdrawnKeys = append(res.withdrawnKeys, state.CloneKey(m.state.Keys.Dead(g.Cfg.ID, r.ID, x.Info.Seq))) // the cursor may stay below the packet
}

// retainedUntilMs returns the log time at which a packet's retention ends for one group. A redrive restarts the
// retention, and cancels the time to live. For the packets behind a blocker, see unblockByDecision.
func (m *Machine) retainedUntilMs(g *state.Group, l *state.Lane, priority Priority, x *record.Packet) int64 {
	retentionMs := int64(g.Namespace.Limits.RetentionMs)
	if atMs, ok := l.RedrivenInPlaceAt(priority, x.Info.Seq); ok {
		return atMs + retentionMs
	}
	if g.Cfg.OnExpiry != record.ExpiryDelete {
		return max(x.AcceptedMs, l.UnblockedMs) + retentionMs
	}
	if x.RedriveOf != 0 || !m.state.ExtendsRetention(g) {
		return x.AcceptedMs + retentionMs
	}
	return max(x.AcceptedMs+retentionMs, g.TTLStartMs(x.AcceptedMs, &x.Info)+int64(g.Cfg.TimeToLiveMs))
}

// extendedRetentionMs returns for how long the sweep must leave a packet alone, because the packet waits in a group with
// a longer time to live. Until then the packet also stays in the other groups.
func (m *Machine) extendedRetentionMs(r *state.Repo, priority Priority, x *record.Packet) (forMs int64, err error) {
	byBytes := m.state.OverRetentionBytes()
	if byBytes && m.state.Replays(legacy.RetentionWins) {
		return 0, nil
	}
	for _, g := range m.state.GroupsOf(r) {
		if !m.state.ExtendsRetention(g) {
			continue
		}
		l, waits, err := m.state.LoadLaneAndWaits(g, r, priority, x.Info.Seq)
		if err != nil {
			return 0, err
		}
		if waits {
			forMs = max(forMs, m.retainedUntilMs(g, l, priority, x)-m.state.LogTimeMs)
		}
	}
	if byBytes && forMs > 0 { // moves the repository to the end of the age index, or every sweep by bytes would start with it
		return int64(m.state.LimitsOf(r).RetentionMs), nil
	}
	return min(forMs, m.state.NamespaceOf(r).MaxSweepDelayMs()), nil
}
