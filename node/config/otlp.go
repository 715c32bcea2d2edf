package config

import (
	"errors"
	"net/url"
	"strings"
)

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
