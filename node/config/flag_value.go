package config

import (
	"strings"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/internal/days"
)

// NormalizeFlagValue returns the value of a flag in the form that pflag is to parse. pflag knows no days: 7d becomes 168h0m0s. It
// reads 010 as the octal number 8, but whoever pads numbers with zeros, as `seq -w` does, means 10. All other values are
// returned unchanged.
func NormalizeFlagValue(f *pflag.Flag, value string) string {
	if f.Value.Type() == "duration" {
		if d, err := days.Parse(value); err == nil {
			return d.String()
		}
		return value
	}
	if !strings.HasPrefix(strings.TrimPrefix(f.Value.Type(), "u"), "int") {
		return value
	}
	digits := strings.TrimLeft(value, "+-")
	if len(digits) < 2 || strings.Trim(digits, "0123456789") != "" {
		return value
	}
	sign := value[:len(value)-len(digits)]
	return sign + strings.TrimLeft(digits[:len(digits)-1], "0") + digits[len(digits)-1:]
}
