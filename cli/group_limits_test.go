package cli

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

// line runs a command line that has no quotes.
func line(t *testing.T, stdin, words string) commandResult {
	t.Helper()
	return cli(t, stdin, strings.Fields(words)...)
}

func TestLimitsAsFlags(t *testing.T) {
	startNode(t)
	line(t, "", "group create g --rate-limit 50/m --budget 40000/d --max-in-flight 4 --newest-by meta:branch --debounce 30s --debounce-max 5m --stop-superseded").
		says(t, exitOK, " 50/m\n", " 40000/d\n", "max in flight", " meta:branch\n", " 30s\n", " 5m\n", "stop superseded")
	line(t, "", "group show g --output json").says(t, exitOK, `"rate_limit":50,`, `"rate_period":"1m0s"`, `"budget":40000,`)
	line(t, "", "group set g --budget 7/10s").says(t, exitOK, " 50/m\n", " 7/10s\n")
	line(t, "", "group set g --rate-limit 1_000").says(t, exitOK, "1000 packets/s")
	r := line(t, "", "group set g --budget 0 --max-in-flight 0 --newest-by= --output json")
	if r.says(t, exitOK); strings.Contains(r.out, "period") || strings.Contains(r.out, "debounce") || strings.Contains(r.out, "superseded") {
		t.Errorf("settings are left: %+v", r)
	}
	for _, wrong := range []string{"50/month", "50/", "/m", "-1/m", "50m", "5/0s"} {
		line(t, "", "group set g --rate-limit="+wrong).says(t, exitUsage, "--rate-limit", "such as 50/m")
	}
	line(t, "", "group set g --rate-limit 5/ms").says(t, exitUsage, "--rate-limit")
	line(t, "", "group set g --newest-by branch").says(t, exitUsage, "meta:branch")
	line(t, "", "group set g --debounce 1s").says(t, exitUsage, "requires newest_by")
}

func TestLimitsInAFile(t *testing.T) {
	startNode(t)
	apply := func(settings string) commandResult {
		return line(t, "namespaces: {default: {groups: {g: {"+settings+"}}}}", "apply -f -")
	}
	apply("rate_limit: 50/m, budget: 9, budget_period: 1h, newest_by: repo, debounce: 2s").says(t, exitOK, "rate_limit: 50/m", "budget: 9/h", "1 created")
	apply("rate_limit: 50, rate_period: 60s, budget: 9/h, newest_by: repo, debounce: 2s").says(t, exitOK, "nothing to change")
	apply("rate_limit: 60/m, budget: 9/s, debounce: 0s").says(t, exitOK, "50/m -> 60/m", "9/h -> 9\n", "debounce: 2s -> (not set)")
	apply("rate_limit: 60/m, budget: 9").says(t, exitOK, "nothing to change")
	apply("rate_limit: 60/m, rate_period: 1h").says(t, exitUsage, "keep one of the two")
	apply("rate_period: 1h, rate_limit: 60/m").says(t, exitUsage, "want a bare number")
	apply("budget: 60/month").says(t, exitUsage, "such as 50/m")
}

func TestLimitsOverHTTP(t *testing.T) {
	e := startNode(t)
	for settings, want := range map[string]string{
		`"rate_limit":"50/m"`:                    `"rate_period":"1m0s"`,
		`"rate_limit":"50"`:                      `"rate_limit":50,`,
		`"budget":9,"budget_period":"1d"`:        `"budget_period":"24h0m0s"`,
		`"budget":"9/x"`:                         "such as 50/m",
		`"rate_limit":"50/m","rate_period":"1h"`: "leave one of them out",
		`"rate_period":"1h","rate_limit":"50/m"`: "want a bare number",
	} {
		line(t, "", "group delete g --yes")
		resp, err := http.Post("http://"+e.Addresses.HTTP+"/v1/groups", "application/json", strings.NewReader(`{"name":"g",`+settings+"}"))
		testkit.NoError(t, err)
		body := string(testkit.Must(io.ReadAll(resp.Body)))
		if _ = resp.Body.Close(); !strings.Contains(body, want) {
			t.Errorf("%s: got %s, want %s", settings, body, want)
		}
	}
	http.DefaultClient.CloseIdleConnections()
}
