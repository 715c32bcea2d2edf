package repository

import (
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/testkit"
)

// This file has the sends of effectsModel.

// effectsPair has the sends from one repository to another.
type effectsPair struct {
	source, target *effectsRepo
	all            []string // in the order of their settlements
	arrived        int      // how many the target has accepted
	deleted        int      // how many the source has deleted
	tries          int      // how many outcomes the source has stored
}

// sendTry is a leader's work on one queue. It may go on after another try has ended, as that of a former leader does.
type sendTry struct {
	*effectsPair
	queue         DueSends
	first, number int // deleted and tries, when the queue was read
	outcome       Sent
}

func (m *effectsModel) pair(source, target string) *effectsPair {
	find := func(name string) *effectsRepo {
		return m.repos[slices.IndexFunc(m.repos, func(r *effectsRepo) bool { return r.name == name })]
	}
	from, to := find(source), find(target)
	if from.sends[to] == nil {
		from.sends[to] = &effectsPair{source: from, target: to}
	}
	return from.sends[to]
}

func (r *effectsRepo) waitingSends() (n int) {
	for _, pair := range r.sends {
		n += len(pair.all) - pair.deleted
	}
	return n
}

func (r *effectsRepo) sendsAreFull() bool { return r.waitingSends() >= effectsBacklog }

// stepSends starts a try in a partition, and continues any recent try.
func (m *effectsModel) stepSends(c *testCluster) {
	if list := c.dueSends(0); len(list) > 0 {
		m.tries = append(m.tries, m.startTry(list[m.rng.IntN(len(list))]))
	}
	if len(m.tries) == 0 {
		return
	}
	x := m.tries[len(m.tries)-1-m.rng.IntN(min(len(m.tries), 4))*m.rng.IntN(2)]
	if m.offer(x, m.rng.IntN(4)); m.rng.IntN(4) > 0 {
		m.endTry(x)
	}
}

func (m *effectsModel) startTry(q DueSends) *sendTry {
	pair := m.pair(string(q.Source), string(q.Target))
	for i, raw := range q.Packets {
		if !strings.HasPrefix(string(raw), pair.all[pair.deleted+i]) {
			m.t.Fatalf("send %d of %q is %q", pair.deleted+i, q.Source, raw)
		}
	}
	return &sendTry{effectsPair: pair, queue: q, first: pair.deleted, number: pair.tries}
}

// offer publishes the packets of a try. The one with the given index is lost on its way.
func (m *effectsModel) offer(x *sendTry, lost int) {
	x.outcome = Sent{}
	for i, raw := range x.queue.Packets {
		switch accepted := (i != lost || lost == 0 && m.rng.IntN(2) == 0) && m.arrive(x, x.first+i, raw); {
		case x.outcome.Refusal != "":
		case accepted:
			x.outcome.Accepted++
		default:
			x.outcome.Refusal = "refused"
		}
	}
}

// arrive publishes the pair's send with the given index, and reports whether the target has it.
func (m *effectsModel) arrive(x *sendTry, n int, raw []byte) bool {
	r := x.target
	code := r.part.publishOne(r.name, sendAsPublished(raw)).Code
	backlog := r.part.backlogs(r.name)[0]
	switch {
	case n < x.arrived && (code == Duplicate || code == Fenced):
		m.count("send repeated", true)
	case n > x.arrived && (code == Gap || code == UnknownProducer):
	case n == x.arrived && code == BacklogFull && backlog >= 2*effectsBacklog && !r.sendsAreFull():
		m.count("send refused", true)
	case n == x.arrived && code == OK && (backlog <= 2*effectsBacklog || r.sendsAreFull()):
		m.count("send arrived", true)
		m.count("send to a full source", backlog > 2*effectsBacklog)
		x.arrived++
		r.accept(string(raw))
	default:
		m.t.Fatalf("send %d of %q has the code %d at %q, which has %d of them, %d packets and %d sends", n, x.source.name, code, r.name, x.arrived, backlog, r.waitingSends())
	}
	return n < x.arrived
}

func (m *effectsModel) endTry(x *sendTry) {
	if m.count("stale sent", x.number != x.tries); x.number == x.tries {
		x.tries, x.deleted = x.tries+1, x.deleted+x.outcome.Accepted
	}
	x.source.part.do(sentOf(x.queue, x.outcome))
	m.checkSends(x.source)
}

func (m *effectsModel) checkSends(r *effectsRepo) {
	x := testkit.Must(r.part.first().WaitingSends(r.name))
	m.equal(r.part, "waiting sends of "+r.name, answer(x.Packets, x.Full), answer(r.waitingSends(), r.sendsAreFull()))
}

// drainSends checks that all sends arrive once the workers keep up, however full their targets were.
func (m *effectsModel) drainSends() {
	for round := 0; slices.ContainsFunc(m.repos, func(r *effectsRepo) bool { return r.waitingSends() > 0 }); round++ {
		if m.advance(maxSendRetryMs); round > 50 {
			m.t.Fatal("the sends do not end")
		}
		for _, r := range m.repos {
			for g, id := range m.groups {
				if l := &r.lanes[g]; l.token != 0 {
					r.part.release(id, r.name)
					l.endLease()
				}
				for _, seq := range r.part.take(id, r.name) {
					r.lanes[g].end(seq)
				}
			}
		}
		for _, c := range m.parts {
			for _, q := range c.dueSends(0) {
				x := m.startTry(q)
				m.offer(x, -1)
				m.endTry(x)
			}
			m.check(c)
		}
	}
	for _, r := range m.repos {
		for _, pair := range r.sends {
			m.equal(r.part, "arrived sends", pair.arrived, len(pair.all))
		}
	}
}
