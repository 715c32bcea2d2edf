package apijson

import (
	"errors"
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

// MoreOf returns the field that stores the further windows of the rate field f, or nil.
func MoreOf(f protoreflect.FieldDescriptor) protoreflect.FieldDescriptor {
	return f.ContainingMessage().Fields().ByName(protoreflect.Name(OptionsOf(f).GetMore()))
}

// SetRate parses a rate such as 50, 40k/min, 50/10s or 50/m,1000/d. It stores the first window in the given field and
// in its period field, and any others in the field for further windows. A plain whole number leaves the period
// unchanged. SetRate does not check the limits. The error describes the expected format.
func SetRate(m protoreflect.Message, f protoreflect.FieldDescriptor, text string) error {
	list, err := ParseWindows(text)
	switch {
	case err != nil:
		return err
	case list[0].Period != 0 && m.Has(PeriodOf(f)):
		return errors.New("want a bare number, because " + OptionsOf(f).GetPeriod() + " is given too")
	case len(list) > 1 && m.Has(MoreOf(f)):
		return errors.New("want one window, because " + OptionsOf(f).GetMore() + " is given too")
	case len(list) > 1:
		m.Set(MoreOf(f), protoreflect.ValueOfString(FormatWindows(list[1:])))
	}
	if list[0].Period != 0 {
		m.Set(PeriodOf(f), protoreflect.ValueOfMessage(durationpb.New(list[0].Period).ProtoReflect()))
	}
	m.Set(f, protoreflect.ValueOfUint32(list[0].N))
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
