package delivery

// onDemandCredit is the credit of a session without any of its own: it gets it packet by
// packet from whoever asks, and gives back at once what it has no packet for.
type onDemandCredit struct {
	enabled        bool
	open           int  // asked for, and neither reserved nor given back
	returned       int  // given back, and not told yet
	ready          bool // lanes are ready, and not told yet
	readySignalled bool // since the last ask
}

// returnOpen returns what is open, and says whether that is anything to tell.
func (a *onDemandCredit) returnOpen() bool {
	a.returned += a.open
	a.open = 0
	return a.returned > 0
}

// reserve takes up to most of the session's credit. The caller holds s.mu.
func (s *session) reserve(most int) (n int) {
	if !s.onDemand.enabled {
		return s.credit.Reserve(min(s.credit.Free(), most))
	}
	n = min(s.onDemand.open, most)
	s.onDemand.open -= n
	s.credit.Hold(n)
	return n
}

// unreserve gives credit back that was reserved for grants which are not asked for.
func (s *session) unreserve(requester *Connection, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reserved -= n
	s.credit.Release(n)
	s.refundAsk(requester, n)
}

// refundAsk gives credit back to the ask that it came of, if by is the handle that
// asked and still there. The caller holds s.mu, and has the pump look after it.
func (s *session) refundAsk(requester *Connection, n int) {
	if n <= 0 || !s.onDemand.enabled || requester == nil || requester != s.conn {
		return
	}
	s.onDemand.open += n
	if s.draining {
		s.onDemand.returnOpen()
	}
}

// releaseCredit releases the credit of packets of a lease that the worker will not settle any more, and has the pump look
// what else there is for it. Of these, unseen were not handed out: whoever asked for them has the ask back. The caller holds s.mu.
func (s *session) releaseCredit(l *openLease, freed, unseen int) {
	requester := l.requester
	l.requester = nil // what is handed out of it later was not asked for
	s.credit.Release(freed)
	s.refundAsk(requester, unseen)
	if freed > 0 {
		s.wakeRequested = true
		s.startPumpLocked()
	}
}

// refundUnreadable is unspent for n packets that were about to be handed out and could not be.
func (s *session) refundUnreadable(h *Connection, n int) {
	s.mu.Lock()
	s.refundAsk(h, n)
	s.mu.Unlock()
	s.wake()
}

// returnOpenAsk returns what is asked for and not there. While a partition has not
// said yet which lanes it has, that is kept: its first word wakes the session.
func (s *session) returnOpenAsk() {
	s.mu.Lock()
	if !s.onDemand.enabled || s.onDemand.open == 0 {
		s.mu.Unlock()
		return
	}
	s.mu.Unlock()
	if !s.g.windowsLoaded() { // asked after the session waits
		return
	}
	s.mu.Lock()
	h, told := s.conn, s.onDemand.returnOpen()
	s.mu.Unlock()
	if told && h != nil {
		h.signal()
	}
}

// signalReturned signals when something is given back that nobody was told of.
func (s *session) signalReturned() {
	s.mu.Lock()
	h, told := s.conn, s.onDemand.returned > 0
	s.mu.Unlock()
	if told && h != nil {
		h.signal()
	}
}

// wantsReadySignal says whether the session is to be told of lanes that turn ready.
func (s *session) wantsReadySignal() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.onDemand.enabled && !s.onDemand.readySignalled && s.conn != nil && !s.draining
}

// signalReady says that lanes are ready, if the session is one to be asked and has
// not been told since; false: it is another's turn.
func (s *session) signalReady() bool {
	s.mu.Lock()
	h := s.conn
	if !s.onDemand.enabled || s.onDemand.readySignalled || h == nil || s.draining {
		s.mu.Unlock()
		return false
	}
	s.onDemand.readySignalled, s.onDemand.ready = true, true
	s.mu.Unlock()
	h.signal()
	return true
}
