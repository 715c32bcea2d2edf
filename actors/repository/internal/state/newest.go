package state

import (
	"cmp"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
)

// Replaced describes the packets that a granted packet has superseded. It is never changed.
type Replaced struct {
	Count    uint64
	Metadata record.Metadata // the metadata of the oldest superseded packet; empty if that packet was erased
}

// EachMetadata visits the metadata of the oldest superseded packet, in the order in which it was sent.
func (x *Replaced) EachMetadata(visit func(k, v []byte)) {
	_ = x.Metadata.Each(visit) // the metadata was validated when it was decoded
}

// LoadValued returns the record of a waiting packet, or nil if the packet has no value.
func (st *Partition) LoadValued(g *Group, r *Repo, l *Lane, priority record.Priority, seq record.Seq) (*record.Valued, error) {
	if l.Valued == 0 {
		return nil, nil
	}
	v := &record.Valued{Priority: priority, Seq: seq}
	if found, err := st.GetRecord(st.Keys.Valued(g.Cfg.ID, r.ID, priority, seq), v.Decode); !found {
		return nil, err
	}
	return v, nil
}

// ListValued returns the records of a lane's packets in (after, upTo].
func (st *Partition) ListValued(g *Group, r *Repo, l *Lane, priority record.Priority, after, upTo record.Seq) (list []record.Valued, err error) {
	if l.Valued == 0 || after >= upTo {
		return nil, nil
	}
	lower, upper := CloneKey(st.Keys.Valued(g.Cfg.ID, r.ID, priority, after+1)), CloneKey(st.Keys.Valued(g.Cfg.ID, r.ID, priority, upTo+1))
	err = ScanChecked(st.Scan, lower, upper, func(k, v []byte) (bool, error) {
		list = append(list, record.Valued{Priority: priority, Seq: record.LastSeqOf(k)})
		return true, CorruptIf(k, list[len(list)-1].Decode(v))
	})
	return list, err
}

// maxPeers limits how many equally new packets with one value are tracked, to bound the work per packet. It is twice the number that one
// settlement may publish. Packets beyond the limit are delivered, not superseded.
const maxPeers = 32

// NewestWith returns the records of the lane's newest waiting packets with the given value, latest first. Several packets can be equally new.
func (st *Partition) NewestWith(g *Group, r *Repo, l *Lane, hash record.ValueHash) (list []*record.Valued, err error) {
	var place record.Valued
	if found, err := st.GetRecord(st.Keys.Newest(g.Cfg.ID, r.ID, hash), place.DecodePlace); !found {
		return nil, err
	}
	for priority, seq := place.Priority, place.Seq; seq != 0 && len(list) < maxPeers; {
		v, err := st.LoadValued(g, r, l, priority, seq)
		if v == nil || v.Hash != hash {
			return list, err
		}
		list, priority, seq = append(list, v), v.PeerPriority, v.PeerSeq
	}
	return list, nil
}

// SuccessorIn returns the first packet in the list that is newer than v, or nil.
func SuccessorIn(list []*record.Valued, v *record.Valued) *record.Valued {
	for _, x := range list {
		if x.Outdates(v) {
			return x
		}
	}
	return nil
}

// IsOutdated reports whether a newer packet has the same NewestBy value as a leased packet. An outdated packet must not
// become a dead letter.
func (st *Partition) IsOutdated(g *Group, r *Repo, l *Lane, seq record.Seq) (bool, error) {
	if !st.Supersedes(g) || st.Replays(legacy.FailedStay) {
		return false, nil
	}
	v, err := st.LoadValued(g, r, l, l.LeasePriority, seq)
	if v == nil {
		return false, err
	}
	list, err := st.NewestWith(g, r, l, v.Hash)
	return SuccessorIn(list, v) != nil, err
}

// MayStopNewer reports whether a dead letter must not block or park its lane. This applies to a redriven packet in a group with NewestBy:
// no newer packet can supersede it, so it would hold up the newer packets until an operator acts.
func (st *Partition) MayStopNewer(g *Group, l *Lane, p *record.Packet) bool {
	return p.RedriveOf != 0 && st.Supersedes(g) && !st.Replays(legacy.FailedStay) && (g.Cfg.OrderPolicy.MayBlock() || l.Valued > 0)
}

// ReplacedBy describes the packets that a waiting packet has superseded. It returns nil if there are none.
func (st *Partition) ReplacedBy(g *Group, r *Repo, l *Lane, priority record.Priority, seq record.Seq) (*Replaced, error) {
	v, err := st.LoadValued(g, r, l, priority, seq)
	if v == nil || v.Replaces == 0 {
		return nil, err
	}
	x := &Replaced{Count: v.Replaces}
	_, err = st.GetRecord(st.Keys.OldestMetadata(g.Cfg.ID, r.ID, v.Oldest), x.Metadata.Decode)
	return x, err
}

func (st *Partition) Supersedes(g *Group) bool {
	return g.Cfg.NewestBy != "" && !st.Replays(legacy.NoSuperseding)
}

// GrantedPacket is one packet under a lease.
type GrantedPacket struct {
	Seq        record.Seq
	Ref        record.Ref
	AcceptedMs int64      // log time
	RedriveOf  record.Seq // the dead letter that it was redriven from; 0: never redriven
	FirstSeq   record.Seq // the original sequence of a redriven packet; 0: never redriven
	Replaces   *Replaced  // the packets that this packet has superseded, or nil
}

// A successor is a packet that has superseded another packet. A successor waits at the end of its lane. If packets arrive steadily, it
// might never become the head, because debounced packets with other NewestBy values are ahead of it. So when a successor has waited for
// DebounceMaxMs, the debounce of all packets ahead of it ends too.
//
// A lane records only the successor that has waited longest. When this packet leaves the lane, the next new successor is recorded instead.
// If no more packets arrive, the normal debounce ends each successor's wait.

// DebouncedUntil returns the log time at which a packet's debounce ends, or 0 if the packet is not debounced.
func (st *Partition) DebouncedUntil(g *Group, r *Repo, l *Lane, priority record.Priority, seq record.Seq, acceptedMs int64) (int64, error) {
	if g.Cfg.DebounceMs == 0 {
		return 0, nil
	}
	v, err := st.LoadValued(g, r, l, priority, seq)
	if v == nil || !v.HasValue() {
		return 0, err
	}
	if longest := l.LongestWait[priority]; longest.Seq > seq {
		v.SinceMs = min(v.SinceMs, longest.SinceMs)
	}
	untilMs := g.Cfg.DebouncedUntil(acceptedMs, v)
	if ttlMs := int64(cmp.Or(v.TTLMs, g.Cfg.TimeToLiveMs)); ttlMs > 0 && untilMs >= acceptedMs+ttlMs && !st.Replays(legacy.EndlessDebounce) {
		untilMs = acceptedMs + ttlMs/2 // otherwise the packet would expire without a delivery
	}
	return l.EndedWait.Limit(seq, untilMs), nil
}

func Granted(x *record.Packet) GrantedPacket {
	return GrantedPacket{Seq: x.Info.Seq, Ref: x.Ref, AcceptedMs: x.AcceptedMs, RedriveOf: x.RedriveOf, FirstSeq: record.FirstSeq(x.RedriveOf, x.EarlierSeqs)}
}
