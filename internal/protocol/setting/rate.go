package setting

import (
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/apijson"
)

// IsRate reports whether the setting is a number with a period, such as 50/m.
func (s Setting) IsRate() bool { return apijson.PeriodOf(s.Field) != nil }

// IsPeriod reports whether the setting holds the period of another setting of m, such as the minute in a rate of 50/m.
func (s Setting) IsPeriod(m proto.Message) bool {
	return slices.ContainsFunc(Declared(m), func(rate Setting) bool { return apijson.PeriodOf(rate.Field) == s.Field })
}

// Period returns the period that m sets for this rate setting. The result is at least one second.
func (s Setting) Period(m proto.Message) time.Duration {
	return max(AsDuration(m.ProtoReflect().Get(apijson.PeriodOf(s.Field))).AsDuration(), time.Second)
}

// Rate formats the value that m has for this rate setting, for example as "50/m".
func (s Setting) Rate(m proto.Message) string { return apijson.Rate(s.In(m).Uint(), s.Period(m)) }

// ParseCount parses the value of a Count setting. A per-second setting also accepts a rate, such as 600/min.
func (s Setting) ParseCount(text string) (uint64, error) {
	if s.IsPerSecond() {
		return apijson.ParseWholePerSecond(text)
	}
	return apijson.ParseCount(text)
}

// IsPerSecond reports whether the setting is a rate whose period is always one second.
func (s Setting) IsPerSecond() bool {
	return s.Type == Count && (strings.HasSuffix(s.Name(), "_per_second") || strings.HasSuffix(s.GetUnit(), " a second"))
}
