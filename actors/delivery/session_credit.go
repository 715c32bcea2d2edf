package delivery

// onDemandCredit is the credit of a session that was opened with SessionConfig.OnDemand. Each Ask
// lends the session credit. Credit for which there is no packet is returned at once, so that
// another leader can use it.
type onDemandCredit struct {
	enabled        bool
	open           int  // lent, and neither reserved nor returned
	returned       int  // returned, and not reported by TakeDemandStatus yet
	ready          bool // lanes are ready, and TakeDemandStatus has not reported that yet
	readySignalled bool // since the last Ask
}

// returnOpen returns the open credit, and reports whether there is returned credit for TakeDemandStatus to
// report.
func (a *onDemandCredit) returnOpen() bool {
	a.returned += a.open
	a.open = 0
	return a.returned > 0
}

// updateDefaultCredit gives the credit of one batch to a worker that has stated no credit. The caller holds s.mu.
func (s *session) updateDefaultCredit() {
	if s.creditIsBatch {
		s.credit.SetLimit(min(s.maxBatch(), s.g.service.cfg.MaxCredit))
	}
}

// freeCredit returns how much credit can be reserved. The caller holds s.mu.
func (s *session) freeCredit() int {
	if s.onDemand.enabled {
		return s.onDemand.open
	}
	if h := s.conn; h != nil && h.concurrency > 0 && h.Limited() {
		return min(s.credit.Free(), max(h.concurrency-s.credit.Held(), 0))
	}
	return s.credit.Free()
}

// reserve reserves up to limit of the session's credit. The caller holds s.mu.
func (s *session) reserve(limit int) (n int) {
	if !s.onDemand.enabled {
		return s.credit.Reserve(min(s.freeCredit(), limit))
	}
	n = min(s.onDemand.open, limit)
	s.onDemand.open -= n
	s.credit.Hold(n)
	return n
}

// unreserve frees reserved credit for which no grant was requested.
func (s *session) unreserve(requester *Connection, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reserved -= n
	s.credit.Release(n)
	s.refundAsk(requester, n)
}

// refundAsk adds n to the open credit, if requester lent it and is still the connection. The caller
// holds s.mu, and makes sure that the pump runs afterwards.
func (s *session) refundAsk(requester *Connection, n int) {
	if n <= 0 || !s.onDemand.enabled || requester == nil || requester != s.conn {
		return
	}
	s.onDemand.open += n
	if !s.takesGrants() {
		s.onDemand.returnOpen()
	}
}

// releaseCredit frees the credit of packets that the worker will no longer settle, and wakes the
// pump. unseen of them were never handed out, so their Ask is refunded. The caller holds s.mu.
func (s *session) releaseCredit(l *openLease, freed, unseen int) {
	requester := l.requester
	l.requester = nil // later hand-outs of this lease belong to no Ask
	s.credit.Release(freed)
	s.refundAsk(requester, unseen)
	if freed > 0 {
		s.wakeRequested = true
		s.startPumpLocked()
	}
}

// refundUnreadable refunds the Ask for n packets that could not be read.
func (s *session) refundUnreadable(h *Connection, n int) {
	s.mu.Lock()
	s.refundAsk(h, n)
	s.mu.Unlock()
	s.wake()
}

// returnOpenAsk returns the open credit, for which there are no packets. It keeps the credit while
// a window has not loaded; markLoaded wakes the session again.
func (s *session) returnOpenAsk() {
	s.mu.Lock()
	open := s.onDemand.enabled && s.onDemand.open != 0
	s.mu.Unlock()
	if open && s.g.windowsLoaded() { // checked after the session has joined the waiting list
		s.returnOpenAskNow()
	}
}

// returnOpenAskNow does not wait for the windows. It is for a session that a rate limiter has stopped, because only the limiter wakes that.
func (s *session) returnOpenAskNow() {
	s.mu.Lock()
	if s.onDemand.open == 0 || s.wakeRequested { // after a wake-up the pump must search again, because a window may have loaded meanwhile
		s.mu.Unlock()
		return
	}
	h, signal := s.conn, s.onDemand.returnOpen()
	s.mu.Unlock()
	if signal && h != nil {
		h.signal()
	}
}

// passesOn returns reserved credit to the entry node if another node has a tenant with an earlier turn, and reports whether it did.
func (s *session) passesOn(requester *Connection, reserved int) (passes bool) {
	if s.g.cfg.Load().FairBy == "" || s.inVariant() || !s.wantsReadySignal() {
		return false
	}
	s.g.schedule(func() { passes = s.g.scheduler.TryPass() })
	if !passes {
		return false
	}
	s.unreserve(requester, reserved)
	s.mu.Lock()
	s.onDemand.returnOpen()
	s.onDemand.readySignalled, s.onDemand.ready = true, true
	s.mu.Unlock()
	requester.signal()
	return true
}

// signalReturned signals the connection if there is returned credit to report.
func (s *session) signalReturned() {
	s.mu.Lock()
	h, signal := s.conn, s.onDemand.returned > 0
	s.mu.Unlock()
	if signal && h != nil {
		h.signal()
	}
}

// wantsReadySignal reports whether this is an on-demand session that should be signalled when lanes
// become ready.
func (s *session) wantsReadySignal() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.onDemand.enabled && !s.onDemand.readySignalled && s.takesGrants()
}

// signalReady tells an on-demand session that lanes are ready, once between two calls of Ask. If it
// returns false, another session should be woken.
func (s *session) signalReady() bool {
	s.mu.Lock()
	h := s.conn
	if !s.onDemand.enabled || s.onDemand.readySignalled || !s.takesGrants() {
		s.mu.Unlock()
		return false
	}
	s.onDemand.readySignalled, s.onDemand.ready = true, true
	s.mu.Unlock()
	h.signal()
	return true
}
