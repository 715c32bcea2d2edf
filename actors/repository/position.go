package repository

// checkPosition decides all but the next position of a producer.
func (m *Machine) checkPosition(prod *producer, p *commandPacket) (PublishResult, bool) {
	if p.epoch < m.fenceOf(p.producer).epoch {
		return PublishResult{Code: Fenced}, true
	}
	switch {
	case prod == nil && p.position != 1:
		return PublishResult{Code: UnknownProducer}, true
	case prod == nil:
		return PublishResult{}, false
	case p.epoch < prod.epoch:
		return PublishResult{Code: Fenced}, true
	case p.epoch > prod.epoch && p.position != 1:
		return PublishResult{Code: Gap, Expected: 1}, true
	case p.epoch > prod.epoch:
		return PublishResult{}, false
	case p.position > prod.last+1:
		return PublishResult{Code: Gap, Expected: prod.last + 1}, true
	case p.position <= prod.last:
		if seq, ok := prod.seqOf(p.position); ok {
			return PublishResult{Seq: seq, Code: Duplicate}, true
		}
		return PublishResult{Code: TooOld, Expected: prod.last + 1}, true
	}
	return PublishResult{}, false
}

// withContentCheck completes the repeated answer to a position whose packet has an id: the first answer said whether
// the content differs from that of the packet that the id stands for, and the lost answer must say the same.
func (m *Machine) withContentCheck(r *repo, p *commandPacket, res PublishResult) (PublishResult, error) {
	if res.Code != Duplicate || len(p.id) == 0 {
		return res, nil
	}
	seq, crc, found, err := m.findID(r.id, p.id)
	res.ContentDiffers = found && seq == res.Seq && crc != p.contentCRC
	return res, err
}

// advancePosition advances the producer's position; its next one was checked.
func (m *Machine) advancePosition(r *repo, p *commandPacket, prod **producer, seq Seq) {
	x := *prod
	switch {
	case x == nil:
		x = m.addProducer(r, p.producer, p.epoch)
		*prod = x
	case p.epoch > x.epoch:
		x.epoch, x.last, x.ranges = p.epoch, 0, x.ranges[:0]
	}
	x.advance(seq)
	x.seenMs = m.logTimeMs
	if !x.dirty {
		x.dirty = true
		m.advanced = append(m.advanced, advancedProducer{p.producer, x})
	}
}

// advancedProducer is a producer whose position a publication advanced. Its record is written
// once, however often producers take turns: it may be of kilobytes.
type advancedProducer struct {
	name []byte
	p    *producer
}

// storePositions writes the records of the producers that a publication advanced.
func (m *Machine) storePositions(r *repo) {
	for i := range m.advanced {
		x := &m.advanced[i]
		m.storeProducer(r, x.name, x.p)
	}
	clear(m.advanced)
	m.advanced = m.advanced[:0]
}
