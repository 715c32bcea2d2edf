package forward

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/provider"
	"github.com/waystation/waystation/integrations/webhook"
	"github.com/waystation/waystation/internal/check"
	"github.com/waystation/waystation/internal/command"
)

// Config configures a Forwarder.
type Config struct {
	// Group is the consumer group's name, which is sent to the service.
	Group string
	// URL receives the packets. Fallback, if set, receives those for which URL returned 5xx or no
	// response.
	URL, Fallback string
	// Keys sign each request, with one signature per key. Without keys, requests are unsigned.
	Keys []Key
	// Header is sent with each request. Its Content-Type applies only to packets that have none.
	Header http.Header
	// FallbackHeader replaces Header in requests to Fallback, unless it is empty and both URLs have the same origin. A missing
	// Content-Type is copied from Header.
	FallbackHeader http.Header
	// FallbackStatus lists additional HTTP statuses that cause the packet to be sent to Fallback.
	FallbackStatus Statuses
	// If StateInBody is true, each request and response is a stateEnvelope, instead of the packet and its result.
	StateInBody bool
	// MaxHeaders limits a request's headers, in bytes. Metadata that does not fit is omitted.
	MaxHeaders int
	// Retry lists the statuses that cause a retry, in addition to 402, 408, 409, 425, 429, 498 and 5xx.
	Retry Statuses
	// Timeout limits one request, including its response.
	Timeout time.Duration
	// MaxResult is the size of the largest 2xx response, in bytes. The response becomes the result, and a longer one makes a dead letter.
	// With 0, no result is stored, and a response may have any size.
	MaxResult int
	// If UsageCost is true, the packet's cost is set to the number of tokens that the model reports.
	UsageCost bool
	// If SkipCached is true, cached tokens are subtracted from the model's token count.
	SkipCached bool
	// Warn reports a warning about a packet to the operator.
	Warn func(d *client.Delivery, text string)
	// If HoldGroup is true, deliveries to the whole group pause when the service returns 429 or is down.
	HoldGroup bool
	// OutageGrace is how long failures use up no attempts while it is unclear whether the packet or the service is at fault.
	OutageGrace time.Duration
	// If StreamOutput is true, the body of a 2xx response is copied to the packet's live output as it arrives.
	StreamOutput bool
	// If Next is set, it is called with a 2xx response, of which at most one byte beyond the largest result is kept.
	// The error that it returns decides the packet's settlement.
	Next func(d *client.Delivery, body []byte) error
	// Pool limits the connections to URL, and separately those to Fallback.
	Pool PoolConfig
}

// PoolConfig limits the connections to one service. A connection carries one request at a time.
type PoolConfig struct {
	// KeepMin connections stay open once opened. Up to KeepMax stay open while they are used at
	// least every 90 s. Burst further connections are closed after one request.
	KeepMin, KeepMax, Burst int
	// Wait is how long a request waits for a connection when all are busy.
	Wait time.Duration
}

const (
	minHeaderBytes, maxHeaderBytes = 1 << 10, 1 << 20
	maxConns                       = 1 << 16
)

// DefaultConfig returns the default settings.
func DefaultConfig() Config {
	return Config{
		Timeout: client.DefaultPacketTimeout, MaxResult: command.MaxResultBytes, MaxHeaders: 15 << 10, Retry: defaultRetry(), OutageGrace: provider.DefaultGrace,
		Warn: func(*client.Delivery, string) {},
		Pool: PoolConfig{KeepMin: 5, KeepMax: 20, Burst: 10, Wait: 30 * time.Second},
	}
}

// Validate returns all faults of c, joined.
func (c *Config) Validate() error {
	var errs check.Faults
	errs = append(errs, validateURL("url", c.URL))
	if c.Fallback != "" {
		errs = append(errs, validateURL("fallback", c.Fallback))
	}
	errs = append(errs, cmp.Or(c.validateHeader(), c.forFallback().validateHeader()))
	errs.AddIf(c.Fallback == "" && len(c.FallbackHeader)+len(c.FallbackStatus) > 0, "fallback: its headers and statuses require its URL")
	errs.AddIf(c.MaxHeaders < minHeaderBytes || c.MaxHeaders > maxHeaderBytes, "headers: %d bytes are not between %d and %d", c.MaxHeaders, minHeaderBytes, maxHeaderBytes)
	errs.AddIf(c.StateInBody && (c.StreamOutput || c.UsageCost), "state in the body: the response is then neither live output nor a model's answer")
	p := c.Pool
	errs.AddIf(c.Timeout <= 0, "timeout: %v must be positive", c.Timeout)
	errs.AddIf(c.OutageGrace < 0, "outage grace: %v must not be negative", c.OutageGrace)
	errs.AddIf(c.MaxResult < 0 || c.MaxResult > command.MaxResultBytes, "result: %d bytes are not between 0 and %d", c.MaxResult, command.MaxResultBytes)
	errs.AddIf(p.KeepMin < 0 || p.KeepMax < p.KeepMin || p.KeepMax > maxConns,
		"connections: %d to %d kept, want 0 to %d, with the minimum first", p.KeepMin, p.KeepMax, maxConns)
	errs.AddIf(p.Burst < 0 || p.Burst > maxConns || p.KeepMax+p.Burst < 1, "connections: a burst of %d, want at least one connection in total", p.Burst)
	errs.AddIf(p.Wait <= 0, "connections: a wait of %v must be positive", p.Wait)
	return errors.Join(errs...)
}

// forFallback returns the settings for requests to the fallback. Header may have the first service's credentials, so it stays with that origin.
func (c *Config) forFallback() *Config {
	other := *c
	other.URL = c.Fallback
	if len(c.FallbackHeader) > 0 || originOf(c.Fallback) != originOf(c.URL) {
		other.Header = http.Header{"Content-Type": c.Header["Content-Type"]}
		maps.Copy(other.Header, c.FallbackHeader)
	}
	return &other
}

// originOf returns a URL's scheme, host and port.
func originOf(address string) string {
	u, err := url.Parse(address)
	if err != nil { // Validate reports it
		return address
	}
	return u.Scheme + "://" + strings.ToLower(u.Host)
}

// validateHeader refuses headers that are invalid, or that are set separately for each request.
func (c *Config) validateHeader() error {
	for name, values := range c.Header {
		for _, value := range values {
			if !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
				return fmt.Errorf("header: %q cannot be sent: want a name and a value, such as Content-Type: application/json", name)
			}
		}
		if strings.HasPrefix(name, "Waystation-") || webhook.IsConnectionHeader(name) && name != "Host" || len(c.Keys) > 0 && strings.HasPrefix(name, "Webhook-") {
			return fmt.Errorf("header: %s is set for each request: leave it out", name)
		}
	}
	return nil
}

func validateURL(name, s string) error {
	u, err := url.Parse(s)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", name, errors.Unwrap(err)) // without the URL, which may contain a password
	case u.Scheme != "http" && u.Scheme != "https" || u.Host == "":
		return fmt.Errorf("%s: want http://… or https://…", name)
	}
	return nil
}
