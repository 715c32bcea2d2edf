package actors

import (
	"fmt"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

const (
	// backlogMessageTTL is how long the group is remembered that a repository's backlog waits for, and mostBehindKept of how many.
	backlogMessageTTL  = 5 * time.Second
	maxBacklogMessages = 1024
)

// cachedMessage is the message that names the group which a repository's backlog waits for.
type cachedMessage struct {
	message string
	until   time.Duration
}

// backlogRefusal is the refusal of packets for which a repository's backlog has no room. It names the group that has to
// settle them, as that may be one that somebody misspelt, and that nobody works for. It is called by the partition's loop.
func (p *Partition) backlogRefusal(repo []byte, now, wait time.Duration) *refuse.Refusal {
	r := refusedBacklogFull.WithRetryAfter(wait)
	known, ok := p.loop.backlogMessages[string(repo)]
	if !ok || now >= known.until {
		known = cachedMessage{message: r.Message, until: now + backlogMessageTTL}
		err := p.View(func(m *repository.Machine) error {
			group, err := m.Behind(repo)
			known.message = backlogMessage(repo, group, m.Config())
			return err
		})
		if err != nil {
			p.relay.logger.Error("groups that a backlog waits for could not be read", "partition", p.id, "error", err)
		}
		if p.loop.backlogMessages == nil || len(p.loop.backlogMessages) >= maxBacklogMessages {
			p.loop.backlogMessages = make(map[string]cachedMessage)
		}
		p.loop.backlogMessages[string(repo)] = known
	}
	r.Message = known.message
	return r
}

func backlogMessage(repo []byte, group string, c repository.Config) string {
	full := fmt.Sprintf("%s: the repository's backlog is full (the cluster has --backlog-packets %d, --backlog-bytes %d)", repo, c.BacklogPackets, c.BacklogBytes)
	if group == "" {
		return full + ": no group has worked it off. Start a worker, then send again"
	}
	return fmt.Sprintf("%s: it waits for group %q, which has settled the least of it. "+
		"Send again when the group's workers have caught up; if nobody works for it, delete the group", full, group)
}

// Behind is the group that has the most to settle in the partition; empty: none has anything.
func (p *Partition) Behind() (group string) {
	_ = p.View(func(m *repository.Machine) error { group = m.Busiest(); return nil })
	return group
}

// backlogDrain estimates when a repository whose backlog is full takes packets again. Between
// two moments at which it is full, as many are accepted as leave it: settled by all
// groups, expired or dropped. It belongs to the partition's loop.
type backlogDrain struct {
	fullAt   time.Duration // when it was last found full, on the relay's clock; 0: never
	accepted int           // since then
	rate     float64       // packets that leave a second; 0: not known
}

const (
	minBacklogRetry = 100 * time.Millisecond
	maxBacklogRetry = 30 * time.Second
	// defaultBacklogRetry is for a backlog that was not full before.
	defaultBacklogRetry = time.Second
	// minDrainSample is the least time that says something about the rate.
	minDrainSample = 50 * time.Millisecond
)

// retryAfter returns in how long n packets that were refused now are likely to have room.
func (x *backlogDrain) retryAfter(now time.Duration, n int) time.Duration {
	passed := now - x.fullAt
	switch {
	case x.fullAt == 0:
		x.fullAt, x.accepted = now, 0
	case passed >= minDrainSample:
		rate := float64(x.accepted) / passed.Seconds()
		if x.rate > 0 {
			rate = (x.rate + rate) / 2 // nothing left: half as fast, each time
		}
		x.fullAt, x.accepted, x.rate = now, 0, rate
	}
	if x.rate == 0 {
		return defaultBacklogRetry
	}
	wait := float64(n) / x.rate // seconds: beyond all bounds if hardly anything leaves
	return time.Duration(min(max(wait, minBacklogRetry.Seconds()), maxBacklogRetry.Seconds()) * float64(time.Second))
}
