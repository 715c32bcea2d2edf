package actors

import (
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// After an erase, a scrub removes the packet's bytes from the log, but only up to the erase's entry. So the leader must keep
// those bytes out of all later entries. Apply cannot filter them, because it runs after the log has stored the entry. So the
// leader builds no entry while an erase is in flight (mayPropose), and checks each command that could carry erased bytes. This
// file checks settlements and resends. Live output and comparison steps are checked in the functions that are passed to Command.

// filterSettle checks which packets of s may have been erased. The returned settlement has no result, next packet or error text for those packets.
func (p *Partition) filterSettle(s *repository.Settle) *repository.Settle {
	if uint64(s.Token) > p.LastErase() {
		return s
	}
	filtered := *s
	p.Read(func(m *repository.View) {
		lost := func(seq repository.Seq) bool {
			if !s.Late {
				return m.LostSinceErase(s.Group, s.Repo, s.Token, seq)
			}
			packet, err := m.WaitingPacket(s.Group, s.Repo, seq)
			return err == nil && packet.Seq == 0 // a read error is left for Apply to report
		}
		filtered.Results = slices.DeleteFunc(slices.Clone(s.Results), func(x repository.SettleResult) bool { return lost(x.Seq) })
		if lost(s.Failed) {
			filtered.Error = nil
		}
	})
	return &filtered
}

// filterPacket removes the payload of a resent packet if the partition has had an erase, so that erased bytes do not enter the log again.
func (p *Partition) filterPacket(repo []byte, x *repository.PublishPacket) {
	if p.LastErase() == 0 {
		return
	}
	var now int64
	if clock := p.relay.cfg.NowMs; clock != nil && len(x.ID) > 0 {
		now = clock()
	}
	p.Read(func(m *repository.View) { m.StripResend(repo, x, now) })
}
