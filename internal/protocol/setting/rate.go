package setting

import (
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/apijson"
)

// IsRate reports whether the setting is a number with a period, such as 50/m.
func (s Setting) IsRate() bool { return apijson.PeriodOf(s.Field) != nil }

// IsPartOfRate reports whether the setting holds the period or the further windows of another setting of m. These are
// the minute and 1000/d in a rate of 50/m,1000/d.
func (s Setting) IsPartOfRate(m proto.Message) bool {
	return slices.ContainsFunc(Declared(m), func(rate Setting) bool {
		return apijson.PeriodOf(rate.Field) == s.Field || apijson.MoreOf(rate.Field) == s.Field
	})
}

// DefaultKey returns the key under which a map setting stores a value that is given without a key, or "".
func (s Setting) DefaultKey() string { return apijson.OptionsOf(s.Field).GetDefaultKey() }

// Period returns the period that m sets for this rate setting. The result is at least one second.
func (s Setting) Period(m proto.Message) time.Duration {
	return max(AsDuration(m.ProtoReflect().Get(apijson.PeriodOf(s.Field))).AsDuration(), time.Second)
}

// Rate formats the value that m has for this rate setting, for example as "50/m" or "50/m,1000/d".
func (s Setting) Rate(m proto.Message) string {
	return strings.TrimSuffix(apijson.Rate(s.In(m).Uint(), s.Period(m))+","+m.ProtoReflect().Get(apijson.MoreOf(s.Field)).String(), ",")
}

// wordUnlimited stands for the highest value of a setting for which that value means no limit.
const wordUnlimited = "unlimited"

func (s Setting) canBeUnlimited() bool { return s.Name() == "max_depth" }

// ParseCount parses the value of a Count setting. A per-second setting also accepts a rate, such as 600/min.
func (s Setting) ParseCount(text string) (uint64, error) {
	if s.canBeUnlimited() && strings.EqualFold(text, wordUnlimited) {
		return math.MaxUint32, nil
	}
	if s.IsPerSecond() {
		return apijson.ParseWholePerSecond(text)
	}
	return apijson.ParseCount(text)
}

// IsPerSecond reports whether the setting is a rate whose period is always one second.
func (s Setting) IsPerSecond() bool {
	return s.Type == Count && (strings.HasSuffix(s.Name(), "_per_second") || strings.HasSuffix(s.GetUnit(), " a second"))
}
