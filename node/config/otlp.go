package config

import (
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
)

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

// checkTraceURL checks the address to which the console links a packet's trace.
func checkTraceURL(text string) error {
	const placeholder = "{trace_id}"
	u, err := url.Parse(strings.ReplaceAll(text, placeholder, "0"))
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || !strings.Contains(text, placeholder):
		return errors.New("want a URL with " + placeholder + ", such as https://jaeger.example/trace/" + placeholder)
	case u.User != nil:
		return errors.New("has a user or password, which every viewer of the console could read: leave them out")
	}
	return nil
}
