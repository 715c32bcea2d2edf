package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// A repository whose first packet has forget_idle ends like an unordered one: it is finished (finished.go), or else checked
// (unordered.go). It differs in three ways:
//
//   - Its name does not show that it can be forgotten, and a later packet with that name may lack the flag. So each
//     namespace stores the common prefix of such names (record.IdleNames). Every new repository with that prefix starts
//     above the forgotten sequences. Other repositories still start at 1, and are never searched among the finished ones.
//   - It may have any number of ids and results. So its record says when the last of them expires, and no check reads them.
//   - It may have a producer. The finished record then includes that producer, and lasts until the producer expires.

// beginRepo prepares a repository for its first packet.
func (m *Machine) beginRepo(ns *state.Namespace, r *state.Repo, p *commandPacket) {
	if m.state.IsUnordered(r) {
		m.beginUnordered(r, p.id)
		r.Timed = !m.state.Replays(legacy.NoIDWindows) && wire.ProvenanceOf(p.fields).IDWindowMs != 0
		return
	}
	if m.state.Replays(legacy.NoIDWindows) {
		return
	}
	name := []byte(namespace.Plain(r.ID))
	if wire.ProvenanceOf(p.fields).ForgetIdle {
		r.ForgetIdle, r.Timed, r.Unchecked = true, true, true
		ns.Idle.Add(name)
		m.touchNamespace(ns)
	}
	if ns.Idle.Covers(name) {
		r.BaseSeq, r.LastSeq = Seq(m.state.ForgottenSeq), Seq(m.state.ForgottenSeq)
	}
}

// noteID makes a repository that can be forgotten outlast a new id.
func (m *Machine) noteID(r *state.Repo, x *record.ID) {
	if !r.Timed && (!r.Unchecked || x.UntilMs == 0) {
		return
	}
	windowMs := m.state.DedupWindowMs(r.ID)
	if !r.Timed { // its earlier ids were not noted
		r.Timed = true
		m.noteResult(r, m.state.LogTimeMs+windowMs)
	}
	m.noteResult(r, x.ExpiryMs(windowMs))
}

// minFinishedMs is the least time for which a finished repository recognises a repeated settlement and answers queries,
// unless the dedup window is shorter.
const minFinishedMs = 5 * minute

// timedUntil returns the log time until which the ids, results and the inline producer of a Timed repository last.
func (m *Machine) timedUntil(r *state.Repo) int64 {
	if p := r.Producers.Inline; p != nil {
		return max(r.ResultsUntilMs, p.SeenMs+int64(m.state.Cfg.ProducerIdleMs))
	}
	return r.ResultsUntilMs
}

// bucketForFinished returns the bucket for a repository that is finished now. The record must last as long as the repository's
// ids and results. Unless the repository is Timed, it is stored like the last of these ids.
func (m *Machine) bucketForFinished(ns *state.Namespace, r *state.Repo) *state.DedupBucket {
	windowMs := int64(ns.Limits.DedupWindowMs)
	if r.Timed {
		return m.timedBucket(ns, max(m.timedUntil(r), m.state.LogTimeMs+min(windowMs, minFinishedMs)))
	}
	return m.bucketForID(ns, max(m.state.LogTimeMs, r.ResultsUntilMs-windowMs))
}
