package edge

import (
	"sync"
	"syscall"
	"time"
)

const (
	// A client counts as lost once its machine has acknowledged no data for the time lostAfter. That time is shorter than the default lease.
	lostAfter = 22 * time.Second
	// lostCheckInterval is how often a connection is checked for unacknowledged data.
	lostCheckInterval = 2 * time.Second
	// answerTime is how long the most recently sent TCP segment may wait for its ACK before it counts as unanswered.
	answerTime = 2 * time.Second
)

// tcpState holds the kernel's TCP statistics for a connection.
type tcpState struct {
	unacknowledged      bool // sent data is waiting for an acknowledgement
	unansweredProbes    int  // the number of zero-window probes that the client has not answered
	sinceSent, sinceAck time.Duration
}

// lost reports whether the client's machine is unreachable. A process that only stops reading is not lost, because its
// kernel still acknowledges each segment and each probe.
func (s tcpState) lost() bool {
	unanswered := s.unacknowledged && s.sinceSent >= answerTime && s.sinceSent < s.sinceAck
	return s.sinceAck >= lostAfter && (unanswered || s.unansweredProbes > 1)
}

// CloseWhenLost closes the connection if the client's machine stops acknowledging the server's data. The server must write every few
// seconds. Call the returned function to stop the monitoring. CloseWhenLost works only on Linux. c may be nil.
//
// TCP's own mechanisms are unsuitable. Keep-alive does not apply while data is in flight, and retransmissions continue for a quarter of an
// hour. TCP_USER_TIMEOUT would also disconnect a live client that does not read for a while.
func (c *Conn) CloseWhenLost() (stop func()) {
	if c == nil {
		return func() {}
	}
	socket, ok := c.Conn.(syscall.Conn)
	if !ok {
		return func() {}
	}
	var watcher sync.WaitGroup
	stopped := make(chan struct{})
	watcher.Go(func() {
		for tick := time.Tick(lostCheckInterval); !tcpStateOf(socket).lost(); {
			select {
			case <-tick:
			case <-stopped:
				return
			}
		}
		_ = c.Close() // the server's next read or write fails
	})
	return func() { close(stopped); watcher.Wait() }
}
