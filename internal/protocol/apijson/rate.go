package apijson

import (
	"cmp"
	"errors"
	"math/big"
	"strconv"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
)

// A rate is stored in two fields: a number and a period. JsonField.period names the period's field. Users write both together, as in 50/m.

// PeriodOf returns the field that stores the period of the rate field f. It returns nil if f is not a rate.
func PeriodOf(f protoreflect.FieldDescriptor) protoreflect.FieldDescriptor {
	return f.ContainingMessage().Fields().ByName(protoreflect.Name(OptionsOf(f).GetPeriod()))
}

// SetRate parses a rate such as 50, 40k/min or 50/10s, and stores it in the given field and in its period field. A
// plain whole number leaves the period unchanged. A fraction is rounded up, and the period is extended to match: 0.5/s
// becomes 1/2s. SetRate does not check the limits. The error describes the expected format.
func SetRate(m protoreflect.Message, f protoreflect.FieldDescriptor, text string) error {
	exact, period, err := parseRate(text)
	if err != nil {
		return err
	}
	n := roundUp(exact)
	if n.BitLen() > 32 {
		return errors.New("want a smaller number, if need be for a shorter period")
	}
	if !exact.IsInt() {
		ms := big.NewRat(int64(cmp.Or(period, time.Second)), int64(time.Millisecond))
		if ms.Quo(ms.Mul(ms, new(big.Rat).SetInt(n)), exact).Cmp(big.NewRat(periodUnits["d"].Milliseconds(), 1)) > 0 {
			return errors.New("want a whole number, because this fraction needs a period of more than a day")
		}
		period = time.Duration(roundUp(ms).Int64()) * time.Millisecond
	}
	if period != 0 {
		if m.Has(PeriodOf(f)) {
			return errors.New("want a bare number, because " + OptionsOf(f).GetPeriod() + " is given too")
		}
		m.Set(PeriodOf(f), protoreflect.ValueOfMessage(durationpb.New(period).ProtoReflect()))
	}
	m.Set(f, protoreflect.ValueOfUint32(uint32(n.Uint64())))
	return nil
}

var periodUnits = map[string]time.Duration{"s": time.Second, "m": time.Minute, "h": time.Hour, "d": 24 * time.Hour}

// Rate formats a rate in the syntax that SetRate accepts. A period of 0 is treated as one second.
func Rate(n uint64, period time.Duration) string {
	text, period := strconv.FormatUint(n, 10)+"/", max(period, time.Second)
	for unit, d := range periodUnits {
		if d == period {
			return text + unit
		}
	}
	return text + period.String()
}
