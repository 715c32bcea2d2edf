package actors

// What the partitions of a node propose is written and synced together, so that each entry takes about as long
// as all of them. Were they all of the same size, the partition with the busiest repositories would fall behind
// the others, and whoever publishes to many would wait for it in the end. So those that have more than an entry
// waiting share what they may write by how much it is: an entry gets at most entrySway times EntryBytes, and at least
// that part of them.
const maxShareFactor = 2

// entryShare is how many bytes an entry may have, if usual is the mean over the partitions that are led here, and
// own of the bytes that wait in all of them wait in this one.
func entryShare(meanBytes, led int, own, all int64) int {
	return int(min(max(int64(meanBytes)*int64(led)*own/all, int64(meanBytes/maxShareFactor)), int64(meanBytes*maxShareFactor)))
}

// maxEntryBytes is how many bytes the partition's next entry may have. Its mutex is held.
func (p *Partition) maxEntryBytes() int {
	own, meanBytes := int64(p.batcher.Bytes()), p.relay.cfg.EntryBytes
	p.waitingBytes.Store(own)
	if own <= int64(meanBytes) {
		return meanBytes // no repository waits for a second entry because of what waits elsewhere
	}
	led, all := 0, int64(0)
	for _, x := range p.relay.partitions {
		if x.term.Load() != 0 {
			led++
			all += x.waitingBytes.Load()
		}
	}
	return entryShare(meanBytes, led, own, all)
}

// maxLanesPerEntry bounds the lanes that the packets of an entry may wake, in all groups: what Apply writes for them is in
// memory at once, about a kilobyte each.
const maxLanesPerEntry = 1 << 16

// minEntryPackets is how many packets an entry may have in any case.
const minEntryPackets = 64

// maxEntryPackets is how many packets the next entry may have.
func (p *Partition) maxEntryPackets() int {
	return min(p.relay.cfg.EntryPackets, max(maxLanesPerEntry/max(p.loop.awakeGroups, 1), minEntryPackets))
}
