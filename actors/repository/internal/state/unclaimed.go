package state

import (
	"bytes"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// A full repository makes room by evicting packets that no group waits for. One entry may examine EvictionsPerEntry stored packets, plus
// EvictionsPerPacket for each new packet. If it finds too little room, the new packet is refused, and a resend continues the search.
const (
	EvictionsPerEntry  = 4096
	EvictionsPerPacket = 4
)

// claims tells which stored packets of one repository and priority wait in a lane. It is valid until
// a cursor moves.
type claims struct {
	st       *Partition
	r        *Repo
	priority record.Priority
	Low      record.Seq // all packets above it wait
}

// ClaimsAbove returns a checker that tells, for packets above the given sequence, whether any group still waits for them.
func (st *Partition) ClaimsAbove(r *Repo, priority record.Priority, from record.Seq) (claims, error) {
	low, err := st.LowestOtherCursor(nil, r, priority, from)
	return claims{st, r, priority, low}, err
}

func (c *claims) Has(seq record.Seq) (bool, error) {
	if seq > c.Low || !c.r.HasTakers() {
		return seq > c.Low, nil
	}
	for _, id := range c.r.Takers.Groups {
		g := c.st.Group(id)
		if g == nil {
			continue
		}
		if _, waits, err := c.st.LoadLaneAndWaits(g, c.r, c.priority, seq); waits || err != nil {
			return waits, err
		}
	}
	return false, nil
}

// laggardHints remembers, by repository hash, a group that last had unsettled packets of the
// repository. It only chooses where LowestOtherCursor starts, so hash collisions are harmless. It
// is separate from the repository cache because, with hundreds of groups, a repository is evicted
// between any two settlements.
type laggardHints []record.GroupID

const laggardHintCount = 1 << 14

func (b laggardHints) get(r *Repo) record.GroupID {
	if b == nil {
		return 0
	}
	return b[r.FilterHash%laggardHintCount]
}

func (b *laggardHints) set(r *Repo, g record.GroupID) {
	if *b == nil {
		*b = make(laggardHints, laggardHintCount)
	}
	(*b)[r.FilterHash%laggardHintCount] = g
}

// LowestOtherCursor returns a priority's lowest cursor among the groups, other than g, that take all packets of the repository. It may
// return early with any cursor at or below the given sequence. It starts with the group that was behind last time, so that the other lanes
// usually need not be loaded.
func (st *Partition) LowestOtherCursor(g *Group, r *Repo, priority record.Priority, from record.Seq) (record.Seq, error) {
	groups := st.CursorGroupsOf(r)
	low, n := record.Seq(math.MaxUint64), len(groups)
	first, _ := slices.BinarySearchFunc(groups, st.laggards.get(r), compareGroupID)
	for i := range n {
		other := groups[(first+i)%n]
		if other == g || low <= from && (other.Cfg.Start != record.StartTime || other.Backfill == nil) {
			// A StartTime group is never skipped during its backfill. Loading its lane stores the
			// lane's start, and every replica must do that in the same entry.
			continue
		}
		if r.HasTakers() && slices.Contains(r.Takers.Groups, other.Cfg.ID) {
			continue // the group's lane has gaps, so it is checked for each packet
		}
		l, err := st.LoadLane(other, r)
		if err != nil {
			return 0, err
		}
		if low = min(low, l.Cursors[priority]); low <= from {
			st.laggards.set(r, other.Cfg.ID)
		}
	}
	return low, nil
}

// maxKeptRangesSearched limits how many ranges isKept examines. Ranges overlap where a seek or a new
// group has settled packets once more.
const maxKeptRangesSearched = 4 * MaxKeptPerRange

// isKept reports whether a stored packet that waits in no lane was settled, as opposed to never taken.
func (st *Partition) isKept(r *Repo, priority record.Priority, seq record.Seq) (kept bool, err error) {
	if _, ok := st.OldestKeptMs[namespace.Of(r.ID)]; !ok {
		return false, nil
	}
	lower, n := bytes.Clone(st.Keys.Kept(&record.KeptRange{Repo: r.ID, Priority: priority, Last: seq})), 0
	upper := bytes.Clone(st.Keys.Kept(&record.KeptRange{Repo: r.ID, Priority: priority, Last: seq + MaxKeptPerRange}))
	err = st.Scan(lower, upper, func(k, _ []byte) bool {
		kept, n = record.LastSeqOf(k) <= seq, n+1
		return !kept && n < maxKeptRangesSearched
	})
	return kept, err
}

// Eviction chooses the packets to evict from one repository. They are deleted together, because a
// deletion may rewrite a run.
type Eviction struct {
	st         *Partition
	R          *Repo
	heldMs     int64
	Priorities [record.Priorities]priorityEviction
	Freed      PacketTotals
	Allowed    int // how many more packets may be examined
}

type priorityEviction struct {
	claims      claims        // claims.st is nil until the first search
	After       record.Seq    // the stored packets up to here are claimed, chosen, or untaken and must stay
	PastUntaken bool          // some of them may be untaken
	next        record.Packet // the first evictable packet with a sequence > After, if one was found
	ended       bool          // there is none
	Chosen      []record.Seq
}

func (st *Partition) NewEviction(ns *Namespace, r *Repo) *Eviction {
	e := &Eviction{st: st, R: r, heldMs: ns.HeldFromMs(r)}
	// The packets that the last search has skipped may have waited for a group that is deleted now.
	continues := r.HasTakers() && ns.DeletedGroups == 0
	for priority := range e.Priorities {
		if e.Priorities[priority].ended = r.Priorities[priority].Count == 0; !e.Priorities[priority].ended {
			e.Priorities[priority].After = r.Priorities[priority].First - 1
		}
		if continues {
			e.Priorities[priority].After = max(e.Priorities[priority].After, r.Takers.Searched[priority])
		}
		if x := &e.Priorities[priority]; r.PastUntaken != nil && r.PastUntaken[priority] > x.After && st.ExpectsTakers(ns) {
			x.After, x.PastUntaken = r.PastUntaken[priority], true
		}
	}
	return e
}

// search looks for a priority's next evictable packet, while more packets may be examined.
func (e *Eviction) search(priority record.Priority) (err error) {
	x := &e.Priorities[priority]
	if x.claims.st == nil && !x.ended {
		if x.claims, err = e.st.ClaimsAbove(e.R, priority, x.After); err != nil {
			return err
		}
	}
	for x.next.Info.Seq == 0 && !x.ended && e.Allowed > 0 {
		var h record.Packet
		if x.After < x.claims.Low {
			if h, err = e.st.PacketAfter(e.R, nil, priority, x.After); err != nil {
				return err
			}
		}
		if x.ended = h.Info.Seq == 0 || h.Info.Seq > x.claims.Low || h.AcceptedMs >= e.heldMs; x.ended {
			return nil
		}
		e.Allowed--
		claimed, err := x.claims.Has(h.Info.Seq)
		if err != nil {
			return err
		}
		stays := false
		if !claimed && e.st.NamespaceOf(e.R).HoldsUntaken(h.AcceptedMs) {
			if stays, err = x.claims.IsUntaken(&h); err != nil {
				return err
			}
		}
		if claimed || stays {
			x.After, x.PastUntaken = h.Info.Seq, x.PastUntaken || stays
		} else {
			x.next = h
		}
	}
	return nil
}

// Peek returns a priority's oldest evictable packet without choosing it, or math.MaxUint64 if the search finds none. Only the packets
// that the search passes count as examined.
func (e *Eviction) Peek(priority record.Priority) (record.Seq, error) {
	err := e.search(priority)
	if seq := e.Priorities[priority].next.Info.Seq; seq != 0 {
		e.Allowed++
		return seq, err
	}
	return math.MaxUint64, err
}

// ChooseOldest chooses the oldest evictable packet. It returns false if there is none, or if it first reaches the limit on
// examined packets.
func (e *Eviction) ChooseOldest() (bool, error) {
	var oldest *priorityEviction
	for priority := range record.Priority(record.Priorities) {
		if err := e.search(priority); err != nil {
			return false, err
		}
		switch x := &e.Priorities[priority]; {
		case x.ended:
		case x.next.Info.Seq == 0:
			return false, nil
		case oldest == nil || x.next.Info.Seq < oldest.next.Info.Seq:
			oldest = x
		}
	}
	if oldest == nil {
		return false, nil
	}
	e.Freed.Add(&oldest.next.Info)
	oldest.Chosen, oldest.After = append(oldest.Chosen, oldest.next.Info.Seq), oldest.next.Info.Seq
	oldest.next = record.Packet{}
	return true, nil
}

const (
	// MaxKeptPerRange limits how many sequences one record of settled but still stored packets covers. It bounds the work for one record, and
	// the search for a packet's record.
	MaxKeptPerRange = 64
	// HeldRecheckMs is how often a packet is examined again while an unfinished seek delays its deletion.
	HeldRecheckMs = record.Second
	// KeptAgePrefix is the number of bytes that precede the time in a key of the index of kept packets.
	KeptAgePrefix = 3 + 4
)

// PacketTotals sums up the deleted packets of one priority.
type PacketTotals struct{ Packets, Bytes, Delayed uint64 }

func (t *PacketTotals) Add(it *record.RunPacket) {
	t.Packets++
	t.Bytes += uint64(it.Size())
	if it.Flags&record.PacketHasDelay != 0 {
		t.Delayed++
	}
}
