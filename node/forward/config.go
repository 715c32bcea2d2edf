package forward

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/waystation/waystation/node/webhook"
)

// Config says where packets go, and how.
type Config struct {
	// Group is the consumer group, as the service is told it.
	Group string
	// URL takes the packets; Fallback, if set, those that URL gave no answer for,
	// or one of 5xx.
	URL, Fallback string
	// Keys sign each request, each with a signature of its own; none: unsigned.
	Keys []Key
	// Header is sent with each request. Its Content-Type is that of packets which have none of their own.
	Header http.Header
	// MaxHeaders bounds, in bytes, a request's headers. What is too much of a packet's metadata is left out.
	MaxHeaders int
	// Retry are the statuses after which a packet is tried again, beside those that say so themselves.
	Retry Statuses
	// Timeout bounds one request, with its answer.
	Timeout time.Duration
	// MaxResult bounds, in bytes, what is kept of an answer of 2xx; the rest of it
	// is left unread.
	MaxResult int
	// Pool bounds the connections to URL, and those to Fallback likewise.
	Pool PoolConfig
}

// PoolConfig bounds the connections to one service, each of which carries one
// request at a time.
type PoolConfig struct {
	// KeepMin connections stay open once they are, KeepMax while they are used
	// at least once in 90 s, and Burst more are closed after their request.
	KeepMin, KeepMax, Burst int
	// Wait is how long a request waits for a connection when all are busy.
	Wait time.Duration
}

const (
	minHeaderBytes, maxHeaderBytes = 1 << 10, 1 << 20
	// maxResultBytes is the node's limit of a result.
	maxResultBytes = 1 << 20
	maxConns       = 1 << 16
)

// DefaultConfig returns the settings that packets are forwarded with unless others
// are asked for.
func DefaultConfig() Config {
	return Config{
		Timeout: 30 * time.Second, MaxResult: 64 << 10, MaxHeaders: 15 << 10, Retry: defaultRetry(),
		Pool: PoolConfig{KeepMin: 5, KeepMax: 20, Burst: 10, Wait: 30 * time.Second},
	}
}

// Validate joins all faults and changes nothing.
func (c *Config) Validate() error {
	var errs []error
	fault := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	errs = append(errs, validateURL("url", c.URL))
	if c.Fallback != "" {
		errs = append(errs, validateURL("fallback", c.Fallback))
	}
	errs = append(errs, c.validateHeader())
	fault(c.MaxHeaders < minHeaderBytes || c.MaxHeaders > maxHeaderBytes, "headers: %d bytes are not between %d and %d", c.MaxHeaders, minHeaderBytes, maxHeaderBytes)
	p := c.Pool
	fault(c.Timeout <= 0, "timeout: %v must be positive", c.Timeout)
	fault(c.MaxResult < 0 || c.MaxResult > maxResultBytes, "result: %d bytes are not between 0 and %d", c.MaxResult, maxResultBytes)
	fault(p.KeepMin < 0 || p.KeepMax < p.KeepMin || p.KeepMax > maxConns,
		"connections: %d to %d kept, want 0 to %d, the least first", p.KeepMin, p.KeepMax, maxConns)
	fault(p.Burst < 0 || p.Burst > maxConns || p.KeepMax+p.Burst < 1, "connections: a burst of %d, want at least one in all", p.Burst)
	fault(p.Wait <= 0, "connections: a wait of %v must be positive", p.Wait)
	return errors.Join(errs...)
}

// validateHeader refuses headers that would be about another packet, or break the request.
func (c *Config) validateHeader() error {
	for name, values := range c.Header {
		for _, value := range values {
			if !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
				return fmt.Errorf("header: %q cannot be sent: want a name and a value, such as Content-Type: application/json", name)
			}
		}
		if strings.HasPrefix(name, "Waystation-") || webhook.OfConnection(name) && name != "Host" || len(c.Keys) > 0 && strings.HasPrefix(name, "Webhook-") {
			return fmt.Errorf("header: %s is set for each request: leave it out", name)
		}
	}
	return nil
}

func validateURL(name, s string) error {
	u, err := url.Parse(s)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", name, errors.Unwrap(err)) // not the text itself: it may have a password
	case u.Scheme != "http" && u.Scheme != "https" || u.Host == "":
		return fmt.Errorf("%s: want http://… or https://…", name)
	}
	return nil
}
