package delivery

// An entry node that is frozen cannot take anything back before the lease expires. So an expiry counts an attempt only if
// the entry node has confirmed the delivery (ADR 0064). If a confirmation is lost, one attempt too few is counted. The
// opposite mistake could make a dead letter of a packet that no worker has seen.
//
// A client's renewal also confirms the delivery. It may arrive through another node, while the entry node is frozen or dead.

// confirmation names a delivery that the entry node must confirm. The zero value needs no confirmation.
type confirmation struct {
	from   *Handouts
	number uint64 // the connection's deliveries are counted from 1
}

func (c confirmation) isMissing() bool { return c.from != nil && c.from.confirmed.Load() < c.number }

// waiveConfirmation makes the lease's expiry count, whether or not the entry node confirms the last delivery.
func (l *openLease) waiveConfirmation() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.confirmation = confirmation{}
}

// ExpectConfirmations promises calls of Confirm. It must be called before the session is opened.
func (x *Handouts) ExpectConfirmations() { x.confirms = true }

// Confirm records that the entry node has passed on the first n deliveries of the connection, or will take them back.
func (x *Handouts) Confirm(n uint64) { x.confirmed.Store(n) }

// nextConfirmation returns the confirmation of the connection's next delivery. Those of one Take are confirmed together.
func (h *Connection) nextConfirmation() confirmation {
	if h.handouts == nil || !h.handouts.confirms {
		return confirmation{}
	}
	return confirmation{h.handouts, h.taken.Load() + 1}
}
