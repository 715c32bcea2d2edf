package cli

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/node/forward"
)

// forwardOptions are the flags of work that hand packets to a service.
type forwardOptions struct {
	config     forward.Config
	secretFile string // a file of keys
	headers    []string
	// exitWhenGone ends the worker once the service answers 410.
	exitWhenGone   bool
	dependentFlags []string
}

func (o *forwardOptions) flags(fs *pflag.FlagSet) {
	o.config = forward.DefaultConfig()
	p := &o.config.Pool
	add := func(name string) string { o.dependentFlags = append(o.dependentFlags, name); return name }
	fs.StringVar(&o.config.URL, "forward", "", "`URL` to POST each packet to, instead of a command: 2xx done; 408, 425, 429, 5xx, no answer and --retry-status again; anything else dead")
	fs.StringVar(&o.config.Fallback, add("fallback"), "", "`URL` for what --forward has no answer for, or one of 5xx; and for all that --breaker keeps from it")
	fs.StringVar(&o.secretFile, add("secret-file"), "", "`file` of keys that sign the requests after Standard Webhooks, one a line: whsec_… or base64")
	fs.StringArrayVar(&o.headers, add("header"), nil, "`'Name: value'` to send with each request, or @file with such lines; may be given again. Content-Type is that of packets without one")
	fs.IntVar(&o.config.MaxHeaders, add("max-headers"), o.config.MaxHeaders, "`bytes` of a request's headers; metadata beyond that are left out, and counted in Waystation-Metadata-Omitted")
	fs.Var(&o.config.Retry, add("retry-status"), "`statuses` with commas, or 3xx and 4xx, after which a packet is tried again, and that count for --breaker")
	fs.BoolVar(&o.exitWhenGone, add("exit-when-gone"), false, "end with exit code 1 once the service answers 410 Gone")
	fs.DurationVar(&o.config.Timeout, add("timeout"), o.config.Timeout, "how long a request may last, with its answer")
	fs.IntVar(&o.config.MaxResult, add("max-result"), o.config.MaxResult, "`bytes` of an answer of 2xx that are kept as the packet's result, at most 1048576")
	fs.IntVar(&p.KeepMin, add("connections-min"), p.KeepMin, "`connections` to a service that stay open, once they are, until the worker ends")
	fs.IntVar(&p.KeepMax, add("connections-max"), p.KeepMax, "`connections` that stay open while used at least every 90s")
	fs.IntVar(&p.Burst, add("connections-burst"), p.Burst, "`connections` beyond those, closed after a request")
	fs.DurationVar(&p.Wait, add("connection-wait"), p.Wait, "how long a request waits when all connections are busy")
}

// defaultForwardBreaker is --breaker's default for a service. A wrong address would else make a dead letter of each packet. It is more
// than a group's usual attempts, so that one packet that fails alone does not stop its worker.
const defaultForwardBreaker = 10

// firstGivenFlag is a flag that was set though it means nothing without --forward.
func (o *forwardOptions) firstGivenFlag(fs *pflag.FlagSet) string {
	for _, name := range o.dependentFlags {
		if fs.Changed(name) {
			return name
		}
	}
	return ""
}

// run posts packets until the first signal. Requests that are under way then have
// --drain-timeout to finish, or until the second signal.
func (o *forwardOptions) run(ctx context.Context, s Streams, addr string, work *workOptions) error {
	o.config.Group = work.group
	if err := o.readKeys(); err != nil {
		return usagef("work: --secret-file: %v", err)
	}
	if err := o.readHeaders(); err != nil {
		return usagef("work: --header: %v", err)
	}
	f, err := forward.New(o.config)
	if err != nil {
		return usagef("work: %v", err)
	}
	defer f.Close()
	drain, kill, stop := drainThenKill(ctx, s.Err, work.drainNotice())
	defer stop()
	c, err := dialClient(drain, s, addr, client.WithObserver(work.observer(s.Err)))
	if err != nil {
		return err
	}
	defer c.Close()
	var opts []client.WorkOption
	if o.config.Fallback != "" {
		opts = append(opts, client.WithFallback(withCancelOn(kill, f.Fallback)), client.WithFallbackFor(forward.Down))
	}
	working, end := context.WithCancelCause(drain)
	defer end(nil)
	err = work.work(working, s.Err, c, o.stopWhenGone(end, withCancelOn(kill, f.Handle)), opts...)
	if cause := context.Cause(working); errors.Is(cause, forward.ErrGone) {
		return fmt.Errorf("work: %w", cause)
	}
	return err
}

// stopWhenGone is a handler that ends the worker once the service wants no packets any more, if that is asked for. The packet
// goes back, as the worker ends and not the packet is at fault.
func (o *forwardOptions) stopWhenGone(end context.CancelCauseFunc, h client.Handler) client.Handler {
	if !o.exitWhenGone {
		return h
	}
	return func(ctx context.Context, d *client.Delivery) error {
		err := h(ctx, d)
		if errors.Is(err, forward.ErrGone) {
			end(err)
			return fmt.Errorf("%v (%w)", err, context.Canceled) //nolint:errorlint // it may be Dead
		}
		return err
	}
}

// withCancelOn is a handler whose context ends with another one, too.
func withCancelOn(end context.Context, h client.Handler) client.Handler {
	return func(ctx context.Context, d *client.Delivery) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(end, cancel)()
		return h(ctx, d)
	}
}

func (o *forwardOptions) readKeys() error {
	if o.secretFile == "" {
		return nil
	}
	file, err := os.Open(o.secretFile)
	if err != nil {
		return err
	}
	defer file.Close()
	o.config.Keys, err = forward.ReadKeys(file)
	return err
}
