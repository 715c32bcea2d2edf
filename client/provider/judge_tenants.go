package provider

import (
	"net/http"
	"slices"
	"time"

	"github.com/waystation/waystation/client"
)

// A failure is held at the narrowest level that explains it: the packet, its tenant, or the whole group. So the Judge also keeps each
// tenant's failures apart. Another tenant's success says nothing about them, except that the service as a whole works.

// tenantFailures holds a tenant's failures since its last success.
type tenantFailures struct {
	streaks     map[string]*streak // as in Judge.streaks
	succeededAt time.Time
	outcomes    outcomeCounts // since its first failure; a limit on the tenant's own key would not show among all tenants' successes
}

func (j *Judge) tenantOutcomes(d *client.Delivery) outcomeCounts {
	if t := j.tenants[d.Tenant]; t != nil {
		return t.outcomes
	}
	return outcomeCounts{}
}

// recordTenantFailure reports whether the failure concerns the packet's whole tenant. s is the failure's streak among all tenants.
func (j *Judge) recordTenantFailure(d *client.Delivery, f *Failure, p failedPacket, s *streak) (tenantWide bool) {
	if d.Tenant == "" || f.Cause == Unreachable {
		return false
	}
	if j.tenants == nil || len(j.tenants) >= maxRemembered {
		j.tenants = map[string]*tenantFailures{}
	}
	t := j.tenants[d.Tenant]
	if t == nil || len(t.streaks) >= maxTenantStreaks {
		t = &tenantFailures{streaks: map[string]*streak{}}
		j.tenants[d.Tenant] = t
	}
	own := streakOf(t.streaks, f)
	if !j.succeededAt.After(own.since) { // otherwise the service has worked for others meanwhile
		s.tenants = addToStreak(s.tenants, d.Tenant)
	}
	since := p.first
	if f.Cause == Limited || f.Cause == Unavailable { // the tenant's key may have stopped working after an earlier success
		since = p.previous
	}
	if t.succeededAt.After(since) { // the tenant's other packets work
		return false
	}
	if own.repos = addToStreak(own.repos, d.RepoID); f.Cause == Rejected {
		return len(own.repos) == streakLength && time.Since(own.since) < j.Grace
	}
	// A 5xx or a timeout is rarely caused by a tenant's key. If the service works for others, the tenant may just have several bad packets.
	suspect := f.Cause == Unclear && p.singledOut > 0 && time.Since(p.first) >= j.Grace
	return len(own.repos) > 1 && !suspect
}

// maxTenantStreaks limits the different rejections that are remembered for one tenant.
const maxTenantStreaks = 16

func (j *Judge) recordTenantSuccess(d *client.Delivery, began time.Time, afterLimit bool) {
	t := j.tenants[d.Tenant]
	if t == nil {
		return
	}
	if t.outcomes.succeeded++; afterLimit {
		t.outcomes.afterLimit++
	}
	if began.After(t.succeededAt) {
		t.succeededAt = began
		endStreaks(t.streaks, began)
	}
}

// keyStatuses can say that a key is invalid or has no credit. Gemini and Anthropic use 400 for that, and Cohere uses 498.
var keyStatuses = []int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusPaymentRequired, http.StatusForbidden, 498}

// concernsTenantsKey reports whether the service may have refused the tenant's own key. Other tenants' successes then say nothing about the packet.
func concernsTenantsKey(d *client.Delivery, f *Failure) bool {
	return d.Tenant != "" && f.Cause == Unavailable && slices.Contains(keyStatuses, f.Status)
}

// concernsGroup reports whether a failure that is not the packet's fault concerns more than its tenant.
func concernsGroup(d *client.Delivery, f *Failure, s *streak) bool {
	return d.Tenant == "" || f.Cause == Unreachable || len(s.tenants) == streakLength
}

// maxSharedDelay limits the delay that one tenant's response imposes on all tenants. The failures may still be those of a few tenants, and
// only the trial packet of another tenant can show that.
const maxSharedDelay = 10 * time.Second

func groupDelay(d *client.Delivery, f *Failure) time.Duration {
	if d.Tenant == "" {
		return f.RetryAfter
	}
	return min(f.RetryAfter, maxSharedDelay)
}

// doubtTenants runs when the group is held. If each tenant's own key can explain the failure, the evidence for the next hold is collected
// again. So the next failures hold only their tenants, and a few exhausted tenants cannot use up all trial packets.
func (j *Judge) doubtTenants(f *Failure) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if s := j.streaks[""]; s != nil && f.Cause != Rejected && f.Status/100 == 4 {
		s.tenants = nil
	}
}
