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
