package verify

import "github.com/waystation/waystation/internal/enum"

// Totals holds a test's packet counts and violations. Rare kinds of violation have no field in the JSON report, and
// appear only in its verdict.
type Totals struct {
	// Sent = Acked + Rejected + Unknown, in distinct packets.
	Sent     int64 `json:"sent"`
	Acked    int64 `json:"acked"`
	Rejected int64 `json:"rejected"`
	Unknown  int64 `json:"unknown"`
	// Deduplicated counts receipts that are marked duplicate.
	Deduplicated int64 `json:"deduplicated"`
	// Delivered and Settled count distinct packets, Redelivered every further delivery.
	Delivered   int64 `json:"delivered"`
	Settled     int64 `json:"settled"`
	Dead        int64 `json:"dead"`
	Redelivered int64 `json:"redelivered"`

	// Lost counts acknowledged packets that are neither settled nor dead, or, without workers, that
	// were not read back.
	Lost int64 `json:"lost"`
	// Duplicated counts packets with two sequences, and deliveries that began after the packet's
	// settlement was seen to be accepted.
	Duplicated int64 `json:"duplicated"`
	// Reordered counts first deliveries and receipts whose sequence does not increase.
	Reordered int64 `json:"reordered"`
	// StaleAccepted counts the accepted settlements that had an old lease token.
	StaleAccepted int64 `json:"stale_accepted"`

	// NotLinear counts repositories whose history is not linearizable. Package history finds them;
	// Verifier.Totals leaves the field 0.
	NotLinear int64 `json:"-"`
	// TwoHolders counts overlapping leases. Holders finds them; Verifier.Totals leaves the field 0.
	TwoHolders int64 `json:"-"`
	// Unmarked counts receipts of resends that are not marked as duplicates.
	Unmarked int64 `json:"-"`
	// Corrupt counts delivered or read packets that differ from what was sent.
	Corrupt int64 `json:"-"`
	// Unnumbered counts receipts and deliveries without a valid sequence.
	Unnumbered int64 `json:"-"`
}

// Totals returns the counts so far. If worked is false, a packet is lost if it was not read back,
// instead of if it was not settled.
func (v *Verifier) Totals(worked bool) Totals {
	var t Totals
	for i := range v.repos {
		p := v.lock(i)
		p.addTo(&t, worked)
		p.mu.Unlock()
	}
	return t
}

func (p *repoState) addTo(t *Totals, worked bool) {
	if m := p.lazyDetails; m != nil {
		t.Deduplicated += m.deduplicated
		t.Redelivered += m.redelivered
		t.Duplicated += m.duplicated
		t.Reordered += m.reordered
		t.StaleAccepted += m.stale
		t.Unmarked += m.unmarked
		t.Corrupt += m.corrupt
		t.Unnumbered += m.unnumbered
	}
	t.Sent += int64(len(p.records))
	// One producer sends all packets of a repository in index order, so their sequences must
	// increase with the index.
	var highest uint64
	for i := range p.records {
		rec := &p.records[i]
		rec.addTo(t, worked)
		if !rec.is(markAcked) {
			continue
		}
		if number := rec.number(); number > highest {
			highest = number
		} else {
			t.Reordered++
		}
	}
}

func (r *packetRecord) addTo(t *Totals, worked bool) {
	switch {
	case r.is(markAcked):
		t.Acked++
		t.Lost += enum.Bit[int64](r.isLost(worked))
	case r.is(markRejected):
		t.Rejected++
	default:
		t.Unknown++
	}
	t.Delivered += enum.Bit[int64](r.is(markDelivered))
	t.Settled += enum.Bit[int64](r.is(markSettled))
	t.Dead += enum.Bit[int64](r.is(markDead))
}

// isLost reports whether an acknowledged packet is neither settled nor dead. In a test without workers, an
// acknowledged packet is lost if it was not read back.
func (r *packetRecord) isLost(worked bool) bool {
	if worked {
		return r.is(markAcked) && !r.is(markSettled|markDead)
	}
	return r.is(markAcked) && !r.is(markFound)
}

// Number returns the first sequence seen for a packet, or 0.
func (v *Verifier) Number(r int, index uint32) uint64 {
	p := v.lock(r)
	defer p.mu.Unlock()
	if int(index) >= len(p.records) {
		return 0
	}
	return p.records[index].number()
}

// Missing is a packet that counts as lost.
type Missing struct {
	Repo   int
	Index  uint32
	Number uint64
	// Delivered is set if a worker received the packet but no settlement was accepted.
	Delivered bool
}

// Missing returns up to most of the packets that Totals counts as lost.
func (v *Verifier) Missing(worked bool, most int) (missing []Missing) {
	for r := range v.repos {
		p := v.lock(r)
		for i := range p.records {
			rec := &p.records[i]
			if len(missing) < most && rec.isLost(worked) {
				missing = append(missing, Missing{r, uint32(i), rec.number(), rec.is(markDelivered)})
			}
		}
		p.mu.Unlock()
		if len(missing) == most {
			break
		}
	}
	return missing
}
