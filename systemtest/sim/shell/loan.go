package shell

import (
	"cmp"
	"maps"
	"slices"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/repository"
)

// borrow takes the Borrower's next step.
func (p *part) borrow() {
	l, b, id, world := p.leader, p.borrower, p.group.cfg.ID, p.leader.node.world
	if p.answered {
		p.answered = false
		b.Receive(p.answer)
	}
	st := l.state(id, "")
	step := b.Next(&st, fair.Workers{Stable: true}, world.Now())
	if h := step.Spread; h.UntilMs != 0 {
		l.toOthers(func(at *Leader, done func(bool)) { at.notified(id, h, done) }, func() bool { return !l.ended && b.Spreads(h, world.Now()) })
	}
	switch {
	case step.Read != nil:
		step.Read()
		p.borrowing.wake()
	case step.Propose != nil:
		p.borrowing.busy = true
		l.replica.Borrow(step.Propose, func(applied bool) { p.borrowing.resume(func() { b.Proposed(applied, world.Now()) }) })
	case step.Send != nil:
		p.send(*step.Send)
		fallthrough
	case !step.Rest:
		p.borrowing.sleep(step.Wait)
	}
}

func (p *part) send(q fair.ShareRequest) {
	l, world := p.leader, p.leader.node.world
	l.requests, p.calls = l.requests+1, p.calls+1
	caller, number, call := fair.Caller{Group: p.group.cfg.ID, Partition: l.id}, l.requests, p.calls
	receive := func(x *fair.ShareAnswer) {
		if call == p.calls {
			p.answer, p.answered = x, true
			p.borrowing.wake()
		}
	}
	l.node.call(q.Pool.HomeIn(world.Layout()), fair.CallTimeout, func(home *Leader, answer func(func())) {
		x, now := home.lender(q.Pool), home.node.world
		if q := q; !now.Layout().IsLive(l.id) || !x.Put(caller, &q, l.term, number, now.Now()) {
			answer(nil)
			return
		}
		x.calls[caller] = func(a *fair.ShareAnswer) { answer(func() { receive(a) }) }
		x.wake()
	}, func() { receive(nil) })
}

func (l *Leader) notified(id repository.GroupID, h repository.Hold, done func(applied bool)) {
	p := l.part(id)
	if p == nil {
		done(true)
		return
	}
	st := l.state(id, "")
	if x := p.borrower.Notified(&st, h); x != nil {
		l.replica.Borrow(x, func(applied bool) {
			p.borrowing.wake()
			done(applied)
		})
		return
	}
	p.borrowing.wake()
	done(true)
}

type lender struct {
	*fair.Lender
	loop
	leader *Leader
	pool   repository.Pool
	calls  map[fair.Caller]func(*fair.ShareAnswer) // the open ones; nil fails a call
}

func (l *Leader) lender(pool repository.Pool) *lender {
	if at := slices.IndexFunc(l.lenders, func(x *lender) bool { return x.pool == pool }); at >= 0 {
		return l.lenders[at]
	}
	x := &lender{Lender: fair.NewLender(pool), leader: l, pool: pool, calls: map[fair.Caller]func(*fair.ShareAnswer){}}
	x.loop, l.lenders = loop{node: l.node, step: x.lend}, append(l.lenders, x)
	return x
}

// lend takes the Lender's next step.
func (x *lender) lend() {
	var step fair.LendStep
	world := x.node.world
	must(x.leader.replica.View(func(m *repository.View) (err error) {
		step, err = x.Next(m, world.Layout(), world.Now())
		return err
	}))
	for _, r := range step.Replies {
		x.calls[r.Caller](&r.ShareAnswer)
		delete(x.calls, r.Caller)
	}
	for _, c := range step.Notify {
		world.Send(c.Partition, func(l *Leader) {
			if l != nil {
				l.node.do(func() { l.notified(c.Group, repository.Hold{}, func(bool) {}) })
			}
		})
	}
	if len(step.Propose) > 0 {
		x.busy = true
		x.leader.replica.Lend(step.Propose, func(applied bool) { x.resume(func() { x.Proposed(applied, world.Now()) }) })
	} else if !step.Rest {
		x.sleep(step.Wait)
	}
}

func (x *lender) end() {
	x.stopped = true
	for _, c := range slices.SortedFunc(maps.Keys(x.calls), func(a, b fair.Caller) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Partition, b.Partition))
	}) {
		x.calls[c](nil)
	}
}
