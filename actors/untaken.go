package actors

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// untakenFillToo ends a refusal that has named other causes.
const untakenFillToo = ". Packets that no group takes fill it too. " + diagnosis.UntakenRemedy

var refusedForUntaken = &refuse.Refusal{
	Code: refuse.CodeResourceExhausted, RetryAfter: time.Second, Reason: refuse.ReasonBacklog,
	Message: "packets that no group takes would fill the cluster's --retention-bytes, and are never evicted. " + diagnosis.UntakenRemedy,
}

// checkRoomForUntaken refuses a repository's new packets if untaken packets would leave --retention-bytes nothing else to end.
func (p *Partition) checkRoomForUntaken(list []queuedPacket) *refuse.Refusal {
	refuses := func(m *repository.View) bool {
		full := m.IsFullOfUntaken()
		return slices.ContainsFunc(list, func(q queuedPacket) bool {
			x := q.in.packet(q.at)
			return full && !x.FromWorker && !wire.IsSendProducer(x.Producer) || m.WouldStayUntaken(q.repo.name, x)
		})
	}
	if p.IsShortOfRetentionBytes() && repository.Read(p, refuses) {
		return refusedForUntaken
	}
	return nil
}

// hasUntaken reports whether some of a repository's oldest packets are untaken, and cannot be evicted.
func hasUntaken(m *repository.View, repo []byte) bool {
	var x repository.Untaken
	_ = m.CountUntaken(&x, string(repo), m.LogTime(), func() bool { return false }) // the refusal is valid without this detail
	return x.Held.Packets > 0
}
