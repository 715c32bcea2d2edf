package repository

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// A fault between two features needs several steps in one lane, which commands for random lanes seldom make. So this
// test stays with a lane for a while. It mixes what the lane's workers do with what operators, imports and a mirror do.

// modelCopy is a packet of the source cluster that a mirror forwards.
type modelCopy struct {
	it       *PublishPacket
	storedAt int64 // 0: it has not arrived yet
}

func (p *modelPacket) origin() wire.Place {
	return wire.ParsePlace(string(wire.ProvenanceOf([]byte(p.content)).Origin))
}

func TestCombinationsAgainstModel(t *testing.T) {
	seeds, seen := uint64(cmp.Or(*modelSeeds, 10)), map[string]int{}
	for seed := *modelFirst; seed < *modelFirst+seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := newCostlyModel(t, seed)
			m.sel.seen, m.anyOrder, m.mirrors, m.grows, m.stepsToRise = seen, true, true, true, 20
			m.run(m.setKeep(m.anyOf(0, 2*modelRetention, 2*modelRetention)))
			for range 40 {
				m.step()
				r, g := m.anyRepo(), m.anyGroup()
				if m.groups[g] == nil || m.groups[g].cfg.Paused || m.rng.IntN(4) == 0 {
					m.run(m.group(g))
				}
				for i := 0; i < 20 && m.groups[g] != nil; i++ {
					m.combine(r, g)
					m.retireIDs()
					m.checkOpenGrant(m.first(), r, g)
				}
				m.checkSelection()
				m.checkIDsAndErased(m.replicas[m.index()%2])
				testkit.NoError(t, m.checkResults(m.first(), r, g))
			}
			m.drain()
			testkit.Equal(t, "gaps left", m.records(record.TableGap), []int{0})
		})
	}
	for _, event := range []string{
		"done ahead", "done late", "only returned packets left", "withdrawn after its return",
		"done late before a seek", "sought after expired leases", "redriven after expired leases",
		"dead letter outlives its replay", "copy with a known id", "copy sent again", "imported again",
	} {
		if seen[event] == 0 && seeds >= 10 && !t.Failed() {
			t.Errorf("no seed had the event %q", event)
		}
	}
	t.Log(seen)
}

// combine takes one step in a lane.
func (m *referenceModel) combine(r *modelRepo, g GroupID) {
	l := r.lanes[g]
	switch k := m.rng.IntN(100); {
	case k < 10 || len(r.packets) == 0:
		m.run(m.mirror(r), m.mirror(r), m.importLine(r))
	case k < 18:
		m.run(m.markIn(g))
	case k < 21:
		m.run(m.cancelInGroup(r, g, r.recent()[m.rng.IntN(len(r.recent()))]))
	case k < 25:
		m.run(m.withdrawalIn(r, g))
	case k < 28:
		m.now += int64(m.anyOf(10*second, 20*minute, hour))
		m.run(m.maintenance())
	case k < 33 || l.blocked != 0 && k < 70:
		m.run(m.endDeadOf(DeadRedrive, DeadFilter{Group: g, Repo: []byte(r.name), Seq: l.blocked}, 1))
	case k < 42 && len(l.granted) > 0:
		if x := l.granted[max(len(l.granted)-1-m.rng.IntN(20), 0)]; x.token != l.lease {
			m.settleLate(r, g, x)
		}
	case l.lease == 0:
		m.now = max(m.now, min(l.hold(), m.now+10*minute))
		m.run(m.fund(g), m.grant(r, g, 5))
	case k < 52 && len(l.held) > 1: // the worker gives up a packet, and perhaps finishes another one
		at := 1 + m.rng.IntN(len(l.held)-1)
		s := Settle{Group: g, Repo: []byte(r.name), Token: l.lease, Failed: l.held[at].seq}
		if other := m.rng.IntN(len(l.held)); other != at {
			s.Ahead = []Seq{l.held[other].seq}
		}
		if m.run(m.settleOf(r, s)); m.rng.IntN(3) == 0 {
			m.withdrawReturned(r, g, s.Failed)
		}
	case k < 65:
		last := l.held[len(l.held)-1].seq
		m.run(m.settleOf(r, Settle{Group: g, Repo: []byte(r.name), Token: l.lease, Kind: SettleExpire, Failed: min(last, cmp.Or(l.returnedFrom, last+1)-1)}))
	case k < 75:
		m.run(m.settleOf(r, Settle{Group: g, Repo: []byte(r.name), Token: l.lease, Kind: SettleDead, Failed: l.held[0].seq, Error: []byte("boom")}))
	case k < 85:
		m.settleOutOfOrder(r, g)
	default:
		m.run(m.settleIn(r, g))
	}
}

// withdrawReturned cancels a packet that the worker has given up. Sometimes the leader then reports the packet's failure.
func (m *referenceModel) withdrawReturned(r *modelRepo, g GroupID, seq Seq) {
	l := r.lanes[g]
	m.run(m.cancelInGroup(r, g, r.packets[seq-1]))
	if l.lease != 0 && m.rng.IntN(2) == 0 {
		m.run(m.settleOf(r, Settle{Group: g, Repo: []byte(r.name), Token: l.lease, Kind: SettleRetry, Through: seq - 1, Failed: seq}))
	}
}

// mirror forwards a packet. The source has accepted several packets with the same id and content, and each of them must
// be stored once. The mirror may send a copy again within the dedup window.
func (m *referenceModel) mirror(r *modelRepo) modelCommand {
	var x *modelCopy
	if len(r.mirrored) > 0 {
		x = r.mirrored[max(len(r.mirrored)-1-m.rng.IntN(4), 0)]
	}
	if x == nil || x.storedAt+hour <= m.now || m.rng.IntN(4) > 0 {
		id, origin := fmt.Sprint("copy", m.rng.IntN(6)), uint64(1_000_000+m.n)
		if m.rng.IntN(4) == 0 { // later packets of the source have overtaken it
			origin = uint64(1 + m.n)
		}
		x = &modelCopy{it: m.foreignPacket(id, wire.PacketFields{Origin: wire.FormatPlace("source", origin)})}
		r.mirrored, r.cancels.retired[id] = append(r.mirrored, x), true // the rules for other ids do not apply
	}
	return modelCommand{publishOf(r.name, x.it), func(res *Results) {
		want, got := PublishResult{Code: Duplicate, Seq: res.Publish[0].Seq}, res.Publish[0]
		if x.storedAt != 0 {
			m.sel.seen["copy sent again"]++
		} else {
			want = m.expectNewCopy(r, x)
		}
		if res.Publish = res.Publish[1:]; got != want {
			m.t.Fatalf("entry %d mirrors %q with the id %s: got %+v, want %+v", m.index(), x.it.Raw, x.it.ID, got, want)
		}
	}}
}

// expectNewCopy stores a copy that arrives for the first time, whatever its id is.
func (m *referenceModel) expectNewCopy(r *modelRepo, x *modelCopy) PublishResult {
	if m.knows(r, r.ids[string(x.it.ID)], m.now) {
		m.sel.seen["copy with a known id"]++
	}
	defer m.compareFrom(r, len(r.packets))
	delete(r.ids, string(x.it.ID))
	want := m.expectPublish(r, x.it, true)
	if want.Code == OK {
		x.storedAt = m.now
	} else {
		r.mirrored = slices.DeleteFunc(r.mirrored, func(y *modelCopy) bool { return y == x })
	}
	return want
}

// importLine publishes a line of a file of dead letters. The file may be imported several times.
func (m *referenceModel) importLine(r *modelRepo) modelCommand {
	it := m.foreignPacket(r.cancels.usableID(fmt.Sprint("dead/", m.rng.IntN(8))), wire.PacketFields{Root: wire.UnknownRoot})
	if r.retained() > modelBacklog-20 {
		it.ID = nil // as in referenceModel.packet
	}
	return modelCommand{publishOf(r.name, it), func(res *Results) {
		defer m.compareFrom(r, len(r.packets))
		if want, got := m.expectPublish(r, it, true), res.Publish[0]; got != want {
			m.t.Fatalf("entry %d imports %+v: got %+v, want %+v", m.index(), it, got, want)
		} else if got.Code == Duplicate {
			m.sel.seen["imported again"]++
		}
		res.Publish = res.Publish[1:]
	}}
}

// foreignPacket returns a packet of a mirror or an import. All packets with one id have the same checksum of their content.
func (m *referenceModel) foreignPacket(id string, f wire.PacketFields) *PublishPacket {
	m.n++
	f.PacketID, f.Metadata = id, map[string]string{"n": fmt.Sprint(m.n)}
	it := packet(string(wire.AppendPacket(nil, &f)))
	it.ID, it.ContentCRC = []byte(id), packet(id).ContentCRC
	return it
}
