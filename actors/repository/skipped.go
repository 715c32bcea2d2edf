package repository

import (
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// A packet that an operator removed from the group gets a skip record, so that queries can say why it was not processed. The record is
// kept for as long as a resend can be a duplicate of the packet.

// longestIDMs returns the maximum time for which a finished packet's id is remembered. This is the dedup window,
// unless a webhook or a result in any group keeps ids for longer.
func (m *Machine) longestIDMs(r *state.Repo) int64 {
	ms := m.state.DedupWindowMs(r.ID)
	if r.HasWaitingIDs {
		ms += WebhookIDMs
	}
	for _, g := range m.state.GroupsOf(r) {
		ms = max(ms, int64(g.Cfg.LongestTTL()), int64(m.state.Cfg.ResultTTLMs))
	}
	return ms
}

// storeSkipped records why a group has skipped a packet, under every sequence that the packet has had.
func (m *Machine) storeSkipped(g *state.Group, r *state.Repo, p *record.Packet, cause SkipCause) {
	m.storeUnprocessed(g, r, p.Seqs(), record.Outcome{Skipped: byte(cause)})
}

// storeUnprocessed records that a group will not process a packet, under each of the packet's sequences. x gives the cause.
func (m *Machine) storeUnprocessed(g *state.Group, r *state.Repo, seqs []Seq, x record.Outcome) {
	until := m.state.LogTimeMs + m.longestIDMs(r)
	bucket := m.bucketForResult(g.Namespace, until)
	m.keepBucketUntil(bucket, until)
	m.noteResult(r, until)
	x.Flags, x.UntilMs = record.ResultSkipped, until
	m.vbuf = x.Append(m.vbuf[:0])
	for _, seq := range seqs {
		m.eff.set(m.state.Keys.Result(bucket.ID, g.Cfg.ID, r.ID, seq), m.vbuf)
	}
	if g.Walk == nil {
		g.Walk = &record.Walk{}
	}
	if g.Walk.SkippedUntilMs < until {
		g.Walk.SkippedUntilMs = until
		m.touchGroup(g)
	}
}

// mayHaveOldOutcomes reports whether a waiting packet may have been finished or skipped before, and may still have a record of that.
func (m *Machine) mayHaveOldOutcomes(g *state.Group) bool {
	return g.Walk != nil && !m.state.Replays(legacy.LateMarks) && (g.Walk.Sought || g.Walk.SkippedUntilMs > m.state.LogTimeMs)
}

// forgetOutcomesOf deletes a group's old results and records of skips for a packet, under every sequence that the packet has had.
func (m *Machine) forgetOutcomesOf(g *state.Group, r *state.Repo, p *record.Packet) error {
	for _, seq := range p.Seqs() { // use a separate scan for each sequence, because many other records may lie between them
		if err := m.forgetOutcomes(g, r, []Seq{seq}); err != nil {
			return err
		}
	}
	return nil
}

// forgetOutcomesOfRedriven deletes the old outcomes of the redriven packets that are being settled as done. Such outcomes can exist,
// because a seek or purge may skip or requeue the original packet while its redriven copy waits.
func (m *Machine) forgetOutcomesOfRedriven(g *state.Group, r *state.Repo, l *state.Lane, through Seq) error {
	cursor := l.Cursors[l.LeasePriority]
	if l.Redriven[l.LeasePriority] == 0 || through <= cursor || !m.mayHaveOldOutcomes(g) {
		return nil
	}
	list, err := m.state.ListRedriven(g, r, l.LeasePriority, cursor, int(min(through-cursor, state.MaxRedrivenSearched)))
	for i := 0; i < len(list) && list[i].Seq <= through && err == nil; i++ {
		p := list[i].Packet()
		err = m.forgetOutcomesOf(g, r, &p)
	}
	return err
}

// forgetOutcomes deletes a group's results and skip records of packets that wait again. seqs is sorted, and
// not empty.
func (m *Machine) forgetOutcomes(g *state.Group, r *state.Repo, seqs []Seq) error {
	if !m.mayHaveOldOutcomes(g) {
		return nil
	}
	var keys [][]byte
	for b := range m.state.BucketsOf(g.Namespace) {
		if b.UntilMs <= m.state.LogTimeMs {
			continue // all results in this bucket have expired
		}
		lower := state.CloneKey(m.state.Keys.Result(b.ID, g.Cfg.ID, r.ID, seqs[0]))
		err := m.state.Scan(lower, state.CloneKey(m.state.Keys.Result(b.ID, g.Cfg.ID, r.ID, seqs[len(seqs)-1]+1)), func(k, v []byte) bool {
			if _, found := slices.BinarySearch(seqs, record.LastSeqOf(k)); !found {
				return true
			}
			keys = append(keys, state.CloneKey(k))
			if x, _ := record.DecodeOutcome(v); x.Flags == record.ResultRedirect { // delete the target too, because an erase could no longer find it
				keys = append(keys, record.AppendU64(state.CloneKey(k[:len(k)-8]), uint64(x.To)))
			}
			return true
		})
		if err != nil {
			return err
		}
	}
	for _, key := range keys {
		m.eff.delete(key)
	}
	return nil
}
