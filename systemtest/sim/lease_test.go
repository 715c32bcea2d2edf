package sim

import (
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// leaseTable tracks a partition's leases during one term. It is the part of the leader that serves
// workers.
type leaseTable struct {
	leases    map[laneKey]*openLease
	deadlines lease.Deadlines[*openLease]
	granting  map[laneKey]bool // a grant is in flight
	renewals  []renewal
	round     []renewal // renewals that wait for the current quorum round
	rounds    uint64
	groupBusy map[repository.GroupID]bool
	releases  bool                    // some lease may be releasing
	asking    map[*receive]int        // the grants in flight of each anonymous pull
	claims    map[laneKey]tenantClaim // of the grants in flight
}

type laneKey struct {
	group repository.GroupID
	repo  string
}

type openLease struct {
	key       laneKey
	token     repository.Token
	session   string
	since     time.Duration
	deadline  lease.Deadline[*openLease]
	expiring  bool
	inherited bool                        // an earlier leader has granted it
	unsent    bool                        // it is inherited, and this leader has not delivered it
	releasing bool                        // its stream broke before it was delivered
	batch     lease.Batch[settleCallback] // used if workers settle packet by packet
}

// asker is the receiving end of a pull.
type asker struct {
	session string
	again   string   // the session whose open leases it wants, or ""
	receive *receive // nil unless the worker is anonymous
	give    func(h *heldLease) (sent bool)
}

type renewal struct {
	key           laneKey
	token         repository.Token
	forRedelivery bool // do not extend: a reconnected worker wants its lease redelivered
	done          func(ok bool)
}

type settleCommand struct {
	cmd  repository.Settle
	done func(out *repository.SettleOutcome) // out is nil if the outcome is unknown
}

type grantCommand struct {
	cmd   repository.Grant
	asker asker
	claim string                            // the tenant whose limits were checked in all partitions, or ""
	done  func(res *repository.GrantResult) // res is nil if the outcome is unknown
}

func (d *partitionLeader) leaseDuration() time.Duration {
	return time.Duration(d.g.w.settings.LeaseMs) * time.Millisecond
}

// loadLeases reads the open leases from the state and gives each a full lease duration.
func (d *partitionLeader) loadLeases() {
	k := &d.leaseTable
	*k = leaseTable{leases: map[laneKey]*openLease{}, granting: map[laneKey]bool{}, groupBusy: map[repository.GroupID]bool{}, claims: map[laneKey]tenantClaim{}}
	k.asking = map[*receive]int{}
	var open []repository.Lease
	d.g.w.must(d.g.part.machine.Leases(func(x repository.Lease) bool {
		if x.Group != statefulGroup { // any leader handles those: see handleLease
			open = append(open, x)
		}
		return true
	}))
	for _, x := range open {
		var res repository.GrantResult
		_, err := d.g.part.machine.OpenGrant(x.Group, []byte(x.Repo), &res)
		d.g.w.must(err)
		if res.Code == repository.OK && res.Token == x.Token { // otherwise the group was deleted
			l := d.trackLease(laneKey{x.Group, x.Repo}, x.Token, x.Session, res.Packets)
			l.inherited, l.unsent = true, true
			l.batch.MarkInherited()
			l.batch.MarkReturned(res.ReturnedFrom)
		}
	}
}

func (d *partitionLeader) trackLease(key laneKey, token repository.Token, session string, items []repository.GrantedPacket) *openLease {
	if old := d.leases[key]; old != nil {
		d.deadlines.Remove(&old.deadline)
	}
	l := &openLease{key: key, token: token, session: session, since: d.g.w.now}
	l.deadline.Value = l
	l.batch.Reset(items)
	d.leases[key] = l
	d.deadlines.Set(&l.deadline, d.g.w.now+d.leaseDuration())
	return l
}

// eachLease visits the open leases in a deterministic order.
func (d *partitionLeader) eachLease(visit func(l *openLease)) {
	for id := repository.GroupID(1); id <= d.g.w.newestGroup; id++ {
		for _, repo := range d.g.w.repos(int(d.g.id)) {
			if l := d.leases[laneKey{id, repo}]; l != nil {
				visit(l)
			}
		}
	}
}

func (d *partitionLeader) untrackLease(key laneKey, token repository.Token) {
	if l := d.leases[key]; l != nil && l.token == token {
		d.deadlines.Remove(&l.deadline)
		delete(d.leases, key)
	}
}

// pull tries to grant a new lease to a worker. It also redelivers the open leases that the worker asks for, and those of its session
// that this leader has inherited. It calls q.give for each lease, possibly later.
func (d *partitionLeader) pull(x *worker, id repository.GroupID, q asker) {
	m, w := d.g.part.machine, d.g.w
	if w.deletedGroups[id] != 0 && (x.healing || w.steps%4 > 0) { // sometimes the deletion is not known yet
		if id == x.consumerGroup {
			x.nextGroup = w.deletedGroups[id]
		}
		return
	}
	if _, ok := m.GroupByID(id); !ok {
		d.createGroup(id)
		return
	}
	for _, repo := range w.repos(int(d.g.id)) {
		if l := d.leases[laneKey{id, repo}]; l != nil && (l.session == q.again || l.session == q.session && l.unsent) {
			d.renewals = append(d.renewals, renewal{l.key, l.token, true, func(ok bool) {
				if ok {
					d.redeliver(l, q)
				}
			}})
		}
	}
	d.startQuorumRound()
	if m.Backfilling(id) && !d.groupBusy[id] {
		d.groupBusy[id] = true
		d.commands = append(d.commands, leaderCommand{
			add:  func(b *repository.EntryBuilder) { b.AddBackfill(id, 1) },
			done: func(*repository.Results, bool) { d.groupBusy[id] = false },
		})
	}
	if d.growLeases(id, q); d.core != nil {
		d.core.serve(id, q)
		return
	}
	lanes, _, ready, err := m.ReadyLanes(id, nil, w.logNow(d.g), 5, nil)
	w.trace("%s finds %d lanes at %d, next at %d, log time %d", x.name, len(lanes), w.logNow(d.g), ready, m.LogTime())
	w.must(err)
	for _, lane := range lanes {
		key := laneKey{id, lane.Repo}
		if d.granting[key] || d.leases[key] != nil {
			continue
		}
		if !d.claimTenant(key) {
			continue
		}
		d.grant(key, q)
		return
	}
}

func (d *partitionLeader) createGroup(id repository.GroupID) {
	if d.groupBusy[id] || d.level() < d.g.w.groupLevel(id) || d.g.w.catalog != nil && !d.mayCreate(id) {
		return
	}
	d.groupBusy[id] = true
	c := d.g.w.consumerConfig(id)
	d.groups = append(d.groups, c)
	d.commands = append(d.commands, leaderCommand{
		check: func(e *entryCheck) { e.setGroup(&c) },
		add:   func(b *repository.EntryBuilder) { b.AddSetGroup(&c) },
		done:  func(*repository.Results, bool) { d.groupBusy[id] = false },
	})
}

// grant proposes a grant without asking the scheduler.
func (d *partitionLeader) grant(key laneKey, q asker) {
	cmd := repository.Grant{Group: key.group, Repo: []byte(key.repo), MaxPackets: 4}
	cmd.Cost, cmd.CostOf = d.nextCost(key)
	d.countAsk(q, 1)
	d.proposeGrant(cmd, d.claims[key].tenant, q, func(res *repository.GrantResult) {
		if delete(d.claims, key); res != nil && res.Code == repository.Limited && d.core == nil {
			d.askHome(key.group, 1+d.g.w.hash%4, uint64(cmd.Cost))
		}
	})
}

// countAsk counts the grants that are under way for an anonymous pull.
func (d *partitionLeader) countAsk(q asker, n int) {
	if q.receive != nil {
		if q.receive.asked, d.asking[q.receive] = q.receive.asked+n, d.asking[q.receive]+n; d.asking[q.receive] == 0 {
			delete(d.asking, q.receive)
		}
	}
}

func (d *partitionLeader) endAsk(q asker, known bool) {
	if d.asking[q.receive]--; d.asking[q.receive] <= 0 {
		delete(d.asking, q.receive)
	}
	q.receive.onDecided(known)
}

func (d *partitionLeader) proposeGrant(cmd repository.Grant, claim string, q asker, ended func(*repository.GrantResult)) {
	key := laneKey{cmd.Group, string(cmd.Repo)}
	d.granting[key] = true
	cmd.Session, cmd.MaxBytes, cmd.LeaseMs = []byte(q.session), 200, uint32(d.g.w.settings.LeaseMs)
	open := d.leases[key] // non-nil if this grant extends an existing lease
	d.grants = append(d.grants, grantCommand{
		asker: q, claim: claim, cmd: cmd,
		done: func(res *repository.GrantResult) {
			delete(d.granting, key)
			defer d.endAsk(q, res != nil)
			ended(res)
			if res == nil || res.Code != repository.OK {
				return
			}
			d.g.w.maybeMoveGroup(key.group)
			if open != nil && res.Token == open.token {
				d.onGrown(key, res, q)
				return
			}
			l := d.trackLease(key, res.Token, q.session, res.Packets)
			h := d.readGrant(key, res)
			h.validUntil = d.g.w.now + d.leaseDuration()
			d.deliver(l, h, q)
		},
	})
}

// deliver sends a lease's new packets. If the worker's stream has broken meanwhile, it releases them.
func (d *partitionLeader) deliver(l *openLease, h *heldLease, q asker) {
	if !q.give(h) {
		l.releasing, d.releases = true, true
		l.batch.ReleaseUndelivered()
		return
	}
	for ok := true; ok; {
		_, _, ok = l.batch.NextDelivery(d.g.w.now)
	}
}

// readGrant checks the granted packets and returns the worker's view of the lease.
func (d *partitionLeader) readGrant(key laneKey, res *repository.GrantResult) *heldLease {
	o := d.g.w.oracle
	h := &heldLease{group: key.group, partition: d.g.id, repo: key.repo, lane: o.groups[d.g.id].lane(key.group, key.repo), token: res.Token}
	for _, it := range res.Packets {
		if d.g.w.catalog == nil || h.lane.token == res.Token { // otherwise the grant's own entry may have deleted it
			o.checkPayload(d.g, key.repo, it.Seq, it.Ref)
		}
		h.items = append(h.items, it.Seq)
	}
	o.checkDelivery(h)
	return h
}

// redeliver delivers an open lease again. The caller must first confirm the leadership with a
// quorum round that started after the worker's request. The worker does not rely on the lease until
// it has renewed it.
func (d *partitionLeader) redeliver(l *openLease, q asker) {
	var res repository.GrantResult
	_, err := d.g.part.machine.OpenGrant(l.key.group, []byte(l.key.repo), &res)
	d.g.w.must(err)
	if d.g.w.settings.Singly != 0 { // as a real session does
		l.batch.Rewind()
		res.Packets = res.Packets[:0]
		for it, _, ok := l.batch.NextDelivery(d.g.w.now); ok; it, _, ok = l.batch.NextDelivery(d.g.w.now) {
			res.Packets = append(res.Packets, it.GrantedPacket)
		}
	}
	if res.Code == repository.OK && res.Token == l.token && len(res.Packets) > 0 && (d.g.w.settings.Singly != 0 || !l.releasing) {
		d.recharge(l)
		l.unsent = !q.give(d.readGrant(l.key, &res))
	}
}

// renew extends a lease. It answers only after a quorum round that started after the request has
// confirmed the leadership.
func (d *partitionLeader) renew(g repository.GroupID, repo string, token repository.Token, done func(ok bool)) {
	d.renewals = append(d.renewals, renewal{laneKey{g, repo}, token, false, done})
	d.startQuorumRound()
}

// confirm calls done after a quorum round that started after the call. It never does if the leadership ends first.
func (d *partitionLeader) confirm(done func()) {
	d.renewals = append(d.renewals, renewal{done: func(bool) { done() }})
	d.startQuorumRound()
}

func (d *partitionLeader) startQuorumRound() {
	if len(d.round) > 0 || len(d.renewals) == 0 {
		return
	}
	d.round, d.renewals = d.renewals, nil
	d.rounds++
	d.g.catchUpTicks()
	if d.g.core.ReadIndex(d.rounds) != nil {
		d.round = nil
	}
	d.g.drain()
}

// onQuorumConfirmed answers the renewals of a completed quorum round, and starts the next round.
func (d *partitionLeader) onQuorumConfirmed(id uint64) {
	if id != d.rounds {
		return
	}
	round := d.round
	d.round = nil
	for _, r := range round {
		l := d.leases[r.key]
		ok := l != nil && l.token == r.token && !l.expiring
		if ok && !r.forRedelivery {
			d.deadlines.Set(&l.deadline, d.g.w.now+d.leaseDuration())
		}
		r.done(ok)
	}
	d.startQuorumRound()
}

// expiry returns the command that ends a lease whose deadline has passed.
func (l *openLease) expiry() repository.Settle {
	s := repository.Settle{Group: l.key.group, Repo: []byte(l.key.repo), Token: l.token, Kind: repository.SettleExpire, Unstarted: l.batch.Unstarted()}
	if s.Failed = l.batch.LastReceived(); s.Failed == 0 {
		s.Kind = repository.SettleRelease
	}
	return s
}

// tick queues the releases that are not stored yet, and an expiry for each lease whose deadline has passed.
func (d *partitionLeader) tick() {
	if d.core != nil {
		d.core.tick()
	}
	if d.releases {
		d.releases = false
		d.eachLease(func(l *openLease) {
			if l.releasing {
				d.releases = true
				d.advance(l)
			}
		})
	}
	for {
		x, ok := d.deadlines.Due(d.g.w.now)
		if !ok {
			return
		}
		l := x.Value
		l.expiring = true
		d.settles = append(d.settles, settleCommand{
			cmd: l.expiry(),
			done: func(out *repository.SettleOutcome) {
				switch {
				case out != nil && out.Code == repository.OK:
					l.end()
				case out == nil && d.leases[l.key] == l: // try again
					l.expiring = false
					d.deadlines.Set(&l.deadline, d.g.w.now+d.leaseDuration()/4)
				}
			},
		})
	}
}

// onSettled removes or extends a lease after one of its settlements was applied.
func (d *partitionLeader) onSettled(s *repository.Settle, out *repository.SettleOutcome) {
	key := laneKey{s.Group, string(s.Repo)}
	if out.Ended {
		d.untrackLease(key, s.Token)
	} else if l := d.leases[key]; out.Code == repository.OK && l != nil && l.token == s.Token && !l.expiring {
		d.deadlines.Set(&l.deadline, d.g.w.now+d.leaseDuration())
	}
}
