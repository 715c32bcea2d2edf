package delivery

import (
	"context"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// Only the entry node knows whether a packet has left the cluster. So it owns the leases of its pulls and streams until
// it has handed them out (ADR 0064):
//
//  1. While a pull or stream runs, the entry node records what it hands out (Handouts).
//  2. Each leader counts the packets that it has leased to the connection and not passed on. A grant with an unknown
//     outcome counts too. If the count is not 0 at the end, or a leader does not report it, the record is in doubt.
//  3. The entry node then sends its record to the leaders of all partitions, again and again, until each has finished.
//     A leader releases every packet of that connection that is not in the record.
//
// The record says what must stay, so it also covers leases that the entry node never heard of. A leader needs nothing but
// the applied state, so an election or a split only delays the end. If the entry node dies, the client's next try takes its place (try.go).

// TakeBack releases the packets that were leased to a pull or stream that has ended, and that were not handed out. No
// attempt is counted, and their charges are refunded. It waits for a majority to confirm this leader, but not for the releases.
func (d *Service) TakeBack(ctx context.Context, q *peerv1.TakeBackRequest) (*peerv1.TakeBackResponse, error) {
	terms, err := d.confirmTerms(ctx, q.GetPartitions())
	if err != nil {
		return nil, err
	}
	if cfg, ok := d.groupSource.Group(string(q.GetGroup())); ok {
		workers := []string{q.GetWorker()}
		if g := d.knownGroup(cfg.ID); g != nil && q.GetWorker() == "" {
			workers = g.sessionsOfTries(q.GetTries())
		}
		for _, worker := range workers {
			if s := d.referenceSession(cfg.ID, worker); s != nil {
				s.takeBack(q, terms)
				s.unref()
			}
		}
	} else if why := d.groupSource.Missing(string(q.GetGroup())); why == nil || why.Code != refuse.CodeNotFound {
		return nil, refuse.Loading
	}
	out := &peerv1.TakeBackResponse{}
	for pl, term := range terms {
		if pl.servingTerm() == term {
			out.Finished = append(out.Finished, uint32(pl.id))
		}
	}
	return out, nil
}

// confirmTerms returns the terms of those partitions that this node serves, and in which a majority confirms it as the leader.
func (d *Service) confirmTerms(ctx context.Context, partitions []uint32) (map[*partitionLeader]uint64, error) {
	type barrier struct {
		pl  *partitionLeader
		err error
	}
	terms, barriers := map[*partitionLeader]uint64{}, make(chan barrier, len(partitions))
	for _, id := range partitions {
		if !d.isLive(id) {
			continue
		}
		pl := d.leaders.Get(repository.PartitionID(id))
		if term := pl.servingTerm(); term != 0 {
			terms[pl] = term
			pl.partition.Barrier(func(err error) { barriers <- barrier{pl, err} })
		}
	}
	for range len(terms) {
		select {
		case b := <-barriers:
			if b.err != nil {
				delete(terms, b.pl)
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return terms, nil
}

// servingTerm returns the term in which this node serves the partition, or 0.
func (pl *partitionLeader) servingTerm() uint64 {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	if !pl.serving {
		return 0
	}
	return pl.term
}

// takeBack proposes the releases in the given partitions. It deletes the partitions that are not finished from the map.
func (s *session) takeBack(q *peerv1.TakeBackRequest, partitions map[*partitionLeader]uint64) {
	type leaseKey struct {
		repo  string
		token repository.Token
	}
	lastHandedOut := make(map[leaseKey]repository.Seq, len(q.GetHandedOut()))
	for _, x := range q.GetHandedOut() {
		lastHandedOut[leaseKey{x.GetRepo(), repository.Token(x.GetToken())}] = repository.Seq(x.GetLast())
	}
	cb := s.g.service.newBatch()
	defer cb.submit()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conn != nil && s.conn.handouts.Outlet() != q.GetOutlet() {
		return // the worker has reconnected, and gets the packets again
	}
	s.draining = true // the connection's stream may have broken unnoticed
	var unfinished []*partitionLeader
	for l := s.leases; l != nil; l = l.next {
		if partitions[l.leader] != 0 && l.outlet == q.GetOutlet() && !l.takeBack(cb, lastHandedOut[leaseKey{namespace.Plain(l.repo), l.token}]) {
			unfinished = append(unfinished, l.leader)
		}
	}
	for _, pl := range unfinished {
		delete(partitions, pl)
	}
	if s.reserved > 0 { // a grant is in flight
		clear(partitions)
	}
}

// takeBack releases the packets after the given one, and reports whether the log already shows that. The caller holds l.s.mu.
func (l *openLease) takeBack(cb *commandBatch, last repository.Seq) (finished bool) {
	l.mu.Lock()
	freed, finished := l.batch.TakeBack(last, l.anyOrder)
	l.advance(cb)
	l.mu.Unlock()
	l.s.releaseCredit(l, freed, 0)
	return finished
}

// clearOutlets is called before leases are delivered again. If they were granted for another connection, that one must no longer
// take them back. clearOutlets returns true if it has proposed the commands for that. The delivery must wait until they are applied.
func (r *leaseHold) clearOutlets() bool {
	s := r.s
	var list []*openLease
	s.mu.Lock()
	for _, l := range r.leases {
		if l.hold == r && l.outlet != 0 && s.conn != nil && l.outlet != s.conn.handouts.Outlet() {
			list = append(list, l)
		}
	}
	s.mu.Unlock()
	if len(list) == 0 {
		return false
	}
	s.refs.Add(1)
	r.leader.partition.Command(func(e *repository.EntryBuilder) {
		for _, l := range list {
			e.AddClearOutlet(s.g.id, nocopy.Bytes(l.repo), l.token)
		}
	}, func(_ *repository.Results, err error) {
		r.err = err
		if err == nil {
			s.mu.Lock()
			for _, l := range list {
				l.outlet = 0
			}
			s.mu.Unlock()
		}
		s.post(r)
	})
	return true
}

// countUntaken counts the packets of a finished grant. A grant without a result counts as one, because it may have
// been committed. The caller holds s.mu.
func (op *grantOp) countUntaken() {
	if op.requester.untaken += len(op.res.Packets); op.err != nil {
		op.requester.untaken++
	}
}

// reportUntaken is called when the connection stops being its session's. h may be nil. The caller holds s.mu.
func (h *Connection) reportUntaken() {
	if h != nil && (h.untaken != 0 || h.s.reserved > 0) {
		h.handouts.Doubt()
	}
}
