package record

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/waystation/waystation/internal/decode"
)

// SettleKind says what happens to the leased packets after a settlement's done prefix.
type SettleKind uint8

// IsFailure reports whether the settlement names a failed packet.
func (k SettleKind) IsFailure() bool { return k == SettleRetry || k == SettleDead }

// The kinds. They are stored in the log: never renumber.
const (
	SettleDone    SettleKind = 0 // the lease continues with the remaining packets
	SettleRetry   SettleKind = 1 // the packet Settle.Failed failed; the lease ends
	SettleDead    SettleKind = 2 // the packet Settle.Failed can never succeed; the lease ends
	SettleRelease SettleKind = 3 // the remaining packets are returned without counting an attempt
	SettleExpire  SettleKind = 4 // the lease expired, which counts as a failure of its first packet
	// SettleRetryAfter encodes SettleRetry with a delay in the log. It is a separate kind so that an older build,
	// which does not support delays, stops instead of computing a different ready time than the other replicas.
	SettleRetryAfter SettleKind = 5
	// SettleUncharged encodes an uncharged SettleRetry with its delay. It is a separate kind so that an older build
	// stops instead of counting an attempt.
	SettleUncharged SettleKind = 6
)

// EndedLease records how a lease ended.
type EndedLease struct {
	Token   Token
	Kind    SettleKind
	Through Seq
	Failed  Seq // 0 unless the settlement named a packet that failed
}

// MaxEndedLeases is how many ended leases a lane remembers, to recognise repeated settlements. If a reply is lost,
// the worker repeats the settlement within one or two round trips. A busy lane may be leased several times
// meanwhile. A later repeat is refused as stale.
const MaxEndedLeases = 4

// EndedLeases are a lane's last ended leases, newest first. Unused elements have token 0.
type EndedLeases [MaxEndedLeases]EndedLease

// Add adds the newest lease, and drops the oldest.
func (e *EndedLeases) Add(x EndedLease) {
	copy(e[1:], e[:])
	e[0] = x
}

// MayInclude reports whether the token is that of one of the leases, or may be that of an older lease that was dropped.
func (e *EndedLeases) MayInclude(token Token) bool {
	return token < e[len(e)-1].Token || slices.ContainsFunc(e[:], func(x EndedLease) bool { return x.Token == token })
}

// append encodes each lease as a delta from the next newer one, usually in five bytes.
func (e *EndedLeases) append(b []byte) []byte {
	n := 0
	for n < len(e) && e[n].Token != 0 {
		n++
	}
	b = append(b, byte(n))
	var after EndedLease
	for i := range n {
		x := &e[i]
		if i == 0 {
			b = binary.AppendUvarint(b, uint64(x.Token))
		} else {
			b = binary.AppendUvarint(b, uint64(after.Token-x.Token))
		}
		b = append(b, byte(x.Kind))
		b = binary.AppendVarint(b, int64(x.Through-after.Through))
		if x.Kind.IsFailure() {
			b = binary.AppendVarint(b, int64(x.Failed-x.Through))
		}
		after = *x
	}
	return b
}

func (e *EndedLeases) decode(d *decode.Decoder) error {
	n := int(d.Byte())
	if n > len(e) {
		return fmt.Errorf("too many ended leases: %d", n)
	}
	var after EndedLease
	for i := range n {
		x := EndedLease{Token: Token(d.Uvarint()), Kind: SettleKind(d.Byte())}
		if i > 0 {
			x.Token = after.Token - x.Token
		}
		x.Through = after.Through + Seq(d.Varint())
		if x.Kind.IsFailure() {
			x.Failed = x.Through + Seq(d.Varint())
		}
		if d.Err() != nil {
			return d.Err()
		}
		if x.Token == 0 || i > 0 && x.Token >= after.Token || x.Kind > SettleExpire {
			return fmt.Errorf("invalid ended lease: token %d, kind %d", x.Token, x.Kind)
		}
		e[i], after = x, x
	}
	return nil
}
