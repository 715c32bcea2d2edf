package client

import "fmt"

// isRevocation reports whether e says that a cancel, seek or purge has ended a lease. e may be nil.
func (e *Error) isRevocation() bool {
	return e != nil && e.Code == CodeStaleLease && e.Field == "revoked"
}

// revoke ends a grant that the leader has revoked. The notice may overtake the grant's deliveries,
// which must then not run.
func (ld *leaseLedger) revoke(repo string, token uint64, why *Error) {
	l := ld.laneFor([]byte(repo))
	if token > l.token && token > ld.endedGrants[repo] {
		ld.loseLease(l) // the leader ended any earlier grant before it made this one
		l.token = token
	}
	if token == l.token {
		l.cancelIfRevoked(why)
		ld.loseLease(l)
	}
	ld.dropIfUnused(l)
}

// cancelIfRevoked cancels the lane's handler with the leader's explanation, if why is a revocation.
func (l *leasedLane) cancelIfRevoked(why *Error) {
	if l.cancel != nil && why.isRevocation() {
		l.cancel(fmt.Errorf("%w: %s", ErrLeaseRevoked, why.Message))
	}
}
