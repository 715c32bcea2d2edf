package route

import (
	"testing"

	"github.com/waystation/waystation/actors/delivery"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// askCountingSession is a local session that only counts the credit lent to it.
type askCountingSession struct {
	localSession
	n      int
	sticky bool
}

func (a *askCountingSession) Sticky() bool { return a.sticky }

func (a *askCountingSession) Ask(n uint32) { a.n += int(n) }

// TestLending: the local node gets most of the credit while packets wait equally long everywhere.
// No node is left out, however little credit is lent at a time.
func TestLending(t *testing.T) {
	for _, c := range []struct {
		name  string
		waits [3]float64 // in ms, the local node first
		even  bool
		stick bool
		least [3]int // of 3600 packets
		most  [3]int
	}{
		{"alike", [3]float64{300, 310, 290}, false, false, [3]int{2900, 150, 150}, [3]int{3300, 350, 350}},
		{"no packet yet", [3]float64{}, false, false, [3]int{2900, 150, 150}, [3]int{3300, 350, 350}},
		{"nobody else works for the third", [3]float64{300, 300, 650}, false, false, [3]int{1199, 1199, 1199}, [3]int{1201, 1201, 1201}},
		{"the third has old ones", [3]float64{100, 100, 3_600_000}, false, false, [3]int{1199, 1199, 1199}, [3]int{1201, 1201, 1201}},
		{"the own node has old ones", [3]float64{3_600_000, 100, 100}, false, false, [3]int{1199, 1199, 1199}, [3]int{1201, 1201, 1201}},
		{"a pull", [3]float64{}, true, false, [3]int{1199, 1199, 1199}, [3]int{1201, 1201, 1201}},
		{"repositories that belong to workers", [3]float64{}, false, true, [3]int{1199, 1199, 1199}, [3]int{1201, 1201, 1201}},
	} {
		for _, credit := range []int{1, 7, 600} {
			s, local := lendingSession(credit, c.waits[:]...), &askCountingSession{sticky: c.stick}
			s.local, s.isPull = local, c.even
			total := 0
			for total < 3600 {
				s.lendCredit()
				if s.lent != credit {
					t.Fatalf("%s: %d of %d lent", c.name, s.lent, credit)
				}
				total += s.lent
				for _, x := range s.subSessions { // all packets are delivered and settled
					x.lent = 0
				}
				s.lent = 0
			}
			for i, x := range s.subSessions {
				got := local.n
				if i > 0 {
					got = int(x.request.GetAsk())
				}
				if got < c.least[i] || got > c.most[i]+credit {
					t.Errorf("%s, %d at once: node %d is asked for %d, want %d to %d", c.name, credit, i, got, c.least[i], c.most[i])
				}
			}
		}
	}
}

// TestWaited: only packets that waited for a worker count towards the mean waiting time.
func TestWaited(t *testing.T) {
	var x subSession
	for range 10 * waitSamples {
		x.recordWait(&delivery.Delivery{Attempt: 1, AcceptedMs: 1000}, 1500)
		x.recordWait(&delivery.Delivery{Attempt: 2, AcceptedMs: 1000}, 90_000)
		x.recordWait(&delivery.Delivery{Attempt: 1, RedriveOf: 7, AcceptedMs: 1000}, 90_000)
	}
	if x.meanWaitMs < 499 || x.meanWaitMs > 501 {
		t.Errorf("packets are said to wait %v ms, not 500", x.meanWaitMs)
	}
}

// TestFreshBesideOld: with a slow worker and little credit, new packets on other nodes do not wait
// behind one node's long backlog.
func TestFreshBesideOld(t *testing.T) {
	for old := range 3 {
		s := lendingSession(1, 0, 0, 0)
		var waiting [3][]int // arrival times in seconds; the worker needs a second per packet
		for range 10_000 {
			waiting[old] = append(waiting[old], -3600)
		}
		longest := 0
		for now := range 3000 {
			for i := range waiting {
				if i != old && now%5 == i {
					waiting[i] = append(waiting[i], now)
				}
				s.subSessions[i].mayHavePackets = len(waiting[i]) > 0
			}
			s.lendCredit()
			for i, x := range s.subSessions {
				if x.lent == 0 {
					continue
				}
				since := waiting[i][0]
				waiting[i] = waiting[i][1:]
				if i != old {
					longest = max(longest, now-since)
				}
				x.recordWait(&delivery.Delivery{Attempt: 1, AcceptedMs: int64(since) * 1000}, int64(now)*1000)
				x.lent, s.lent = 0, 0
			}
			for i := range waiting {
				if i != old && len(waiting[i]) > 0 {
					longest = max(longest, now-waiting[i][0])
				}
			}
		}
		if longest > 10 {
			t.Errorf("old packets at node %d: a fresh one of another waits %d s", old, longest)
		}
	}
}

// lendingSession returns a session with a sub-session for each waiting time. The first is local.
func lendingSession(credit int, waitsMs ...float64) *routedSession {
	s := &routedSession{local: &askCountingSession{}, credit: credit}
	s.ledger.init()
	for i, wait := range waitsMs {
		x := &subSession{s: s, streamOpen: true, mayHavePackets: true, meanWaitMs: wait}
		if i > 0 {
			x.wake, x.request = make(chan struct{}, 1), &peerv1.DeliverRequest{}
		}
		s.subSessions = append(s.subSessions, x)
	}
	return s
}
