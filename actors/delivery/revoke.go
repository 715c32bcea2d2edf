package delivery

import (
	"fmt"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// maxRevokedLeases bounds the revoked leases whose cause a partition's leader remembers.
const maxRevokedLeases = 1024

// revokedLease is a lane's latest revoked lease.
type revokedLease struct {
	token repository.Token
	why   *refuse.Refusal
}

// RevokingLeases implements actors.PartitionListener. From now on, renewals of these leases are refused.
func (d *Service) RevokingLeases(p *actors.Partition, list []repository.Revocation) {
	pl := d.leaders.Get(p.ID())
	pl.mu.Lock()
	defer pl.mu.Unlock()
	if pl.revoked == nil || len(pl.revoked) >= maxRevokedLeases {
		pl.revoked = map[laneKey]revokedLease{}
	}
	for i := range list {
		pl.revoked[laneKey{list[i].Group, list[i].Repo}] = revokedLease{list[i].Token, revocationRefusal(&list[i])}
	}
}

// LeasesRevoked implements actors.PartitionListener. It ends the leases and notifies their workers.
func (d *Service) LeasesRevoked(p *actors.Partition, list []repository.Revocation) {
	d.leaders.Get(p.ID()).revoke(list)
}

// revoke posts each revocation to its session. The inbox keeps the order of the log, so the session
// first registers the lease's grant and answers the settlements that took effect.
func (pl *partitionLeader) revoke(list []repository.Revocation) {
	pl.mu.Lock()
	serving := pl.serving
	if !serving { // loadLeases may already have read these leases
		pl.earlyRevocations = append(pl.earlyRevocations, list...)
	}
	pl.mu.Unlock()
	if serving {
		pl.postRevocations(list)
	}
}

func (pl *partitionLeader) postRevocations(list []repository.Revocation) {
	for _, x := range list {
		if s := pl.service.referenceSession(x.Group, x.Session); s != nil {
			s.post(&revokeOp{s, x})
		}
	}
}

// referenceSession returns a session with a reference, or nil.
func (d *Service) referenceSession(id repository.GroupID, name string) *session {
	g := d.knownGroup(id)
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.sessions[name]
	if s != nil {
		s.refs.Add(1)
	}
	return s
}

// revokeOp is a revocation in a session's inbox.
type revokeOp struct {
	s *session
	repository.Revocation
}

// finish notifies the worker, and only then frees the lease's credit, so that the notice precedes
// the next deliveries.
func (op *revokeOp) finish(*commandBatch) {
	s, why := op.s, revocationRefusal(&op.Revocation)
	defer s.unref()
	s.mu.Lock()
	h, l := s.conn, s.leases
	for l != nil && (l.token != op.Token || l.repo != op.Repo) {
		l = l.next
	}
	s.mu.Unlock()
	if h != nil && h.onRevoked != nil {
		h.onRevoked(RenewReply{Repo: namespace.Plain(op.Repo), Token: op.Token, Refusal: why})
	}
	if l != nil {
		l.end(why)
	}
}

// revocationRefusal explains a revocation to the worker.
func revocationRefusal(x *repository.Revocation) *refuse.Refusal {
	message := fmt.Sprintf("packet %d was cancelled; the lease's other unsettled packets are delivered again", x.Seq)
	switch x.Cause {
	case repository.RevokedBySeek:
		message = "the group was moved to another time"
	case repository.RevokedByPurge:
		message = "the group was purged"
	case repository.RevokedBySuccessor:
		message = fmt.Sprintf("packet %d was superseded by a later packet; no attempt is charged", x.Seq)
	case repository.RevokedByLateDone:
		message = fmt.Sprintf("packet %d was done by the worker of an earlier lease; no attempt is charged", x.Seq)
	case repository.RevokedByNewState:
		message = "the repository's state was set or deleted; no attempt is charged"
	case repository.RevokedByCancel:
	}
	return &refuse.Refusal{Code: refuse.CodeStaleLease, Field: "revoked", Message: message}
}

// staleRefusal returns the refusal for a lease that has ended.
func (pl *partitionLeader) staleRefusal(key laneKey, token repository.Token) *refuse.Refusal {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	return pl.staleRefusalLocked(key, token)
}

// staleRefusalLocked is staleRefusal for a caller that holds pl.mu.
func (pl *partitionLeader) staleRefusalLocked(key laneKey, token repository.Token) *refuse.Refusal {
	if x, ok := pl.revoked[key]; ok && x.token == token {
		return x.why
	}
	return refusedStale
}
