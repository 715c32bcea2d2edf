package actors

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

const (
	// backlogMessageTTL and maxBacklogMessages bound the cache of refusal messages.
	backlogMessageTTL  = 5 * time.Second
	maxBacklogMessages = 1024
)

// cachedMessage is the refusal message for one repository with a full backlog.
type cachedMessage struct {
	message string
	stored  uint64 // the packets in the backlog
	until   time.Duration
}

// backlogRefusal refuses packets of a repository whose backlog is full. The message names the
// slowest group, because that may be a misspelt group without workers.
func (p *Partition) backlogRefusal(repo []byte, now time.Duration, drain *backlogDrain, refused int) *refuse.Refusal {
	p.backlogMu.Lock()
	defer p.backlogMu.Unlock()
	known, ok := p.backlogMessages[string(repo)]
	if !ok || now >= known.until {
		known = cachedMessage{message: refusedBacklogFull.Message, until: now + backlogMessageTTL}
		var slowest string
		err := p.View(func(m *repository.View) error {
			group, err := m.SlowestGroup(repo)
			known.message = backlogMessage(namespace.Plain(repo), namespace.Plain(group), backlogLimits(m, namespace.Of(repo)), hasUntaken(m, repo))
			info, _, repoErr := m.Repo(repo)
			slowest, known.stored = namespace.Plain(group), info.Backlog
			return cmp.Or(err, repoErr)
		})
		if err != nil {
			p.relay.logger.Error("the slowest group of a full backlog could not be read", "partition", p.id, "error", err)
		}
		if p.backlogMessages == nil || len(p.backlogMessages) >= maxBacklogMessages {
			p.backlogMessages = make(map[string]cachedMessage)
		}
		p.backlogMessages[string(repo)] = known
		p.relay.noteFull(repo, slowest, refusedBacklogFull.Reason)
	}
	r := refusedBacklogFull.WithRetryAfter(drain.retryAfter(now, refused, known.stored))
	r.Message = known.message
	return r
}

// checkRoomForSends refuses sends if Apply would find no room for the first of them. Their source repeats them until they fit, and
// each repetition would otherwise write the payloads to the log.
func (p *Partition) checkRoomForSends(list []queuedPacket) *refuse.Refusal {
	repo, first := list[0].repo.name, list[0].in.packet(list[0].at)
	isRefused := func(m *repository.View) bool {
		refused, err := m.RefusesSend(repo, first)
		return refused && err == nil
	}
	switch {
	case slices.ContainsFunc(list, func(q queuedPacket) bool { return !wire.IsSendProducer(q.in.packet(q.at).Producer) }), !repository.Read(p, isRefused):
		return nil
	case first.HasTimer:
		return refusedTimersFull
	}
	return p.backlogRefusal(repo, p.relay.now(), &backlogDrain{}, len(list))
}

// backlogLimits describes the backlog limits that are in force in a namespace.
func backlogLimits(m *repository.View, id namespace.ID) string {
	own, inForce, _ := m.Namespace(id)
	owner := "cluster"
	if own.BacklogPackets != 0 || own.BacklogBytes != 0 {
		owner = "namespace"
	}
	return fmt.Sprintf("the %s has --backlog-packets %d, --backlog-bytes %d", owner, inForce.BacklogPackets, inForce.BacklogBytes)
}

func backlogMessage(repo []byte, group, limits string, untaken bool) string {
	full := fmt.Sprintf("%s: the repository's backlog is full (%s)", repo, limits)
	switch {
	case group == "" && untaken:
		return full + ": packets that no group takes fill it. " + diagnosis.UntakenRemedy
	case group == "":
		return full + ": no group has processed it. Start a worker, then send again"
	}
	message := fmt.Sprintf("%s: it waits for group %q, which has the most unsettled packets. "+
		"Send again when the group's workers have caught up; if the group has no workers, delete it", full, group)
	if untaken {
		message += untakenFillToo
	}
	return message
}

// MostBackloggedGroup returns the group with the most unsettled packets in the partition, or "" if
// no group has any. The name is for messages: outside the default namespace it says where the group is.
func (p *Partition) MostBackloggedGroup() (group string) {
	p.Read(func(m *repository.View) { group = m.MostBackloggedGroup() })
	return namespace.Plain(group) + p.relay.cfg.Namespaces.Where(group)
}

// backlogDrain estimates when a full backlog will accept packets again. Between two moments at
// which the backlog is full, it accepts as many packets as leave it by settlement, expiry or
// retention. The partition loop owns it.
type backlogDrain struct {
	fullAt   time.Duration // when the backlog was last full, on the relay's clock; 0: never
	accepted int           // packets accepted since fullAt
	rate     float64       // packets that leave per second; 0: unknown
}

const (
	minBacklogRetry = 100 * time.Millisecond
	maxBacklogRetry = 30 * time.Second
	// defaultBacklogRetry applies while the rate is unknown.
	defaultBacklogRetry = time.Second
	// minDrainSample is the shortest interval from which a rate is computed.
	minDrainSample = 50 * time.Millisecond
)

// retryAfter estimates how long it takes until n refused packets fit, or until half of the stored packets have left.
// The senders must return before the backlog is empty: otherwise the workers idle, and that time counts as slow draining.
func (x *backlogDrain) retryAfter(now time.Duration, n int, stored uint64) time.Duration {
	passed, size := now-x.fullAt, float64(max(stored, 1))
	switch {
	case x.fullAt == 0:
		x.fullAt, x.accepted = now, 0
	case float64(x.accepted) >= size: // it may have been empty for any part of that time, so assume that it drains fast
		x.fullAt, x.accepted, x.rate = now, 0, size/minBacklogRetry.Seconds()
	case passed >= minDrainSample:
		rate := float64(x.accepted) / passed.Seconds()
		if x.rate > 0 {
			rate = (x.rate + rate) / 2 // halves with each sample in which no packet leaves
		}
		x.fullAt, x.accepted, x.rate = now, 0, rate
	}
	if x.rate == 0 {
		return defaultBacklogRetry
	}
	wait := min(float64(n), size/2) / x.rate // seconds; would overflow a Duration at a very low rate
	return time.Duration(min(max(wait, minBacklogRetry.Seconds()), maxBacklogRetry.Seconds()) * float64(time.Second))
}
