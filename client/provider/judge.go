package provider

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
)

// DefaultGrace is the usual value of Judge.Grace.
const DefaultGrace = 10 * time.Minute

const (
	// streakLength is how many packets must fail in the same way before the Judge suspects the service instead of the packets.
	streakLength = 3
	// maxRemembered limits the number of failed packets that a Judge remembers.
	maxRemembered = 10_000
)

// Judge decides whether the packet or the service caused a failure. It trusts the response, but compares it with other packets' outcomes.
// If all packets fail in the same way, the service is at fault. If one packet fails while others succeed, that packet is at fault.
//
// There may be no other packets to compare with, because a repository's later packets wait behind the failed packet. Judge.Grace limits the
// wait for other packets. The Judge does not resend a successful packet as a test, because that would repeat its effect.
//
// A Judge is safe for concurrent use. Its fields must not change after its first use.
type Judge struct {
	// If HoldGroup is true, the whole group is paused when the service is at fault: see [client.HoldGroup].
	HoldGroup bool
	// Grace applies while it is unclear whether the service is at fault. For at most this time, a packet's failures do
	// not count as attempts.
	Grace time.Duration
	// Probe is optional. It reports whether the service answers a test request that does not contain the packet. The
	// Judge calls it before blaming a packet on weak evidence.
	Probe func(context.Context, *Failure) bool

	mu          sync.Mutex
	failed      map[string]failedPacket // the packets that have failed, indexed by packetKey
	streaks     map[string]*streak      // rejections are indexed by their error text; all other failures share the key ""
	succeededAt time.Time               // when the latest successful request started
	recoveredAt [TooLarge + 1]time.Time // for each Cause, when a packet last succeeded after such a failure
	lastHolder  string                  // the packet that caused the latest group hold
	probeFailed bool
}

type failedPacket struct {
	cause       Cause
	first, last time.Time
	failures    int
	singledOut  int // how often another packet succeeded between two failures of this packet
}

// packetKey identifies a packet. Unlike Delivery.Key, this key changes when the packet is redriven, so that earlier failures no longer count.
func packetKey(d *client.Delivery) string {
	return fmt.Sprint(d.RepoID, "#", d.Sequence, "#", d.RedriveOf)
}

// streak records packets that have failed in the same way since the last success. It keeps only the first few packets and repositories.
type streak struct {
	since          time.Time
	packets, repos []string
}

// Settle judges the outcome of a request, and returns the error that the handler should return. The caller
// passes the request's start time, and a nil f if the request succeeded. Settle blocks while Judge.Probe runs.
func (j *Judge) Settle(ctx context.Context, d *client.Delivery, began time.Time, f *Failure) error {
	switch {
	case f == nil:
		j.recordSuccess(d, began)
		return nil
	case f.Cause == TooLarge:
		return client.Dead(f.Err)
	case ctx.Err() != nil && !errors.Is(context.Cause(ctx), client.ErrPacketTimeout): // the attempt was stopped
		return f.Err
	}
	j.mu.Lock()
	p, s := j.recordFailure(d, f)
	why := j.excuse(f, p, s)
	alone := len(s.repos) < 2
	j.mu.Unlock()
	if why == "" && p.singledOut < 2 { // do not probe if only this packet keeps failing, because the packet may be crashing the service
		why = j.probe(ctx, f)
	}
	err, delay := f.Err, f.RetryAfter
	if f.Cause == Rejected || why != "" && j.HoldGroup {
		err = &breakerExemptError{err}
	} else if p.failures > 1 {
		err = &repeatedError{err}
	}
	// Timeouts and broken responses cost time and money. A packet that repeats them must not keep the whole group waiting.
	wasteful := f.Cause == Unclear && f.Status == 0 && p.failures > 1
	switch {
	case why != "":
		err = fmt.Errorf("%w (no attempt is charged: %s)", err, why)
		if wasteful && time.Since(p.first) > j.Grace {
			delay = j.Grace / 2
		}
		confirmed := !alone && f.RetryAfter > 0 && time.Since(p.first) < j.Grace // other repositories fail too, and the service asks for a delay
		if j.HoldGroup && !wasteful && why != closedWhileIdle && (p.singledOut == 0 || !alone) && (j.takeHold(d) || confirmed) {
			return client.HoldGroup(fmt.Errorf("%w; the group is held", err), f.RetryAfter)
		}
		err = client.Uncharged(err)
	case f.Cause == Rejected && (!j.HoldGroup || p.failures > 1): // if HoldGroup is set, a first rejection is retried, because it may be an outage
		return client.Dead(err)
	}
	return client.RetryAfter(err, delay)
}

func (j *Judge) recordSuccess(d *client.Delivery, began time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if p, ok := j.failed[packetKey(d)]; ok {
		j.recoveredAt[p.cause] = time.Now()
		delete(j.failed, packetKey(d))
	}
	if began.After(j.succeededAt) {
		j.succeededAt = began
	}
	// Forget only the series of failures that began before this request. A slow request may succeed
	// after an outage has begun.
	maps.DeleteFunc(j.streaks, func(_ string, s *streak) bool { return !began.Before(s.since) })
	j.probeFailed = false
}

// requestID matches a request id, which differs between otherwise identical error responses.
var requestID = regexp.MustCompile(`(?i)req(uest)?[-_ ]?id\W+[\w-]+|\breq_\w+`)

func (j *Judge) recordFailure(d *client.Delivery, f *Failure) (failedPacket, *streak) {
	if f.Cause == Unreachable { // a failed connection is no evidence against the packet
		return failedPacket{}, &streak{}
	}
	if j.failed == nil || len(j.failed) >= maxRemembered { // forget all packets, because most are probably settled by now
		j.failed = map[string]failedPacket{}
	}
	if j.streaks == nil || len(j.streaks) >= maxRemembered {
		j.streaks = map[string]*streak{}
	}
	key, now := packetKey(d), time.Now()
	p, again := j.failed[key]
	// The service is unsteady if another packet has failed in the same way and then succeeded. The successes of other
	// packets are then only weak evidence that this packet is bad. Such successes count at most once. They do not count
	// at all if the failure was a rate limit or an overload.
	unsteady := j.recoveredAt[f.Cause].After(p.first)
	if !again || p.cause != f.Cause && (p.cause == Limited || f.Cause == Limited) || unsteady && f.Cause == Limited {
		p = failedPacket{first: now, last: now}
	}
	justSingledOut := j.succeededAt.After(p.last)
	if justSingledOut {
		p.singledOut++
	} else if unsteady {
		p.singledOut, p.first = 0, now
	}
	p.cause, p.last, p.failures = f.Cause, now, p.failures+1
	j.failed[key] = p
	text := ""
	if f.Cause == Rejected {
		text = requestID.ReplaceAllString(f.Err.Error(), "")
	}
	s := j.streaks[text]
	if s == nil {
		s = &streak{since: now}
		j.streaks[text] = s
	}
	if p.singledOut == 0 || f.Cause == Limited && !justSingledOut { // leave known bad packets out of the streak, so that they do not look like an outage
		s.packets, s.repos = addToStreak(s.packets, key), addToStreak(s.repos, d.RepoID)
	}
	return p, s
}

func addToStreak(list []string, name string) []string {
	if len(list) == streakLength || slices.Contains(list, name) {
		return list
	}
	return append(list, name)
}

const closedWhileIdle = "the service may have closed an idle connection"

// excuse returns the reason why the packet is not at fault. It returns "" if there is no such reason.
func (j *Judge) excuse(f *Failure, p failedPacket, s *streak) string {
	switch inGrace := time.Since(p.first) < j.Grace; {
	case f.Cause == Unreachable:
		return "the service cannot be reached"
	case f.Cause == Rejected:
		return j.excuseRejection(p, s)
	case len(s.repos) > 1:
		return "the service fails for other repositories too"
	case f.reusedConn && p.failures == 1:
		return closedWhileIdle
	case f.Cause == Limited && inGrace, f.Cause != Unclear && p.singledOut == 0:
		return "this response is about the service"
	case p.singledOut == 0 && inGrace && (j.HoldGroup || f.fromProvider || len(s.packets) == streakLength):
		return fmt.Sprintf("it counts as an outage for %v, or until another packet succeeds", j.Grace)
	}
	return ""
}

// excuseRejection returns the reason why a rejected packet is not at fault, or "" if there is none. Unless HoldGroup is set, rejections
// indicate an outage only if they occur in different repositories, because one sender often sends several bad packets in a row.
func (j *Judge) excuseRejection(p failedPacket, s *streak) string {
	switch alike := len(s.repos) == streakLength || j.HoldGroup && len(s.packets) == streakLength; {
	case !alike || p.singledOut > 0:
	case time.Since(s.since) < j.Grace:
		return "the service rejects other packets with the same words"
	case j.HoldGroup: // blame this packet, but restart the grace period for the repository's next packet
		s.since = time.Now()
	}
	return ""
}

func (j *Judge) probe(ctx context.Context, f *Failure) (excuse string) {
	if j.Probe == nil || ctx.Err() != nil {
		return ""
	}
	up := j.Probe(ctx, f)
	j.mu.Lock()
	defer j.mu.Unlock()
	wasDown := j.probeFailed
	switch j.probeFailed = !up; {
	case !up:
		return "a request without the packet fails too"
	case wasDown && f.Cause != Rejected:
		return "the service has only just returned"
	}
	return ""
}

// takeHold reports whether d's failure may pause the group. The same packet may not do so twice in a row.
// Otherwise a bad packet could be tried first after every pause, fail again, and block the group for ever.
func (j *Judge) takeHold(d *client.Delivery) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	last := j.lastHolder
	j.lastHolder = packetKey(d)
	return last != j.lastHolder
}

type breakerExemptError struct{ error }

func (e *breakerExemptError) Unwrap() error { return e.error }

// CountsForBreaker reports whether a Judge's error should count towards opening the breaker. Use it
// as client.CircuitBreaker.IsFailure. It returns false if the Judge still needs the outcomes of
// other packets, or has already paused the whole group.
func CountsForBreaker(err error) bool {
	return !client.IsDead(err) && !errors.As(err, new(*breakerExemptError))
}

type repeatedError struct{ error }

func (e *repeatedError) Unwrap() error { return e.error }

// IsRepeated reports whether a Judge's error is for a packet that has failed before. Use it as
// client.CircuitBreaker.Ignore, so that retries of a few bad packets cannot reopen the breaker after every pause.
func IsRepeated(err error) bool { return errors.As(err, new(*repeatedError)) }
