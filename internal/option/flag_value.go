package option

import (
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/internal/days"
	"github.com/waystation/waystation/internal/lazy"
)

var spacedComma = lazy.Regexp(`\s*,\s*`)

// NormalizeFlagValue rewrites a flag's value where pflag would misread it. 7d becomes 168h0m0s, because pflag has no unit for days. Leading
// zeros (as from `seq -w`) are dropped, because pflag reads 010 as octal 8. Spaces after a list's commas are dropped, because pflag would
// keep them in the next item. All other values are returned unchanged.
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

// ParseOTLPEndpoint parses the address of an OpenTelemetry collector. Its error does not quote a password.
func ParseOTLPEndpoint(text string) (*url.URL, error) {
	const want = "want a URL such as http://localhost:4318, or https://HOST:PORT"
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return nil, errors.New("is not the URL of a collector: " + want)
	case u.User != nil || u.RawQuery != "":
		return nil, errors.New("has a user or parameters, which are not sent: put credentials into OTEL_EXPORTER_OTLP_HEADERS")
	}
	if port, err := strconv.ParseUint(u.Port(), 10, 16); u.Port() != "" && (err != nil || port == 0) {
		return nil, fmt.Errorf("has the port %s: want 1 to 65535", u.Port())
	}
	return u, nil
}
