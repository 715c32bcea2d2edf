package view

import (
	"cmp"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// ResultOf returns a copy of the group's result for a packet. An expired result is not found, even if it is still
// stored. The last argument is the caller's current time. The result's expiry is checked at this time if it is
// later than the log time, because log time does not advance in an idle partition.
//
// Call [View.PacketStatus] first, because the result is outdated if a seek has queued the packet again.
func (m *View) ResultOf(id record.GroupID, repo []byte, seq record.Seq, now int64) (x state.Result, ok bool, err error) {
	x, ok, err = m.state.ReadOutcome(id, repo, seq, now)
	return x, ok && x.Skipped == 0 && !x.Empty, err
}

// Withdrawn reports how an operator removed a packet, so that a resend can be answered. The cause is "cancelled", "erased", "deleted", or
// the name of a SkipCause. A SkipCause comes with the stored name of the first affected group. The cause is "" if the packet was not
// removed. A record's expiry is checked at the given time, or at the log time if that is later.
func (m *View) Withdrawn(repo []byte, seq record.Seq, now int64) (how, group string, err error) {
	switch c, err := m.state.LoadCancelRecord(string(repo), seq); {
	case err != nil:
		return "", "", err
	case c.ErasedAt != 0:
		return "erased", "", nil
	case c.Cancelled:
		return "cancelled", "", nil
	case c.Dropped:
		return "deleted", "", nil
	}
	for _, g := range m.groupsIn(namespace.Of(repo)) {
		if g.Walk == nil || !g.IsWalking() && g.Walk.SkippedUntilMs <= now || !g.TakesRepo(string(repo)) {
			continue
		}
		if x, err := m.PacketStatus(g.Cfg.ID, repo, seq, now); err != nil || x.Skipped != 0 {
			return x.Skipped.String(), g.Cfg.Name, err
		}
	}
	return "", "", nil
}

// PublishedSeq returns the sequence under which a redriven or cancelled packet was published. It returns seq for all other packets, and
// for a redrive of release 0.1.0.
func (m *View) PublishedSeq(repo []byte, seq record.Seq) (record.Seq, error) {
	c, err := m.state.ReadCancelRecord(string(repo), seq)
	return cmp.Or(c.Seq, seq), err
}

// LastErase returns the index of the partition's latest erase command, or 0 if there was none. The
// state after that entry has no erased content. The log up to it, and the database's old files, may.
func (m *View) LastErase() uint64 { return m.state.LastErase }

// Output is a part of the live output of a packet's latest attempt.
type Output struct {
	Run       record.Token // the attempt's lease token; 0 if no output is stored
	Attempt   uint32
	Data      []byte
	Offset    uint64 // the offset in the output at which Data ends
	Size      uint64
	Truncated bool
}

// Output returns a copy of at most maxBytes of a packet's output in a group. The copy starts at offset if the stored
// output belongs to the attempt whose token is `run`, and otherwise at the first byte. seq is any sequence that the
// packet has or had. Output that has expired by the given time is not returned, unless the packet still waits.
func (m *View) Output(id record.GroupID, repo []byte, seq record.Seq, run record.Token, offset uint64, maxBytes int, now int64) (x Output, err error) {
	if seq, err = m.PublishedSeq(repo, seq); err != nil {
		return x, err
	}
	var o record.Output
	if found, err := m.state.GetRecord(m.state.Keys.Output(id, string(repo), seq), o.Decode); !found {
		return x, err
	}
	if o.UntilMs <= max(now, m.state.LogTimeMs) {
		if status, err := m.PacketStatus(id, repo, seq, now); err != nil || status.State != state.StateWaiting {
			return x, err
		}
	}
	if x = (Output{Run: o.Run, Attempt: o.Attempt, Size: o.Size, Truncated: o.Truncated}); run == o.Run {
		x.Offset = min(offset, o.Size)
	}
	for end := min(x.Offset+uint64(maxBytes), o.Size); x.Offset < end; {
		key, from := m.state.Keys.OutputPage(id, string(repo), seq, uint32(x.Offset/record.OutputPageBytes)), x.Offset%record.OutputPageBytes
		to := min(from+end-x.Offset, record.OutputPageBytes)
		page, _, err := m.state.Get(key)
		if err != nil || uint64(len(page)) < to {
			return Output{}, cmp.Or(err, state.Corrupt(key, "page of output"))
		}
		x.Data, x.Offset = append(x.Data, page[from:to]...), x.Offset+to-from
	}
	return x, nil
}

// OutputKey returns a copy of the key that Effects.EachLaneChange reports when a packet's output changes.
func (m *View) OutputKey(id record.GroupID, repo []byte, seq record.Seq) []byte {
	published, _ := m.PublishedSeq(repo, seq) // ignore an error, because View.Output reports it
	return state.CloneKey(m.state.Keys.Output(id, string(repo), published))
}
