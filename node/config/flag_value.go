package config

import (
	"strings"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/internal/days"
	"github.com/waystation/waystation/internal/lazy"
)

var spacedComma = lazy.Regexp(`\s*,\s*`)

// NormalizeFlagValue converts a flag's value to the form that pflag parses. pflag has no unit for days, so 7d becomes
// 168h0m0s. pflag reads 010 as octal 8, but a number that is padded with zeros (for example by `seq -w`) is meant to be
// decimal. pflag keeps the space after a comma as part of a list's next item. All other values are returned unchanged.
func NormalizeFlagValue(f *pflag.Flag, value string) string {
	if f.Value.Type() == "duration" {
		if d, err := days.Parse(value); err == nil {
			return d.String()
		}
		return value
	}
	isList := f.Value.Type() == "stringSlice" || f.Value.Type() == "stringToString" && strings.Count(value, "=") > 1 // pflag uses the same test
	if isList && !strings.Contains(value, `"`) {                                                                     // a comma inside quotes is part of an item
		return spacedComma().ReplaceAllString(strings.TrimSpace(value), ",")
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
