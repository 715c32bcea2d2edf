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
// If only one tenant's packets fail, that tenant is held: see [client.HoldTenant].
//
// There may be no other packets to compare with, because a repository's later packets wait behind the failed packet. Judge.Grace limits the
// wait for other packets. The Judge does not resend a successful packet as a test, because that would repeat its effect.
//
// A Judge is safe for concurrent use. Its fields must not change after its first use.
type Judge struct {
	// If HoldGroup is true, the whole group is paused when the service is at fault: see [client.HoldGroup].
	HoldGroup bool
	// If RefundUnreachable is true, an attempt that never reached the service counts against no limit: see [client.Unstarted].
	// Set it if the group's limits are those of this service.
	RefundUnreachable bool
	// Grace applies while it is unclear whether the service is at fault. For at most this time, a packet's failures do
	// not count as attempts.
	Grace time.Duration
	// Probe is optional. It reports whether the service answers a test request that does not contain the packet. The
	// Judge calls it before blaming a packet on weak evidence. The result applies to all tenants, so the request must not be made in the name of one.
	Probe func(context.Context, *Failure) bool

	mu          sync.Mutex
	failed      map[string]failedPacket // the packets that have failed, indexed by packetKey
	streaks     map[string]*streak      // rejections are indexed by their error text; all other failures share the key ""
	tenants     map[string]*tenantFailures
	outcomes    outcomeCounts
	succeededAt time.Time               // when the latest successful request started
	recoveredAt [TooLarge + 1]time.Time // for each Cause, when a packet last succeeded after such a failure
	lastHolder  string                  // the packet that caused the latest group hold
	probeFailed bool
}

type failedPacket struct {
	cause       Cause
	first, last time.Time
	failures    int
	before      outcomeCounts // at the time `first`
	ownBefore   outcomeCounts // the same for the packet's tenant
	previous    time.Time     // the failure before `last`
	singledOut  int           // how often another packet succeeded between two failures of this packet
}

// outcomeCounts counts the packets that have succeeded, and those among them that were limited before.
type outcomeCounts struct{ succeeded, afterLimit int }

// limitsMany reports whether more than a quarter of the successes since an earlier count were limited at first.
func (c outcomeCounts) limitsMany(since outcomeCounts) bool {
	return 4*(c.afterLimit-since.afterLimit) > c.succeeded-since.succeeded
}

// packetKey identifies a packet. Unlike Delivery.Key, this key changes when the packet is redriven, so that earlier failures no longer count.
func packetKey(d *client.Delivery) string {
	return fmt.Sprint(d.RepoID, "#", d.Sequence, "#", d.RedriveOf)
}

// streak records packets that have failed in the same way since the last success. It keeps only the first few packets, repositories and tenants.
type streak struct {
	since                   time.Time
	packets, repos, tenants []string
}

// Settle judges the outcome of a request, and returns the error that the handler should return. The caller
// passes the request's start time, and a nil f if the request succeeded. Settle blocks while Judge.Probe runs.
func (j *Judge) Settle(ctx context.Context, d *client.Delivery, began time.Time, f *Failure) error {
	switch {
	case f == nil:
		j.recordSuccess(d, began)
		return nil
	case f.Cause == TooLarge, f.withheld: // these concern only the packet, and a withheld answer would be paid for again
		return client.Dead(f.Err)
	case ctx.Err() != nil && !errors.Is(context.Cause(ctx), client.ErrPacketTimeout): // the attempt was stopped
		return f.Err
	}
	return j.settleFailure(ctx, d, f)
}

// verdict is what the outcomes of other packets say about a failure.
type verdict struct {
	failedPacket
	why        string // the reason why the packet is not at fault, or ""
	alone      bool   // no other repository fails
	tenantWide bool   // other repositories of the tenant fail too
	ofGroup    bool   // more than the tenant is concerned, unless the packet is at fault
}

func (j *Judge) weigh(d *client.Delivery, f *Failure) verdict {
	j.mu.Lock()
	defer j.mu.Unlock()
	p, s := j.recordFailure(d, f)
	v := verdict{failedPacket: p, alone: len(s.repos) < 2, tenantWide: j.recordTenantFailure(d, f, p, s), ofGroup: concernsGroup(d, f, s)}
	switch {
	case v.tenantWide && !v.ofGroup:
		v.why = "other repositories of the tenant fail too"
	case f.Cause != Rejected || v.ofGroup || len(s.tenants) > 1: // one tenant's rejections are no outage
		v.why = j.excuse(d, f, p, s)
	}
	return v
}

func (j *Judge) settleFailure(ctx context.Context, d *client.Delivery, f *Failure) error {
	v := j.weigh(d, f)
	if v.why == "" && v.singledOut < 2 { // do not probe if only this packet keeps failing, because the packet may be crashing the service
		v.why = j.probe(ctx, f)
	}
	err := f.Err
	if f.Cause == Rejected || v.why != "" && j.HoldGroup {
		err = &breakerExemptError{err}
	} else if v.failures > 1 {
		err = &repeatedError{err}
	}
	switch {
	case v.why != "" && f.Cause == Unreachable && j.RefundUnreachable:
		return client.Unstarted(j.retryFree(d, f, &v, err))
	case v.why != "":
		return j.retryFree(d, f, &v, err)
	case f.Cause == Rejected && (!j.HoldGroup || v.failures > 1): // if HoldGroup is set, a first rejection is retried, because it may be an outage
		return client.Dead(err)
	}
	return client.RetryAfter(err, f.RetryAfter)
}

// retryFree returns the error for a failure that is not the packet's fault. It holds the tenant or the group, if that is warranted.
func (j *Judge) retryFree(d *client.Delivery, f *Failure, v *verdict, err error) error {
	err, delay := fmt.Errorf("%w (no attempt is charged: %s)", err, v.why), f.RetryAfter
	// Timeouts and broken responses cost time and money. A packet that repeats them must not keep others waiting.
	wasteful := f.Cause == Unclear && f.Status == 0 && v.failures > 1
	if wasteful && time.Since(v.first) > j.Grace {
		delay = j.Grace / 2
	}
	confirmed := !v.alone && f.RetryAfter > 0 && time.Since(v.first) < j.Grace // other repositories fail too, and the service asks for a delay
	switch {
	case wasteful || v.why == closedWhileIdle:
	case v.tenantWide && (!v.ofGroup || !j.HoldGroup): // the breaker counts each tenant once, so it misses an outage among a few
		return client.HoldTenant(fmt.Errorf("%w; the tenant is held", err), f.RetryAfter)
	case v.ofGroup && j.HoldGroup && (v.singledOut == 0 || !v.alone) && (j.takeHold(d) || confirmed):
		j.doubtTenants(f)
		return client.HoldGroup(fmt.Errorf("%w; the group is held", err), groupDelay(d, f))
	}
	return client.RetryAfter(client.Uncharged(err), delay)
}

func (j *Judge) recordSuccess(d *client.Delivery, began time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	p, failed := j.failed[packetKey(d)]
	if failed {
		if j.recoveredAt[p.cause] = time.Now(); p.cause == Limited {
			j.outcomes.afterLimit++
		}
		delete(j.failed, packetKey(d))
	}
	if j.outcomes.succeeded++; began.After(j.succeededAt) {
		j.succeededAt = began
	}
	endStreaks(j.streaks, began)
	j.recordTenantSuccess(d, began, failed && p.cause == Limited)
	j.probeFailed = false
}

// endStreaks forgets the series of failures that began before a successful request. A slow request may succeed after an outage has begun.
func endStreaks(streaks map[string]*streak, began time.Time) {
	maps.DeleteFunc(streaks, func(_ string, s *streak) bool { return !began.Before(s.since) })
}

// streakOf returns the series to which a failure belongs, and starts it if necessary.
func streakOf(streaks map[string]*streak, f *Failure) *streak {
	text := ""
	if f.Cause == Rejected {
		text = requestID.ReplaceAllString(f.Err.Error(), "")
	}
	if streaks[text] == nil {
		streaks[text] = &streak{since: time.Now()}
	}
	return streaks[text]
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
	own := j.tenantOutcomes(d)
	// The service is unsteady if another packet has failed in the same way and then succeeded. The successes of other
	// packets are then only weak evidence that this packet is bad. Such successes count at most once. They do not count
	// at all if the failure was a rate limit or an overload. But a few limited packets are normal, and excuse no other.
	unsteady := j.recoveredAt[f.Cause].After(p.first) && (f.Cause != Limited || j.outcomes.limitsMany(p.before) || own.limitsMany(p.ownBefore))
	if !again || p.cause != f.Cause && (p.cause == Limited || f.Cause == Limited) || unsteady && f.Cause == Limited {
		p = failedPacket{first: now, last: now, before: j.outcomes, ownBefore: own}
	}
	justSingledOut := j.succeededAt.After(p.last)
	if justSingledOut {
		p.singledOut++
	} else if unsteady {
		p.singledOut, p.first = 0, now
	}
	p.cause, p.previous, p.last, p.failures = f.Cause, p.last, now, p.failures+1
	j.failed[key] = p
	s := streakOf(j.streaks, f)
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
func (j *Judge) excuse(d *client.Delivery, f *Failure, p failedPacket, s *streak) string {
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
	case concernsTenantsKey(d, f) && inGrace:
		return "this response may be about the tenant's key"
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
