package provider

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
)

// DefaultGrace is the usual value of Judge.Grace.
const DefaultGrace = 10 * time.Minute

const (
	// several is how many repositories or tenants must fail before the Judge is sure of an outage.
	several = 3
	// longestExcuse ends the free retries of a request that may cost money, even if the service is clearly down.
	longestExcuse = 24 * time.Hour
	// refusalsInARow is so high that a service which refuses half of all requests at random does that to one packet in a million.
	refusalsInARow = 20
	// maxSharedDelay limits the delay that one tenant's response imposes on all tenants. The failures may still be those of a few
	// tenants, and only the trial packet of another tenant can show that.
	maxSharedDelay = 10 * time.Second
)

// Judge decides whether a failure costs its packet an attempt, by the ten rules under "Failures" in docs/reference/forwarder.md.
// The more a request may have cost, the sooner its excuse ends: a billed answer has none, an unclear failure has one for a fixed
// time, and a refusal has one until other packets prove it wrong.
//
// The Judge does not resend a successful packet as a test, because that would repeat its effect.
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

	mu         sync.Mutex
	failed     map[string]failedPacket // indexed by packetKey
	all        history
	tenants    map[string]*history // of the tenants that have had a failure
	lastHolder string              // the packet that caused the latest group hold
}

// Settle judges the outcome of a request, and returns the error that the handler should return. The caller
// passes the request's start time, and a nil f if the request succeeded. Settle blocks while Judge.Probe runs.
func (j *Judge) Settle(ctx context.Context, d *client.Delivery, began time.Time, f *Failure) error {
	switch {
	case f == nil:
		j.recordSuccess(d, began)
		return nil
	case f.RefusesPacket() && f.Billed:
		return client.Dead(&costlyError{f.Err})
	case f.Cause == TooLarge:
		return client.Dead(f.Err)
	case ctx.Err() != nil && !errors.Is(context.Cause(ctx), client.ErrPacketTimeout): // the attempt was stopped
		return f.Err
	case f.Billed: // rule 1
		return client.RetryAfter(&breakerExemptError{&costlyError{f.Err}}, f.RetryAfter)
	}
	v := j.weigh(d, f)
	if v.excuse == "" && !f.isRefusal() && v.mayBeLongOutage() && j.probeFails(ctx, f, v.streak) {
		v.excuse = "a request without the packet fails too"
	}
	err := f.Err
	if f.Cause == Rejected || v.excuse != "" && j.HoldGroup || !f.mayBeOutage(d) {
		err = &breakerExemptError{err}
	} else if v.failures > 1 {
		err = &repeatedError{err}
	}
	switch {
	case f.Cause == Unreachable && j.RefundUnreachable:
		return client.Unstarted(j.retryFree(d, f, &v, err))
	case v.excuse != "":
		return j.retryFree(d, f, &v, err)
	case f.Cause == Rejected: // rule 7
		j.forget(d)
		return client.Dead(err)
	case f.Cause == Unclear && f.Status != http.StatusConflict: // the service has not worked on a conflicting request
		err = &costlyError{err}
	}
	return client.RetryAfter(err, f.RetryAfter)
}

// mayBeOutage is false if the service has answered with its own delay, or if the status may concern only the packet or its tenant's key.
func (f *Failure) mayBeOutage(d *client.Delivery) bool {
	return f.RetryAfter == 0 && f.Status != http.StatusConflict && (d.Tenant == "" || f.Status/100 != 4)
}

// verdict is what the outcomes of other packets say about a failure.
type verdict struct {
	failedPacket
	streak   *streak // among all packets; guarded by Judge.mu
	excuse   string  // the reason why the retry is free, or ""
	ofTenant bool    // other repositories of the packet's tenant fail too
	ofGroup  bool    // the failure is not that of one or two tenants
}

func (v *verdict) mayBeLongOutage() bool {
	return !v.all.suspect() && time.Since(v.doubted) < longestExcuse
}

func (j *Judge) weigh(d *client.Delivery, f *Failure) verdict {
	j.mu.Lock()
	defer j.mu.Unlock()
	p, all, own := j.recordFailure(d, f)
	v := verdict{
		failedPacket: p, streak: all,
		ofTenant: d.Tenant != "" && len(own.repos) > 1, ofGroup: d.Tenant == "" || f.Cause == Unreachable || len(all.tenants) == several,
	}
	switch {
	case f.Cause == Rejected:
		v.ofTenant = d.Tenant != "" && len(own.repos) == several && time.Since(own.since) < j.Grace
		v.excuse = j.excuseRejection(d, &v)
	case f.isRefusal():
		v.excuse = j.excuseRefusal(&v)
	default:
		v.excuse = j.excuseUnclear(d, f, &v)
	}
	return v
}

// excuseRefusal implements rules 2 and 3.
func (j *Judge) excuseRefusal(v *verdict) string {
	if v.singledOut >= refusalsInARow && time.Since(v.first) >= j.Grace && !v.ofTenant {
		return ""
	}
	return "the service has not taken the request"
}

const closedWhileIdle = "the service may have closed an idle connection"

// excuseUnclear implements rules 4 to 6, except for the probe.
func (j *Judge) excuseUnclear(d *client.Delivery, f *Failure, v *verdict) string {
	othersFail := v.ofTenant || slices.ContainsFunc(v.streak.packets, func(key string) bool { return key != packetKey(d) })
	switch inGrace := time.Since(v.doubted) < j.Grace; {
	case len(v.streak.repos) == several && v.mayBeLongOutage() && (f.Status == http.StatusInternalServerError || f.Status == http.StatusBadGateway):
		return "the service fails for other repositories too"
	case inGrace && othersFail:
		return "other requests fail too"
	case f.reusedConn && v.doubted.Equal(v.last):
		return closedWhileIdle
	case inGrace && !v.all.suspect() && (j.HoldGroup || f.fromProvider || f.RetryAfter > 0):
		return fmt.Sprintf("it counts as an outage for %v, or until other packets succeed", j.Grace)
	}
	return ""
}

// excuseRejection implements rule 8. It counts repositories, because one sender often sends several bad packets in a row.
func (j *Judge) excuseRejection(d *client.Delivery, v *verdict) string {
	const alike = "the service rejects other repositories with the same words"
	switch s := v.streak; {
	case v.ofTenant && !v.tenant.suspect():
		return alike
	case len(s.repos) < several || v.all.suspect() || d.Tenant != "" && len(s.tenants) < 2:
	case time.Since(s.since) < j.Grace:
		return alike
	case j.HoldGroup:
		s.since = time.Now()
	}
	return ""
}

// probeFails adds a failed probe to the streak, so that a packet is not blamed if the service returns between its request and its probe.
func (j *Judge) probeFails(ctx context.Context, f *Failure, s *streak) bool {
	if j.Probe == nil || ctx.Err() != nil || j.Probe(ctx, f) {
		return false
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	s.packets = addToStreak(s.packets, "the probe")
	return true
}

// retryFree returns the error for a failure that has an excuse. It implements rules 9 and 10.
func (j *Judge) retryFree(d *client.Delivery, f *Failure, v *verdict, err error) error {
	err, delay := fmt.Errorf("%w (no attempt is charged: %s)", err, v.excuse), f.RetryAfter
	switch holdsGroup := j.HoldGroup && v.ofGroup; {
	case v.excuse == closedWhileIdle:
	case holdsGroup && !v.all.suspect() && j.takeHold(d, f, v.streak):
		if d.Tenant != "" {
			delay = min(delay, maxSharedDelay)
		}
		return client.HoldGroup(fmt.Errorf("%w; the group is held", err), delay)
	case v.ofTenant && !v.tenant.suspect():
		return client.HoldTenant(fmt.Errorf("%w; the tenant is held", err), delay)
	case !f.isRefusal() && time.Since(v.doubted) >= j.Grace: // the request may cost money, and its excuse may last for a day
		delay = max(delay, j.Grace/2)
	}
	return client.RetryAfter(client.Uncharged(err), delay)
}

// takeHold reports whether d's failure may hold the group. The same packet may not do so twice in a row.
// Otherwise a bad packet could be tried first after every hold, fail again, and block the group.
func (j *Judge) takeHold(d *client.Delivery, f *Failure, s *streak) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.lastHolder == packetKey(d) {
		return false
	}
	// Each tenant's own key may explain such a status. So the next failures hold only their tenants, and a few exhausted
	// tenants cannot use up all trial packets.
	if j.lastHolder = packetKey(d); f.Cause != Rejected && f.Status/100 == 4 {
		s.tenants = nil
	}
	return true
}

// costlyError marks a counted failure that may have been paid for.
type costlyError struct{ error }

func (e *costlyError) Unwrap() error { return e.error }

// Costly makes the worker report the attempt as paid. The attempt also counts if the error is a fallback's, and the handler's own failure was free.
func (*costlyError) Costly() {}

// Costly marks an error that follows a paid request, so that a group with the default attempts gives up after five. It returns nil for nil.
func Costly(err error) error {
	if err == nil {
		return nil
	}
	return &costlyError{err}
}

// IsCostly reports whether a Judge's error is for a request that may have been paid for, and has no excuse.
func IsCostly(err error) bool { return errors.As(err, new(*costlyError)) }

type breakerExemptError struct{ error }

func (e *breakerExemptError) Unwrap() error { return e.error }

// CountsForBreaker reports whether a Judge's error should count towards opening the breaker. Use it
// as client.CircuitBreaker.IsFailure. It returns false if the Judge still needs the outcomes of
// other packets, if it has paused the whole group, or if the failure is no sign of an outage.
func CountsForBreaker(err error) bool {
	return !client.IsDead(err) && !errors.As(err, new(*breakerExemptError))
}

type repeatedError struct{ error }

func (e *repeatedError) Unwrap() error { return e.error }

// IsRepeated reports whether a Judge's error is for a packet that has failed before. Use it as
// client.CircuitBreaker.Ignore, so that retries of a few bad packets cannot reopen the breaker after every pause.
func IsRepeated(err error) bool { return errors.As(err, new(*repeatedError)) }
