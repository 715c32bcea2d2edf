package whole

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"time"
)

// An audit compares the charges of a group's limits with the books. A node does not show the charges, so the audit lowers the limits
// and counts the packets that still pass. It leaves room for one more packet in the first limit, for two in the second, and so on.
// Exactly one packet must then pass. The audit lifts the first limit, exactly one more packet must pass, and so on.

// auditedLimits are all limits of the group. Their windows last a day, so no charge ends during a shift.
var auditedLimits = []string{
	"rate_limit", "budget", "max_in_flight", "shared rate_limit", "shared budget", "shared max_in_flight",
	"tenant_rate_limit", "tenant_budget", "tenant_max_in_flight",
}

// ampleRoom is more than a shift uses of any limit.
const ampleRoom = 10_000

// limitWithBurst returns a group's or a shared limit that lets n packets of the cost 1 pass at once.
func limitWithBurst(n int) int { return max(2*(n-1), 1) }

// limitRequests returns the settings of the group and of its shared limit that leave the given room in each limit.
func (s *shift) limitRequests(room map[string]int) (group, shared map[string]any) {
	group, shared = map[string]any{}, map[string]any{}
	for limit, n := range room {
		var value any = n
		used, allowing := s.charged, limitWithBurst
		if strings.HasPrefix(limit, "tenant_") {
			used.packets -= s.waived
			allowing = func(n int) int { return n }
		}
		if strings.HasSuffix(limit, "rate_limit") {
			value = fmt.Sprint(allowing(used.packets+n), "/d")
		} else if strings.HasSuffix(limit, "budget") {
			value = fmt.Sprint(allowing(used.cost+n), "/d")
		}
		if field, ok := strings.CutPrefix(limit, "shared "); ok {
			shared[field] = value
		} else if strings.HasPrefix(limit, "tenant_") {
			group[limit] = map[string]string{"*": fmt.Sprint(value)}
		} else {
			group[limit] = value
		}
	}
	return group, shared
}

// addLimits creates a shared limit, and adds all limits to a new group's settings. The group has one tenant.
func (s *shift) addLimits(w *jsonClient, settings map[string]any) {
	room := map[string]int{}
	for _, limit := range auditedLimits {
		room[limit] = ampleRoom
	}
	group, shared := s.limitRequests(room)
	shared["name"], group["limit"], group["fair_by"] = s.name, s.name, "owner"
	w.request("POST", "/v1/limits", shared, &struct{}{}, http.StatusBadRequest)
	maps.Copy(settings, group)
}

func (s *shift) setRoom(w *jsonClient, room map[string]int) {
	group, shared := s.limitRequests(room)
	if len(group) > 0 {
		w.request("POST", "/v1/groups/"+s.name, group, &struct{}{})
	}
	if len(shared) > 0 {
		w.request("POST", "/v1/limits/"+s.name, shared, &struct{}{})
	}
}

// audit runs when all packets are done and the workers have ended. A fault ends it without a result.
func (s *shift) audit(w *jsonClient) {
	s.u.awaitCalm()
	began, d := time.Now(), httpDoor{s.name}
	order, room := w.rng.Perm(len(auditedLimits)), map[string]int{}
	for i, at := range order {
		room[auditedLimits[at]] = i + 1
	}
	s.setRoom(w, room)
	sleep(2 * spreadTime)
	for i := range len(order) + 1 {
		p := &bookedPacket{key: fmt.Sprint("probe-", i), lane: fmt.Sprint(s.name, "/probe-", i), cost: 1}
		s.repeat("send", func(ctx context.Context) error { return d.send(ctx, w, p) }, true)
	}
	pull := func(wait time.Duration) (list []handout) {
		s.repeat("pull", func(ctx context.Context) (err error) {
			list, err = d.pull(ctx, w, len(order), wait)
			return err
		}, true)
		return list
	}
	for i, at := range order {
		limit, passed := auditedLimits[at], 0
		for end := time.Now().Add(progressTime); passed == 0 && time.Now().Before(end); {
			passed = len(pull(longestPoll))
		}
		if passed += len(pull(spreadTime / 2)); !s.u.calm(began, time.Now()) {
			s.abandon()
		}
		if passed == 0 {
			state := s.describe(w, fmt.Sprint(s.name, "/probe-", order[0]))
			s.require(false, "the books do not balance: the workers were given %+v, but a limit was charged more: only %d packets pass with the room %v. The nodes show %s", s.charged, i, room, state)
		}
		s.require(passed < 2, "the books do not balance: the workers were given %+v, but %s was charged less", s.charged, limit)
		if !s.isOpen() {
			return
		}
		s.setRoom(w, map[string]int{limit: ampleRoom})
	}
	s.u.count("charges audited")
	s.u.countIf(s.u.splits.overlaps(s.began, began), "charges audited after a split")
}
