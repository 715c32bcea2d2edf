package work

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/work/forward"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/plaintext"
	"github.com/waystation/waystation/node/config"
)

// forwardOptions are the flags of work --forward, which posts packets to a service.
type forwardOptions struct {
	config                   forward.Config
	secretFile               string
	headers, fallbackHeaders []string
	// exitWhenGone stops the worker once the service responds with 410.
	exitWhenGone   bool
	dependentFlags []string
}

func (o *forwardOptions) flags(fs *pflag.FlagSet) {
	o.config = forward.DefaultConfig()
	p := &o.config.Pool
	add := func(name string) string { o.dependentFlags = append(o.dependentFlags, name); return name }
	fs.StringVar(&o.config.URL, "forward", "", "POST each packet to `URL` instead of running a command: 2xx is done; 402, 408, 425, 429, 498, 5xx, no response and --retry-status are retried; any other status makes a dead letter, unless all packets fail alike")
	fs.StringVar(&o.config.Fallback, add("fallback"), "", "POST a packet to `URL` if --forward gives no response, a 5xx or an answer that fails, if it fails the packet twice, and while the --breaker is open")
	fs.Var(&o.config.FallbackStatus, add("fallback-status"), "comma-separated `LIST` of further statuses, such as 402,429, after which --fallback gets the packet at once")
	fs.StringArrayVar(&o.fallbackHeaders, add("fallback-header"), nil, "like --header, but send `HEADER` to --fallback, which gets no --header except Content-Type if it has these or another origin")
	fs.BoolVar(&o.config.UsageCost, add("usage-cost"), false, "charge the tokens that a model reports to the group's budget")
	fs.BoolVar(&o.config.SkipCached, add("usage-skip-cached"), false, "with --usage-cost, do not charge input tokens that the provider has read from its cache")
	fs.StringVar(&o.secretFile, add("secret-file"), "", "`FILE` of keys that sign the requests as Standard Webhooks, one per line: whsec_… or base64")
	fs.StringArrayVar(&o.headers, add("header"), nil, "send `HEADER` ('Name: value') with each request, or the lines of @FILE; repeatable. A Content-Type applies only to packets without their own")
	fs.IntVar(&o.config.MaxHeaders, add("max-headers"), o.config.MaxHeaders, "limit a request's headers to `N` bytes; metadata that does not fit is left out and counted in Waystation-Metadata-Omitted")
	fs.BoolVar(&o.config.StateInBody, add("state-in-body"), false, "send content and state as JSON, and read state and result from the JSON response; for states that do not fit into a header")
	fs.Var(&o.config.Retry, add("retry-status"), "comma-separated `LIST` of statuses (or 3xx, 4xx) that are retried and count for --breaker")
	fs.DurationVar(&o.config.OutageGrace, add("outage-grace"), o.config.OutageGrace, "charge no attempt for `DURATION` while a failure may be either an outage or a bad packet")
	fs.BoolVar(&o.exitWhenGone, add("exit-when-gone"), false, "exit with code 1 once the service responds with 410 Gone")
	fs.IntVar(&o.config.MaxResult, add("max-result"), o.config.MaxResult, "store a 2xx response of up to `N` bytes as the packet's result; a longer one makes a dead letter; 0: store no result, and accept any size")
	fs.IntVar(&p.KeepMin, add("connections-min"), p.KeepMin, "once opened, keep `N` connections to a service until the worker exits")
	fs.IntVar(&p.KeepMax, add("connections-max"), p.KeepMax, "keep up to `N` connections open, as long as each is used at least every 90s")
	fs.IntVar(&p.Burst, add("connections-burst"), p.Burst, "open up to `N` more connections, each closed after one request")
	fs.DurationVar(&p.Wait, add("connection-wait"), p.Wait, "let a request wait up to `DURATION` when all connections are busy")
}

// defaultForwardBreaker is the default value of --breaker when --forward is given. The breaker reduces the load on a service that
// is down. The value is higher than a group's default number of attempts, so that a single bad packet does not open the breaker.
const defaultForwardBreaker = 10

// defaultForwardRest is short, because a trial during an outage uses no attempt, and no work is done until the next one.
const defaultForwardRest = 5 * time.Second

// firstGivenFlag returns the name of a given flag that requires --forward, or "".
func (o *forwardOptions) firstGivenFlag(fs *pflag.FlagSet) string {
	for _, name := range o.dependentFlags {
		if fs.Changed(name) {
			return name
		}
	}
	return ""
}

// run runs a worker that posts each packet to an HTTP service.
func (o *forwardOptions) run(ctx context.Context, cmd *command.Invocation, work *options) (err error) {
	o.config.Group, o.config.Timeout, o.config.HoldGroup, o.config.StreamOutput = work.group, work.timeout, work.holdGroup, work.streamOutput
	o.config.Warn = func(d *client.Delivery, text string) {
		fmt.Fprintf(cmd.Err, "waystation: %s: %s\n", command.PacketLabel(d.RepoID, d.PacketID, d.Sequence), text)
	}
	if work.thenKind != "" {
		o.config.Next = func(d *client.Delivery, body []byte) error { return publishNext(d, work.thenKind, body) }
	}
	if err := o.readKeys(); err != nil {
		return command.Usagef("work: --secret-file: %v", err)
	}
	if o.config.FallbackHeader, err = readHeaders(o.fallbackHeaders); err != nil {
		return command.Usagef("work: --fallback-header: %v", err)
	}
	if o.config.Header, err = readHeaders(o.headers); err != nil {
		return command.Usagef("work: --header: %v", err)
	}
	f, err := forward.New(o.config)
	if err != nil {
		return command.Usagef("work: %v", err)
	}
	defer f.Close()
	if most := o.config.Pool.KeepMax + o.config.Pool.Burst; work.concurrency > most {
		fmt.Fprintf(cmd.Err, "waystation: work: only %d requests can run at a time: for more, give --connections-max %d\n", most, work.concurrency)
	}
	return work.run(ctx, cmd, func(w workerControl) (_ client.Handler, opts []client.WorkOption) {
		if o.config.Fallback != "" {
			opts = append(opts, client.WithFallback(w.next.wrap(w.stopping, withCancelOn(w.kill, f.Fallback))), client.WithFallbackFor(forward.IsServiceDown))
		}
		return o.stopWhenGone(w.stopWorker, withCancelOn(w.kill, f.Handler())), opts
	})
}

// stopWhenGone wraps h so that a 410 stops the worker, if --exit-when-gone is set. The packet goes
// back to the relay, because it did not cause the failure.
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

// withCancelOn wraps h so that its context is also canceled when end ends.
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

// readHeaders parses the values of --header. A value of @FILE names a file with one header per
// line, which keeps secrets out of the process list.
func readHeaders(values []string) (http.Header, error) {
	header := http.Header{}
	for _, given := range values {
		lines := []string{given}
		if path, ok := strings.CutPrefix(given, "@"); ok {
			text, err := config.ReadFile(path)
			if err != nil {
				return nil, err
			}
			lines = nil
			for _, line := range plaintext.Lines(text) {
				lines = append(lines, line)
			}
		}
		for _, line := range lines {
			name, value, ok := strings.Cut(line, ":")
			if name = strings.TrimSpace(name); !ok || name == "" {
				return nil, errors.New("want a name and a value, such as 'Content-Type: application/json'") // do not quote the line: it may be a secret
			}
			header.Add(name, strings.TrimSpace(value))
		}
	}
	return header, nil
}
