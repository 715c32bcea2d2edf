package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/node/config"
)

// healthTimeout is shorter than the timeout of the image's HEALTHCHECK, so that Docker records the
// reason of a failure.
const healthTimeout = 4 * time.Second

// healthReport is the body of /readyz and /healthz.
type healthReport struct {
	Status  string `json:"status"`
	Reason  string `json:"reason,omitempty"`
	Warning string `json:"warning,omitempty"`
}

// runHealth checks one node, for containers that have neither a shell nor curl. A node that does not
// answer leads to exitFailure too, because Docker defines only the exit codes 0 and 1.
func runHealth(ctx context.Context, cmd *command.Invocation) error {
	cmd.StringVar(&cmd.Addr, "addr", "", "HTTP `ADDR` of the node (default: that of the node in WAYSTATION_DATA_DIR or ./waystation-data, else WAYSTATION_HTTP, else "+config.Default().HTTP+")")
	live := cmd.Bool("live", false, "ask /healthz instead of /readyz: fail only if the node needs a restart")
	if err := cmd.ParseOnlyFlags("[flags]", ": name the node with --addr"); err != nil {
		return err
	}
	at, err := healthAddress(cmd.Streams, cmd.Addr)
	if err != nil {
		return err
	}
	check := url.URL{Scheme: "http", Host: at, Path: "/readyz"} // a node with TLS answers its health checks without TLS too
	if *live {
		check.Path = "/healthz"
	}
	report, err := fetchHealth(ctx, check.String())
	if err != nil {
		report = healthReport{Status: "unreachable", Reason: fmt.Sprintf("%v: is a node running, with its HTTP port at %s?", err, at)}
	}
	err = cmd.Printf(report, "%s\n", command.Printable(strings.TrimSuffix(report.Status+": "+cmp.Or(report.Reason, report.Warning), ": ")))
	if err == nil && !report.ok() {
		return command.ErrReported
	}
	return err
}

// healthAddress returns the HTTP address to check. It ignores WAYSTATION_ADDR, which may name other
// nodes.
func healthAddress(s command.Streams, given string) (string, error) {
	addr := strings.TrimSuffix(strings.TrimPrefix(given, "http://"), "/")
	if given == "" {
		defaults := config.Default()
		addr = cmp.Or(s.Variable("WAYSTATION_HTTP"), defaults.HTTP) // a starting node has no endpoints file yet
		if e, err := local.ReadEndpoints(cmp.Or(s.Variable("WAYSTATION_DATA_DIR"), defaults.DataDir)); err == nil {
			addr = e.Addresses.HTTP
		}
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", command.Usagef("health: the address %q: want one HOST:PORT, such as 127.0.0.1:7401, also if the node has TLS", addr)
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port), nil
}

// fetchHealth requests a health check. It uses no proxy, and follows no redirect.
func fetchHealth(ctx context.Context, check string) (report healthReport, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, healthTimeout, fmt.Errorf("no answer within %v", healthTimeout))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, check, http.NoBody)
	if err != nil {
		return report, err
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return report, err
	}
	defer resp.Body.Close()
	err = json.NewDecoder(io.LimitReader(resp.Body, 64<<10)).Decode(&report)
	if err != nil || report.Status == "" || report.ok() != (resp.StatusCode == http.StatusOK) {
		return report, errors.New("the answer (" + resp.Status + ") is not a node's health")
	}
	return report, nil
}

func (r healthReport) ok() bool { return r.Status == "ok" }
