package actors

import (
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// wouldExtend reports whether a group's time to live would keep a new packet beyond the retention. It waits for Apply.
func (p *Partition) wouldExtend(repo, kind []byte) bool {
	return repository.Read(p, func(m *repository.View) bool { return m.WouldOutlastRetention(repo, kind) })
}

// checkRetentionBytes refuses a repository's new packets if --retention-bytes could not end them, and has no room for them.
func (p *Partition) checkRetentionBytes(list []queuedPacket) *refuse.Refusal {
	if p.IsFullOfExtended() {
		if r := repository.Read(p, func(m *repository.View) *refuse.Refusal { return extendedRefusal(m, list) }); r != nil {
			return r
		}
	}
	return p.checkRoomForUntaken(list)
}

// extendedRefusal returns nil if the partition has room for the packets. Only workers can make room, and some must send a packet before
// they can take the next, so their packets always have room.
func extendedRefusal(m *repository.View, list []queuedPacket) *refuse.Refusal {
	needsRoom := func(q queuedPacket) bool {
		x := q.in.packet(q.at)
		return !x.FromWorker && !wire.IsSendProducer(x.Producer) && m.WouldExtend(q.repo.name, x.Kind)
	}
	if !slices.ContainsFunc(list, needsRoom) {
		return nil
	}
	group := m.FullOfExtendedBy()
	if group == "" {
		return nil
	}
	name := fmt.Sprintf("group %q", namespace.Plain(group))
	if namespace.Of(group) != namespace.Of(list[0].repo.name) {
		name = "a group of another namespace"
	}
	return &refuse.Refusal{
		Code: refuse.CodeResourceExhausted, RetryAfter: time.Second, Reason: refuse.ReasonBacklog,
		Message: "waiting packets have filled their part of the cluster's --retention-bytes, and " + name + " has the most; " +
			"send again when its workers have caught up, or purge or delete that group",
	}
}
