package wire

import "time"

// WorkResponseView is a WorkResponse. Its byte slices alias the response. Reusing a view for the
// next response reuses its lists.
type WorkResponseView struct {
	// Deliveries stay encoded; DeliveryView parses them.
	Deliveries  [][]byte
	Settlements []SettlementResultView
	Renewals    []RenewResultView
	// Ready, Draining, Returnable and Ranges are as in WorkResponse.
	Ready, Draining, Returnable, Ranges bool
}

// SettlementResultView is a SettlementResult. Error is nil if the settlement was accepted.
type SettlementResultView struct {
	Repo     []byte
	Sequence uint64
	Error    *ErrorView
	Dead     bool
	Count    uint32
}

// RenewResultView is a RenewResult. Error is nil if the lease was renewed.
type RenewResultView struct {
	Repo           []byte
	LeaseToken     uint64
	LeaseExpiresAt time.Time
	Error          *ErrorView
}

// Parse decodes message, a WorkResponse, into r. The error is a *FieldError.
func (r *WorkResponseView) Parse(message []byte) error {
	clear(r.Deliveries) // stale elements would keep the previous response alive
	*r = WorkResponseView{Deliveries: r.Deliveries[:0], Settlements: r.Settlements[:0], Renewals: r.Renewals[:0]}
	ok := true
	s := scan(message)
	for ok && s.next() {
		switch s.key {
		case 1<<3 | bytes:
			r.Deliveries = append(r.Deliveries, s.bytes)
		case 2<<3 | bytes:
			r.Settlements = append(r.Settlements, SettlementResultView{})
			ok = r.Settlements[len(r.Settlements)-1].parse(s.bytes)
		case 3<<3 | bytes:
			r.Renewals = append(r.Renewals, RenewResultView{})
			ok = r.Renewals[len(r.Renewals)-1].parse(s.bytes)
		case 4<<3 | varint:
			r.Ready = s.value != 0
		case 5<<3 | varint:
			r.Draining = s.value != 0
		case 6<<3 | varint:
			r.Returnable = s.value != 0
		case 8<<3 | varint:
			r.Ranges = s.value != 0
		}
	}
	if !ok || s.malformed {
		return notProtobuf("response")
	}
	return nil
}

func (v *SettlementResultView) parse(message []byte) (ok bool) {
	ok = true
	s := scan(message)
	for ok && s.next() {
		switch s.key {
		case 1<<3 | bytes:
			v.Repo = s.bytes
		case 2<<3 | varint:
			v.Sequence = s.value
		case 3<<3 | bytes:
			v.Error = new(ErrorView)
			ok = v.Error.merge(s.bytes)
		case 4<<3 | varint:
			v.Dead = s.value != 0
		case 5<<3 | varint:
			v.Count = uint32(s.value)
		}
	}
	return ok && !s.malformed
}

func (v *RenewResultView) parse(message []byte) (ok bool) {
	var expires protoTime
	ok = true
	s := scan(message)
	for ok && s.next() {
		switch s.key {
		case 1<<3 | bytes:
			v.Repo = s.bytes
		case 2<<3 | varint:
			v.LeaseToken = s.value
		case 3<<3 | bytes:
			ok = expires.merge(s.bytes)
		case 4<<3 | bytes:
			v.Error = new(ErrorView)
			ok = v.Error.merge(s.bytes)
		}
	}
	v.LeaseExpiresAt = expires.time()
	return ok && !s.malformed
}
