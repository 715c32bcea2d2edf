package whole

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"time"
)

// These checks look for leaks: once all work is done, a node's resource gauges must return to zero. Other tests
// would miss a leaking counter, because it does no harm until it reaches a limit.
var (
	// zeroWhenIdle lists the gauges that must be zero when all packets are settled, even with workers connected.
	zeroWhenIdle = []string{
		"waystation_intake_bytes", "waystation_route_unanswered_packets", "waystation_transport_queued_bytes",
		"waystation_actors_parked", "waystation_actors_demand_repositories", "waystation_queue_depth",
		"waystation_dead_letters_held", "waystation_cluster_pending_scrubs",
	}
	// zeroWhenAlone lists the gauges that must be zero once all clients have disconnected.
	zeroWhenAlone = []string{"waystation_actors_workers"}
)

// checkZero checks that each gauge reaches zero on each node within five minutes. A single reading is not
// enough, because periodic work briefly raises some gauges.
func (u *randomUser) checkZero(when string, gauges []string) {
	for _, m := range u.cluster.machines {
		left := slices.Clone(gauges)
		var metrics string
		for end := time.Now().Add(5 * time.Minute); len(left) > 0 && u.noViolations() && time.Now().Before(end); {
			sleep(7*time.Second + 377*time.Microsecond)
			metrics = m.metrics()
			left = slices.DeleteFunc(left, func(gauge string) bool { return isZero(metrics, gauge) })
		}
		for _, gauge := range left {
			if u.noViolations() {
				u.violate("%s, %s on %s is not zero: %q", when, gauge, m.name, series(metrics, gauge))
			}
		}
	}
}

// isZero reports whether the gauge has at least one time series, and all its series have the value zero.
func isZero(metrics, gauge string) bool {
	lines := series(metrics, gauge)
	return len(lines) > 0 && !slices.ContainsFunc(lines, func(line string) bool { return !strings.HasSuffix(line, " 0") })
}

// series returns the lines of the metrics text that belong to the named metric.
func series(metrics, name string) (lines []string) {
	for line := range strings.SplitSeq(metrics, "\n") {
		if strings.HasPrefix(line, name+" ") || strings.HasPrefix(line, name+"{") {
			lines = append(lines, line)
		}
	}
	return lines
}

// metrics returns the node's answer to GET /metrics, or "" if there is none.
func (m *machine) metrics() string {
	req, _ := http.NewRequest(http.MethodGet, m.url("/metrics"), nil) // cannot fail, because the URL is valid
	m.secrets.root.sign(req)
	r, err := m.secrets.httpClient(m.net).Do(req)
	if err != nil {
		return ""
	}
	defer r.Body.Close()
	text, _ := io.ReadAll(r.Body)
	return string(text)
}
