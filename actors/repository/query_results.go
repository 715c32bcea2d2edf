package repository

import (
	"bytes"
	"cmp"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// Result is a worker's stored result for a packet.
type Result struct {
	Compressed bool  // Data is compressed with zstd
	UntilMs    int64 // log time at which it expires
	Data       []byte
	Seq        Seq // the packet's last sequence, which differs from the requested one after a redrive
	skipped    SkipCause
	successor  Seq
}

// maxResultRedirects limits how many redirects ResultOf follows.
const maxResultRedirects = 16

// ResultOf returns a copy of the group's result for a packet. An expired result is not found, even if it is still
// stored. The last argument is the caller's current time. Expiry uses this time if it is later than the log time,
// because log time does not advance in an idle partition.
//
// Call [View.PacketStatus] first, because the result is outdated if a seek has queued the packet again.
func (m *View) ResultOf(id GroupID, repo []byte, seq Seq, now int64) (x Result, ok bool, err error) {
	x, ok, err = m.readOutcome(id, repo, seq, now)
	return x, ok && x.skipped == 0, err
}

// readOutcome is like ResultOf, but also finds a skip record.
func (m *View) readOutcome(id GroupID, repo []byte, seq Seq, now int64) (x Result, ok bool, err error) {
	for range maxResultRedirects {
		moved, err := m.readResult(id, repo, seq, &x)
		if err != nil || moved == 0 {
			return x, x.UntilMs > max(now, m.logTimeMs), err
		}
		seq = moved
	}
	return Result{}, false, nil
}

// readResult reads the result stored under seq into x, or returns the sequence that it redirects
// to. If there is no record, x.UntilMs is 0.
func (m *View) readResult(id GroupID, repo []byte, seq Seq, x *Result) (moved Seq, err error) {
	*x = Result{Seq: seq}
	newestMs := int64(0)
	for b := range m.bucketsOf(m.namespace(namespace.Of(repo))) {
		key := m.keys.Result(b.ID, id, string(repo), seq)
		v, ok, err := m.get(key)
		if err != nil {
			return 0, err
		}
		if !ok {
			continue
		}
		o, ok := record.DecodeOutcome(v)
		if !ok {
			return 0, corrupt(key, "result")
		}
		if o.UntilMs < newestMs {
			continue
		}
		if newestMs, moved = o.UntilMs+1, o.To; moved == 0 {
			*x = Result{Compressed: o.Flags&record.ResultCompressed != 0, UntilMs: o.UntilMs, Data: bytes.Clone(o.Data), Seq: seq}
			x.skipped, x.successor = SkipCause(o.Skipped), o.Successor
		}
		if !b.IsShared() { // with several classes, an older bucket may have the later result
			break
		}
	}
	return moved, nil
}

// Withdrawn reports how an operator removed a packet from any group, for the answer to a resend. It returns
// "cancelled", "erased", "deleted", or the name of a [SkipCause] with the stored name of the first affected
// group. It returns "" if the packet was not removed. The argument now is as for [View.ResultOf].
func (m *View) Withdrawn(repo []byte, seq Seq, now int64) (how, group string, err error) {
	if !m.levelManaged() {
		return "", "", nil
	}
	switch c, err := m.loadCancelRecord(string(repo), seq); {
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
		if g.Walk == nil || !g.isWalking() && g.Walk.SkippedUntilMs <= now {
			continue
		}
		if x, err := m.PacketStatus(g.Cfg.ID, repo, seq, now); err != nil || x.Skipped != 0 {
			return x.Skipped.String(), g.Cfg.Name, err
		}
	}
	return "", "", nil
}

// loadCancelRecord returns the cancellation of the packet that has or had a sequence. Its time is 0
// if there is none.
func (m *View) loadCancelRecord(repo string, seq Seq) (c record.Cancellation, err error) {
	if c, err = m.readCancelRecord(repo, seq); err != nil || c.AtMs == 0 || c.Seq == seq {
		return c, err
	}
	return m.readCancelRecord(repo, c.Seq)
}

func (m *View) readCancelRecord(repo string, seq Seq) (c record.Cancellation, err error) {
	if found, err := m.getRecord(m.keys.Cancelled(repo, seq), c.Decode); !found {
		return record.Cancellation{}, err
	}
	return c, nil
}

// PublishedSeq returns the sequence under which a redriven or cancelled packet was published. It returns
// seq for all other packets, and for a redrive below [LevelManaged].
func (m *View) PublishedSeq(repo []byte, seq Seq) (Seq, error) {
	c, err := m.readCancelRecord(string(repo), seq)
	return cmp.Or(c.Seq, seq), err
}

// LastErase returns the index of the partition's latest erase command, or 0 if there was none. The
// state after that entry has no erased content. The log up to it, and the database's old files, may.
func (m *View) LastErase() uint64 { return m.lastErase }

// Output is a part of the live output of a packet's latest attempt.
type Output struct {
	Run       Token // the attempt's lease token; 0 if no output is stored
	Attempt   uint32
	Data      []byte
	Offset    uint64 // the offset in the output at which Data ends
	Size      uint64
	Truncated bool
}

// Output returns a copy of at most maxBytes of a packet's output in a group. The copy starts at offset if the stored
// output belongs to the given run, and otherwise at the first byte. seq is any sequence that the packet has or had.
// Output that has expired by the given time is not returned, unless the packet still waits.
func (m *View) Output(id GroupID, repo []byte, seq Seq, run Token, offset uint64, maxBytes int, now int64) (x Output, err error) {
	if seq, err = m.PublishedSeq(repo, seq); err != nil {
		return x, err
	}
	var o record.Output
	if found, err := m.getRecord(m.keys.Output(id, string(repo), seq), o.Decode); !found {
		return x, err
	}
	if o.UntilMs <= max(now, m.logTimeMs) {
		if status, err := m.PacketStatus(id, repo, seq, now); err != nil || status.State != StateWaiting {
			return x, err
		}
	}
	if x = (Output{Run: o.Run, Attempt: o.Attempt, Size: o.Size, Truncated: o.Truncated}); run == o.Run {
		x.Offset = min(offset, o.Size)
	}
	for end := min(x.Offset+uint64(maxBytes), o.Size); x.Offset < end; {
		key, from := m.keys.OutputPage(id, string(repo), seq, uint32(x.Offset/record.OutputPageBytes)), x.Offset%record.OutputPageBytes
		to := min(from+end-x.Offset, record.OutputPageBytes)
		page, _, err := m.get(key)
		if err != nil || uint64(len(page)) < to {
			return Output{}, cmp.Or(err, corrupt(key, "page of output"))
		}
		x.Data, x.Offset = append(x.Data, page[from:to]...), x.Offset+to-from
	}
	return x, nil
}

// OutputKey returns a copy of the key that [Effects.EachLaneChange] reports when a packet's output changes.
func (m *View) OutputKey(id GroupID, repo []byte, seq Seq) []byte {
	published, _ := m.PublishedSeq(repo, seq) // ignore an error, because View.Output reports it
	return cloneKey(m.keys.Output(id, string(repo), published))
}
