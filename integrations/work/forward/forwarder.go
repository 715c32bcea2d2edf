package forward

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/provider"
)

// Forwarder posts packets to a service. It is safe for concurrent use.
type Forwarder struct {
	cfg      Config
	service  *connPool
	fallback *connPool // unused without Config.Fallback

	fallbackJudge *provider.Judge

	warnOfUsage sync.Once
}

// New returns a forwarder, or an error if cfg is invalid. Close closes its connections.
func New(cfg Config) (*Forwarder, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("forward: %w", err)
	}
	f := &Forwarder{cfg: cfg, service: newConnPool(cfg.Pool), fallback: newConnPool(cfg.Pool)}
	f.fallbackJudge = &provider.Judge{Grace: cfg.OutageGrace, Probe: func(ctx context.Context, x *provider.Failure) bool {
		return probe(ctx, f.fallback, cfg.forFallback(), x)
	}}
	return f, nil
}

// Close closes the idle connections. Requests in progress continue. It may be called twice.
func (f *Forwarder) Close() {
	f.service.close()
	f.fallback.close()
}

// Handler returns a handler that posts the packet and waits for the response. The handler's error decides the
// settlement, and nil means done. Attempts are not counted while the service is down. After a failure, the handler may
// send a HEAD request to Config.URL to check whether the service is down.
func (f *Forwarder) Handler() client.Handler {
	judge := &provider.Judge{HoldGroup: f.cfg.HoldGroup, RefundUnreachable: true, Grace: f.cfg.OutageGrace, Probe: func(ctx context.Context, x *provider.Failure) bool {
		return probe(ctx, f.service, &f.cfg, x)
	}}
	return func(ctx context.Context, d *client.Delivery) error {
		began := time.Now()
		body, failure := f.post(ctx, f.service, &f.cfg, d)
		switch err := judge.Settle(ctx, d, began, markFailure(failure)); {
		case err == nil:
		case f.cfg.FallbackStatus.Has(failure.Status), provider.IsRepeated(err): // the breaker does not send repeated failures to the fallback
			return &serviceDownError{err}
		default:
			return err
		}
		return provider.Costly(f.finish(d, body))
	}
}

// Fallback returns a handler that posts the packet to Config.Fallback, which must be set. Pass it to client.WithFallback, and pass
// IsServiceDown to client.WithFallbackFor. The packet loses an attempt if provider.IsCostly is true for the error.
func (f *Forwarder) Fallback(ctx context.Context, d *client.Delivery) error {
	began := time.Now()
	body, failure := f.post(ctx, f.fallback, f.cfg.forFallback(), d)
	switch err := f.fallbackJudge.Settle(ctx, d, began, markFailure(failure)); {
	case err == nil:
		return provider.Costly(f.finish(d, body))
	case client.IsDead(err), provider.IsCostly(err):
		return err
	}
	return failure.Err // omit the excuse, because the handler's error decides whether the attempt counts
}

// post sends the packet once, reads the response, and reports its cost.
func (f *Forwarder) post(ctx context.Context, p *connPool, to *Config, d *client.Delivery) (body *reply, _ *provider.Failure) {
	c, release, err := p.acquire(ctx)
	if err == nil {
		defer release()
		err = d.ConfirmLease(ctx) // the wait for a connection may have been long
	}
	if err != nil {
		return nil, &provider.Failure{Err: err, Cause: provider.Unreachable}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, f.cfg.Timeout, fmt.Errorf("no answer within %v (--timeout)", f.cfg.Timeout))
	defer cancel()
	r, err := to.newRequest(ctx, to.URL, d, time.Now())
	if err != nil {
		return nil, &provider.Failure{Err: err}
	}
	resp, failure := provider.Send(c, r)
	if failure == nil {
		defer resp.Body.Close()
		provider.Decompress(resp)
		defer resp.Body.Close()
		body, failure = f.readBody(resp, d, cancel)
		if p == f.fallback && f.cfg.UsageCost && resp.StatusCode/100 == 2 {
			d.SetCost(max(d.Cost, 1)) // replace the 0 of the first service's error, in case this answer states no usage
		}
		f.reportCost(d, resp, body, failure != nil)
	} else if failure.Cause != provider.Unreachable && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		d.SetCost(max(d.Cost, 1)) // the service may still work on the request, so even a free retry must count against the budgets
	}
	if failure != nil && failure.Status == 0 {
		failure.Err = cmp.Or(context.Cause(ctx), failure.Err)
	}
	return body, failure
}

// probeTimeout limits the HEAD request that checks the service.
const probeTimeout = 5 * time.Second

// probe sends a HEAD request, and reports whether the service is up. The service also counts as up if it only rejects
// the method or the missing signature.
func probe(ctx context.Context, p *connPool, to *Config, failure *provider.Failure) bool {
	if failure.Cause == provider.Rejected { // a rejection already proves that the service answers
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, min(probeTimeout, to.Timeout))
	defer cancel()
	c, release, err := p.acquire(ctx)
	if err != nil {
		return false
	}
	defer release()
	r, err := http.NewRequestWithContext(ctx, http.MethodHead, to.URL, nil)
	if err != nil {
		return false
	}
	to.setBaseHeaders(r, &client.Delivery{})
	resp, err := c.Do(r)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode < 500 || resp.StatusCode == http.StatusNotImplemented
}
