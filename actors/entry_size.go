package actors

import (
	"bytes"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/repository"
)

// maxShareFactor bounds an entry's share: between EntryBytes/n and EntryBytes·n.
//
// The entries of a node's partitions are written and synced together, so each takes about as long
// as all of them. With equal sizes, the partition with the busiest repositories would fall behind,
// and would eventually delay every sender that publishes to many repositories. A partition with
// more than one entry's worth of packets therefore gets a share in proportion to its queue.
const maxShareFactor = 2

// entryShare returns the byte limit of an entry. own is the bytes that wait in its partition, and
// all is the bytes that wait in the led partitions together.
func entryShare(meanBytes, led int, own, all int64) int {
	return int(min(max(int64(meanBytes)*int64(led)*own/all, int64(meanBytes/maxShareFactor)), int64(meanBytes*maxShareFactor)))
}

// maxEntryBytes returns the byte limit of the next entry. The caller holds p.mu.
func (p *Partition) maxEntryBytes() int {
	own, meanBytes := int64(p.batcher.Bytes()), p.relay.cfg.EntryBytes
	p.waitingBytes.Store(own)
	if own <= int64(meanBytes) {
		return meanBytes // a short queue is never split because of other partitions
	}
	led, all := 0, int64(0)
	for _, x := range p.relay.Partitions() {
		if x.term.Load() != 0 {
			led++
			all += x.waitingBytes.Load()
		}
	}
	return entryShare(meanBytes, led, own, all)
}

// maxLanesPerEntry bounds the lanes that an entry's packets may make ready, over all groups. Apply
// holds the writes for all of them in memory, about a kilobyte each.
const maxLanesPerEntry = 1 << 16

// minEntryPackets is the lowest packet limit, however many groups there are.
const minEntryPackets = 64

// maxEntryPackets returns the packet limit of the next entry.
func (p *Partition) maxEntryPackets() int {
	return min(p.relay.cfg.EntryPackets, max(maxLanesPerEntry/max(p.loop.activeGroups, 1), minEntryPackets))
}

// takePackets moves up to limit bytes of queued packets out of the batcher, and returns their size. The
// caller holds p.mu.
//
// maxEntryPackets does not know how many groups with a filter the next packets will match: a thousand
// may match none for days, and then all of a burst. Assuming the worst would make every entry small, so
// the matches are counted whenever they could exceed maxLanesPerEntry.
func (p *Partition) takePackets(limit int, take func(*intake.Flow[queuedPacket], []intake.FlowItem[queuedPacket])) (size int) {
	count := p.maxEntryPackets()
	if packets := min(count, p.batcher.Packets()); packets*p.loop.groups <= maxLanesPerEntry || packets*p.maxFilteredTakers() <= maxLanesPerEntry {
		size, _ = p.batcher.Fill(limit, count, take)
		return size
	}
	p.Read(func(m *repository.View) {
		lanes := 0
		size, _ = p.batcher.FillWhile(limit, count, take, func(q, previous *queuedPacket) bool {
			if lanes >= maxLanesPerEntry {
				return false
			}
			kind := q.in.packet(q.at).Kind
			if previous == nil || !bytes.Equal(kind, previous.in.packet(previous.at).Kind) {
				lanes += m.CountFilteredTakers(q.repo.name, kind)
			}
			return true
		})
	})
	return size
}

func (p *Partition) maxFilteredTakers() (most int) {
	p.Read(func(m *repository.View) { most = m.MaxFilteredTakers() })
	return most
}
