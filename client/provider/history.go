package provider

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/waystation/waystation/client"
)

// These constants limit what a Judge remembers.
const maxPackets, maxTenants, maxStreaks = 100_000, 10_000, 16

// history holds the outcomes of a set of packets: all that a Judge has seen, or those of one tenant.
type history struct {
	succeededAt time.Time // when the latest successful request started
	// balance is the number of packets whose first request has succeeded, less those whose first request has failed.
	balance int
	// streaks holds the failures since the last success. Rejections are indexed by their text; all other failures share the key "".
	streaks map[string]*streak
}

// streak records packets that have failed in the same way. It keeps only the first few packets, repositories and tenants.
type streak struct {
	since                   time.Time
	packets, repos, tenants []string
}

// failedPacket holds a packet's failures.
type failedPacket struct {
	failures    int
	first, last time.Time
	doubted     time.Time // the first failure that was no refusal
	singledOut  int       // the failures in a row before which most new packets succeeded
	all, tenant standing
}

// standing compares a packet with the other packets of a history.
type standing struct {
	overtaken int // how often another packet has succeeded between two of its failures
	balance   int // history.balance at its last failure
}

// suspect reports whether the packet keeps failing while others succeed. Its failures then say nothing about the service.
func (s standing) suspect() bool { return s.overtaken >= 2 }

// packetKey identifies a packet. Unlike Delivery.Key, this key changes when the packet is redriven, so that earlier failures no longer count.
func packetKey(d *client.Delivery) string {
	return fmt.Sprint(d.RepoID, "#", d.Sequence, "#", d.RedriveOf)
}

func (j *Judge) recordSuccess(d *client.Delivery, began time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	_, again := j.failed[packetKey(d)]
	delete(j.failed, packetKey(d))
	for _, h := range []*history{&j.all, j.tenants[d.Tenant]} {
		if h == nil {
			continue
		}
		if !again {
			h.balance++
		}
		if began.After(h.succeededAt) {
			h.succeededAt = began
		}
		// A slow request may succeed after an outage has begun, so it ends only the streaks that are older.
		maps.DeleteFunc(h.streaks, func(_ string, s *streak) bool { return !began.Before(s.since) })
	}
}

// recordFailure returns the packet's record, and the failure's streaks among all packets and among those of the tenant.
func (j *Judge) recordFailure(d *client.Delivery, f *Failure) (p failedPacket, all, own *streak) {
	if f.Cause == Unreachable { // the service has not seen the packet
		return p, &streak{}, &streak{}
	}
	if j.tenants == nil || len(j.tenants) >= maxTenants {
		j.tenants = map[string]*history{}
	}
	if j.tenants[d.Tenant] == nil {
		j.tenants[d.Tenant] = &history{}
	}
	p, now := j.failed[packetKey(d)], time.Now()
	if p.failures == 0 {
		p.first = now
	}
	if p.doubted.IsZero() && !f.isRefusal() {
		p.doubted = now
	}
	all, gain := j.all.add(d, f, &p, &p.all)
	own, ownGain := j.tenants[d.Tenant].add(d, f, &p, &p.tenant)
	if min(gain, ownGain) < 0 {
		p.singledOut = 0
	} else if gain > 0 {
		p.singledOut++
	}
	if !j.all.succeededAt.After(own.since) { // otherwise the service has worked for others since this tenant began to fail
		all.tenants = addToStreak(all.tenants, d.Tenant)
	}
	if p.failures, p.last = p.failures+1, now; !j.remember(d, p) {
		p.doubted = time.Time{} // nothing would end the packet's grace period, so it gets none
	}
	return p, all, own
}

// add records a failure, and updates s, which is the packet's standing in h. It returns the failure's streak, and the change of the
// balance since the packet's last failure.
func (h *history) add(d *client.Delivery, f *Failure, p *failedPacket, s *standing) (_ *streak, gain int) {
	if p.failures == 0 {
		h.balance--
	} else if gain = h.balance - s.balance; h.succeededAt.After(p.last) {
		s.overtaken++
	}
	s.balance = h.balance
	text := ""
	if f.Cause == Rejected {
		text = requestID.ReplaceAllString(f.Err.Error(), "")
	}
	x := h.streaks[text]
	if x == nil {
		if h.streaks == nil || len(h.streaks) >= maxStreaks {
			h.streaks = map[string]*streak{}
		}
		x = &streak{since: time.Now()}
		h.streaks[text] = x
	}
	if !s.suspect() {
		x.packets, x.repos = addToStreak(x.packets, packetKey(d)), addToStreak(x.repos, d.RepoID)
	}
	return x, gain
}

// remember stores a packet's record if there is room. It makes room only by forgetting packets whose excuses do not run now.
func (j *Judge) remember(d *client.Delivery, p failedPacket) bool {
	if j.failed == nil {
		j.failed = map[string]failedPacket{}
	}
	if p.failures == 1 && len(j.failed) >= maxPackets {
		maps.DeleteFunc(j.failed, func(_ string, x failedPacket) bool { return x.doubted.IsZero() || p.last.Sub(x.last) > longestExcuse })
		if len(j.failed) >= maxPackets {
			return false
		}
	}
	j.failed[packetKey(d)] = p
	return true
}

func (j *Judge) forget(d *client.Delivery) {
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.failed, packetKey(d))
}

// requestID matches a request id, which differs between otherwise identical error responses.
var requestID = regexp.MustCompile(`(?i)req(uest)?[-_ ]?id\W+[\w-]+|\breq_\w+`)

func addToStreak(list []string, name string) []string {
	if len(list) == several || slices.Contains(list, name) {
		return list
	}
	return append(list, name)
}
