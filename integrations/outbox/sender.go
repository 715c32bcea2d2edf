package outbox

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"sync/atomic"
	"time"
)

// The limits of a sender.
const (
	maxCalls     = 64
	maxCallBytes = 64 << 20
	// maxReasons is the maximum number of repositories for which the sender's status file gives a reason for waiting.
	maxReasons = 100
	// The sender reconnects if its calls have failed without a final answer for the time nodePatience, because the node may be cut off.
	nodePatience = 5 * time.Second
	// idlePollInterval replaces pollInterval while no node answers or all packets await access, to save a laptop's battery.
	idlePollInterval = 250 * time.Millisecond
	// lingerPollInterval replaces pollInterval once the queue has been empty that long, because frequent polls would cost more CPU than the sending.
	lingerPollInterval = 100 * time.Millisecond
)

// ErrStopped is returned by Serve and Flush if a call to Stop has interrupted them.
var ErrStopped = errors.New("the sending was stopped by `outbox stop`")

var (
	errGone    = errors.New("the outbox's folder was deleted or replaced")
	errRestart = errors.New("the outbox has changed")
)

// sender sends an outbox's packets to one destination, while its process has the sender's lock. One goroutine owns its state. Each
// dial or call runs in the background, and returns a function that applies the result to that state.
type sender struct {
	outbox      *Outbox
	lock        *os.File
	dial        Dial
	linger      time.Duration
	destination Destination

	seen    ledger // the ledger at the last poll
	removed usage  // the packets removed since the last poll
	queues  map[string]*queue
	ready   []*queue
	delayed []*queue
	waiting int // the number of packets in the queues that are not set aside
	// outdated is set if another process has moved or dropped a barred packet.
	outdated bool

	link     *link
	dialing  bool
	dialAt   time.Time
	failures int // consecutive failures of the whole destination

	levelConfirmed atomic.Bool // see checkLevel; atomic because background calls use it

	results  chan func()
	running  int   // number of running dials and calls
	inFlight usage // number and size of the packets being sent

	report  report
	written []byte // the last content written to the report file
}

func newSender(o *Outbox, lock *os.File, dial Dial, linger time.Duration) *sender {
	return &sender{
		outbox: o, lock: lock, dial: dial, linger: linger,
		queues: make(map[string]*queue), results: make(chan func()), report: report{Repos: make(map[string]string)},
	}
}

// run sends packets until none has been waiting for s.linger. Unless s.linger is 0, run also continues while packets await access.
// It returns errRestart if a new sender must replace this one.
func (s *sender) run(ctx context.Context) error {
	if err := s.load(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer s.finish(cancel)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for busyAt := time.Now(); ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case apply := <-s.results:
			if apply(); s.outdated {
				return errRestart
			}
		case <-timer.C:
			if err := s.poll(); err != nil {
				return err
			}
			timer.Reset(s.nextPoll(busyAt))
		}
		if s.waiting > 0 {
			busyAt = time.Now()
		} else if s.linger == 0 || time.Since(busyAt) >= s.linger && !s.keepsTrying() {
			return nil
		}
		if len(s.ready) > 0 {
			s.connect(ctx)
			s.launch(ctx)
		}
	}
}

func (s *sender) load() error {
	s.outbox.removeAbandoned()
	barred, err := s.outbox.listBarred() // list these first, so that a packet that Retry moves meanwhile is not missed
	if err != nil {
		return err
	}
	seen, waiting, err := s.outbox.recount()
	if err != nil {
		return err
	}
	settings, err := s.outbox.readSettings() // read after listing the packets, so that a new packet never goes to an old address
	s.seen, s.destination = seen, settings.Destination
	for _, e := range inOrder(barred, waiting) {
		s.enqueue(e)
	}
	return err
}

func (s *sender) enqueue(e queued) {
	repo := peekRepo(s.outbox.packetPath(e.dir, e.number))
	q := s.queues[repo]
	if q == nil {
		q = &queue{repo: repo}
		s.queues[repo], s.ready = q, append(s.ready, q)
	}
	if q.add(e); e.dir == waitingDir {
		s.waiting++
	}
}

// poll writes this sender's progress to the folder. It then checks for new packets, changed settings and requests from other processes.
func (s *sender) poll() error {
	if !s.outbox.ownsLock(s.lock) {
		return errGone
	}
	now, err := s.publishState()
	if errors.Is(err, errLocked) {
		return nil
	} else if err != nil {
		return err
	}
	// The settings are read after the ledger, so a packet that was stored after a change never goes to the old address.
	settings, err := s.outbox.readSettings()
	switch {
	case err != nil:
		return err
	case now.Stops > s.seen.Stops:
		return ErrStopped
	case settings.Destination != s.destination, now.Last < s.seen.Last, now.Wakes != s.seen.Wakes && s.hasBarred():
		return errRestart
	}
	for number := s.seen.Last + 1; number <= now.Last; number++ {
		if e, found, err := s.outbox.stat(waitingDir, number); err != nil {
			return err
		} else if found {
			s.enqueue(queued{e, waitingDir})
		}
	}
	s.resume(now.Wakes != s.seen.Wakes)
	s.seen = now
	return nil
}

// keepsTrying reports whether a repository may still continue without the user: access can be granted at any time.
func (s *sender) keepsTrying() bool {
	for _, q := range s.queues {
		if !q.stuck || q.lacksAccess {
			return true
		}
	}
	return false
}

func (s *sender) hasBarred() bool {
	all := 0
	for _, q := range s.queues {
		all += len(q.packets)
	}
	return all > s.waiting
}

// publishState writes the report if it has changed, and subtracts the removed packets from the ledger's usage.
func (s *sender) publishState() (ledger, error) {
	if data, err := json.Marshal(s.report); err == nil && !bytes.Equal(data, s.written) {
		if s.outbox.replace(s.outbox.path(reportFile), data, s.outbox.permissions(0o6), false) == nil { // ignore errors, so that a full disk does not block sending
			s.written = data
		}
	}
	return s.outbox.update(func(l *ledger) error {
		l.Used, s.removed = l.Used.minus(s.removed), usage{}
		return nil
	})
}

// resume marks a repository as ready when its back-off has expired. If the argument is true, every back-off ends at once.
func (s *sender) resume(all bool) {
	if all {
		s.dialAt, s.failures = time.Time{}, 0
	}
	now := time.Now()
	s.delayed = slices.DeleteFunc(s.delayed, func(q *queue) bool {
		due := all || !now.Before(q.retryAt)
		if due {
			s.ready = append(s.ready, q)
		}
		return due
	})
}

func (s *sender) nextPoll(busyAt time.Time) time.Duration {
	switch {
	case time.Until(s.dialAt) > idlePollInterval, s.waiting == 0 && time.Since(busyAt) > s.linger:
		return idlePollInterval
	case s.waiting == 0 && time.Since(busyAt) > lingerPollInterval:
		return lingerPollInterval
	}
	return pollInterval
}

// launch starts a call for one ready repository after another, until maxCalls or maxCallBytes is reached.
func (s *sender) launch(ctx context.Context) {
	for s.link != nil && len(s.ready) > 0 && s.inFlight.Packets < maxCalls && s.inFlight.Bytes < maxCallBytes {
		q, l := s.ready[0], s.link
		e := q.startTurn()
		s.ready, s.inFlight = s.ready[1:], s.inFlight.plus(usage{1, e.size})
		l.users++
		s.background(func() func() {
			result := s.attempt(ctx, l.conn, e)
			return func() {
				s.inFlight = s.inFlight.minus(usage{1, e.size})
				if result.verdict <= refused {
					s.advance(q, e, result)
				} else if ctx.Err() == nil {
					s.hold(q, l, result)
				}
				l.release()
			}
		})
	}
}

func (s *sender) background(work func() (apply func())) {
	s.running++
	go func() {
		apply := work()
		s.results <- func() {
			s.running--
			apply()
		}
	}()
}

// advance applies the final outcome of a queue's turn.
func (s *sender) advance(q *queue, e turn, result outcome) {
	if result.verdict == vanished && e.dir == asideDir {
		s.outdated = true
		return
	}
	if e.dir == waitingDir {
		s.waiting--
	}
	if result.verdict == accepted {
		s.failures, s.report.Problem, s.report.Unreachable = 0, "", false
	}
	if result.verdict < barred {
		s.removed = s.removed.plus(usage{1, e.size})
	}
	delete(s.report.Repos, q.repo)
	switch q.finishTurn(result); {
	case len(q.packets) == 0:
		delete(s.queues, q.repo)
	case q.stuck:
		s.delayed = append(s.delayed, q)
	default:
		s.ready = append(s.ready, q)
	}
}

// hold delays a repository after a failed call. If the failure concerns the whole destination, hold delays all repositories.
func (s *sender) hold(q *queue, l *link, result outcome) {
	if result.verdict >= unreachable {
		if s.ready = append(s.ready, q); l == s.link {
			s.holdAll(result)
		}
		return
	}
	s.report.Problem, s.report.Unreachable = "", false
	if _, listed := s.report.Repos[q.repo]; listed || len(s.report.Repos) < maxReasons {
		s.report.Repos[q.repo] = result.reason
	}
	q.retryAt, q.failures = time.Now().Add(result.backoff(q.failures)), q.failures+1
	if result.timedOut {
		q.timeouts++
	}
	s.delayed = append(s.delayed, q)
	if result.verdict == undecided && l == s.link && time.Since(l.since) > nodePatience {
		s.disconnect()
	}
}

// finish cancels the running calls. Their packets remain in the outbox, and the next sender resends them.
func (s *sender) finish(cancel context.CancelFunc) {
	for cancel(); s.running > 0; {
		(<-s.results)()
	}
	s.disconnect()
	if s.outbox.ownsLock(s.lock) {
		_, _ = s.publishState() // if this fails, the next sender corrects the ledger
	}
}
