package route

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// testWorker works for a group on one node. It fails the test if a packet arrives twice under one
// token, or if deliveries exceed its credit.
type testWorker struct {
	t       testing.TB
	c       *threeNodes
	session api.Session
	credit  int

	mu      sync.Mutex
	held    []delivery.Delivery
	seen    map[deliveryKey]bool
	settled map[string]int // "repo seq" -> how often settled as done
	order   map[string]repository.Seq
	open    int // settlements without an answer
	stale   int
	doubt   map[string]string // "repo seq" -> repo, for settlements refused as stale
}

func (c *threeNodes) worker(at int, name string, credit int) *testWorker {
	c.t.Helper()
	s, err := c.nodes[at].router.Open(c.t.Context(), delivery.SessionConfig{Group: "g", Worker: name, Credit: uint32(credit)})
	testkit.NoError(c.t, err)
	return &testWorker{t: c.t, c: c, session: s, credit: credit, seen: map[deliveryKey]bool{}, settled: map[string]int{}, order: map[string]repository.Seq{}, doubt: map[string]string{}}
}

// take takes all available deliveries.
func (w *testWorker) take() int {
	w.t.Helper()
	list := w.session.Take(1000, nil)
	w.balanced()
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range list {
		d := &list[i]
		k := deliveryKey{leaseKey{d.Repo, d.Token}, d.Seq}
		if w.seen[k] {
			w.t.Errorf("%s %d came twice under token %d", d.Repo, d.Seq, d.Token)
		}
		w.seen[k] = true
		if w.settled[fmt.Sprint(d.Repo, " ", d.Seq)] > 0 {
			w.t.Errorf("%s %d came after it was settled", d.Repo, d.Seq)
		}
		var p wire.Packet
		if err := p.Parse(d.Packet); err != nil || string(p.Repo) != d.Repo {
			w.t.Errorf("%s %d: packet of %q, %v", d.Repo, d.Seq, p.Repo, err)
		}
		w.held = append(w.held, *d)
	}
	// A new leader delivers committed but undelivered grants regardless of the credit. Their lanes
	// would stall otherwise.
	asked := 0
	for i := range w.held {
		if !w.held[i].Redelivered {
			asked++
		}
	}
	if asked > w.credit {
		w.t.Errorf("%d packets are held with a credit of %d", asked, w.credit)
	}
	return len(list)
}

// balanced checks that the session's lent credit is the sum of its sub-sessions' credit. Any excess
// would be lost for good.
func (w *testWorker) balanced() {
	w.t.Helper()
	s, ok := w.session.(*routedSession)
	if !ok {
		return // the node leads everything
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	sum := 0
	for _, x := range s.subSessions {
		sum += x.lent
	}
	if s.lent != sum {
		w.t.Errorf("a credit of %d is lent, and the nodes have %d of it", s.lent, sum)
	}
}

// settle settles the first n held packets.
func (w *testWorker) settle(n int) {
	w.mu.Lock()
	n = min(n, len(w.held))
	var list []delivery.Settlement
	for _, d := range w.held[:n] {
		list = append(list, delivery.Settlement{Repo: d.Repo, Seq: d.Seq, Token: d.Token, Outcome: delivery.OutcomeDone})
	}
	w.held = append([]delivery.Delivery(nil), w.held[n:]...)
	w.open += n
	w.mu.Unlock()
	w.session.Settle(list, func(out []delivery.SettleReply) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.open -= len(out)
		for _, x := range out {
			switch {
			case x.Refusal == nil:
				w.settled[fmt.Sprint(x.Repo, " ", x.Seq)]++
			case x.Refusal.Code == refuse.CodeStaleLease:
				w.stale++
				w.doubt[fmt.Sprint(x.Repo, " ", x.Seq)] = x.Repo
			default:
				w.t.Errorf("settle %s %d: %v", x.Repo, x.Seq, x.Refusal)
			}
		}
	})
}

func (w *testWorker) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.settled)
}

// clearUp counts the settlements that a leader applied but did not answer before it failed. The
// next leader refused their resend as stale. Packets that were not settled are redelivered.
func (w *testWorker) clearUp() {
	w.mu.Lock()
	doubt := maps.Clone(w.doubt)
	w.mu.Unlock()
	for packet, repo := range doubt {
		info, err := readsThrough(w.c.nodes[0].router).repository(w.t.Context(), repo)
		if err != nil || slices.ContainsFunc(info.Groups, func(g *waystationv1.GroupCursor) bool { return g.Waiting > 0 }) {
			continue // retried when the whole repository is done
		}
		w.mu.Lock()
		w.settled[packet]++
		delete(w.doubt, packet)
		w.mu.Unlock()
	}
}

// next waits for a signal from the session.
func (w *testWorker) next() {
	w.t.Helper()
	select {
	case <-w.session.Ready():
	case <-w.session.Done():
		w.t.Fatalf("the session ended: %v", w.session.Err())
	case <-time.After(10 * time.Millisecond): // the answer to a settlement sends no signal
	}
}

// fill takes deliveries until the worker holds n packets.
func (w *testWorker) fill(n int) {
	w.t.Helper()
	for w.take(); len(w.held) < n; w.take() {
		w.next()
	}
}

// work settles all deliveries until n packets are settled.
func (w *testWorker) work(n int) {
	w.t.Helper()
	deadline := time.Now().Add(patience)
	for w.count() < n && !w.t.Failed() {
		if w.take() == 0 {
			w.next()
			w.clearUp()
		}
		w.settle(1 << 30)
		if time.Now().After(deadline) {
			w.t.Fatalf("settled %d of %d; held %d", w.count(), n, w.session.Held())
		}
	}
	await(w.t, "answers", func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.open == 0
	})
}

// send publishes n packets to each of some repositories of each partition.
func (c *threeNodes) send(repos, n int) (total int) {
	c.t.Helper()
	for p := range testPartitions {
		for r := range repos {
			var list []wire.PacketFields
			for i := range n {
				list = append(list, wire.PacketFields{RepoID: c.repoIn(p, r), Content: fmt.Append(nil, i)})
			}
			for _, a := range c.nodes[p%3].publish(c.t, list...) {
				if a.refusal != nil {
					c.t.Fatal(a.refusal)
				}
			}
			total += n
		}
	}
	return total
}
