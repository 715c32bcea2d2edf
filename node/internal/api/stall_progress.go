package api

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

var errNotStarted = &refuse.Refusal{
	Code: refuse.CodeStaleLease, Field: "revoked", Message: "the worker was blocked before it started the packet; no attempt is charged",
}

// leaseKey names a lease in a WorkProgress. It is a hash, so that a client can share it with its pulse thread as one number.
type leaseKey uint32

func keyOfLease(x delivery.LeaseRef) leaseKey {
	hash := uint32(2166136261)
	for _, r := range x.Repo {
		hash = (hash ^ uint32(r)) * 16777619
	}
	return leaseKey(cmp.Or(hash^uint32(x.Token), 1))
}

// onPulse takes back the leases that a blocked worker has not started. It runs between the worker's requests, so the worker reads
// each revocation before the answer to any later renewal. If a return is lost, the lease expires.
func (w *workStream) onPulse(progress *waystationv1.WorkProgress) {
	w.guard.notePulse()
	unstarted := w.guard.noteProgress(progress)
	if len(unstarted) == 0 {
		return
	}
	for _, x := range unstarted {
		w.onRevoked(delivery.RenewReply{Repo: x.Repo, Token: x.Token, Refusal: errNotStarted})
	}
	w.session.Return(unstarted)
}

// noteProgress records what a busy worker has started, and returns the leases that it cannot start any more. progress may be nil.
//
// The worker does not learn of the guard's renewals. So once it has been silent for a lease's length, it needs a confirmed renewal
// to start a packet. The guard also waits for as long as a pulse may be late, so that the pulse is from after that moment.
// All leases of a variant's worker count as started, because only an expired lease moves a repository to the stable workers.
func (g *stallGuard) noteProgress(progress *waystationv1.WorkProgress) (unstarted []delivery.LeaseRef) {
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.blocker = 0
	if progress == nil || g.worker.state != busy {
		return nil
	}
	g.blocker = leaseKey(progress.GetBlocker())
	started := slices.Sorted(slices.Values(progress.GetStarted()))
	for repo, l := range g.leases {
		x := delivery.LeaseRef{Repo: repo, Token: l.token}
		_, listed := slices.BinarySearch(started, uint32(keyOfLease(x)))
		l.started = listed || g.inVariant
		g.leases[repo] = l
		lapsedFor := min(now.Sub(g.worker.lastRequest)-l.length, now.Sub(l.known)-l.length, now.Sub(l.stated))
		if !l.started && lapsedFor > g.worker.pulse+pulseSlack {
			unstarted = append(unstarted, x)
		}
	}
	return unstarted
}

func (g *stallGuard) rememberRevoked(x delivery.LeaseRef) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.worker.limit > 0 && g.leases[x.Repo].token == x.Token {
		g.revoked[keyOfLease(x)] = time.Now()
	}
}

// pruneRevoked forgets the revocations after which the worker has still run for a whole lease. The caller holds mu.
func (g *stallGuard) pruneRevoked() {
	maps.DeleteFunc(g.revoked, func(_ leaseKey, at time.Time) bool { return g.worker.lastRequest.Sub(at) > g.worker.lease() })
}

// isStuck reports whether the handler of a revoked lease blocks the worker.
func (g *stallGuard) isStuck() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	_, stuck := g.revoked[g.blocker]
	return stuck
}
