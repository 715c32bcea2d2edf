package docs

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/internal/days"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

// amount reads a value as pages or flags write it: "1,024 packets", "8 MiB", "7 days", "5m0s". A duration is returned in
// milliseconds, with the unit "ms"; counts and sizes have no unit.
func amount(t *testing.T, text string) (n int64, unit string) {
	t.Helper()
	plain := strings.NewReplacer(
		"no limit", "0", "an eighth of the memory", "0", " bytes of UTF-8", "", " packets", "", " pairs", "",
		" days", "d", " minutes", "m", " min", "m", ",", "", " ", "",
	).Replace(text)
	if n, err := strconv.ParseInt(plain, 10, 64); err == nil {
		return n, ""
	}
	if d, err := days.Parse(plain); err == nil {
		return d.Milliseconds(), "ms"
	}
	size, err := config.ParseBytes(plain)
	if err != nil {
		t.Fatalf("%q is no count, duration or size", text)
	}
	return int64(size), ""
}

func sameAmount(t *testing.T, what, documented, actual string) {
	t.Helper()
	a, _ := amount(t, documented)
	if b, _ := amount(t, actual); a != b {
		t.Errorf("%s: documented is %s, the program has %s", what, documented, actual)
	}
}

// defaults returns the defaults of the node's flags whose heading in --help begins with title.
func defaults(title string) map[string]string {
	values, c := make(map[string]string), config.Default()
	for _, g := range c.FlagGroups() {
		if strings.HasPrefix(g.Title, title) {
			g.Flags.VisitAll(func(f *pflag.Flag) { values["--"+f.Name] = f.DefValue })
		}
	}
	return values
}

func TestDefaultsOfFlags(t *testing.T) {
	actual := defaults("")
	for _, row := range table(t, rangesPage, "| what | default | flag |") {
		for i, flag := range spans(row[2]) {
			sameAmount(t, flag, strings.Split(row[1], ", ")[i], actual[flag])
		}
	}
	for _, row := range table(t, "docs/operate/deployment.md", "| port |") {
		if flag := spans(row[4])[0]; actual[flag] != "127.0.0.1:"+row[0] {
			t.Errorf("%s: documented is port %s, the program has %s", flag, row[0], actual[flag])
		}
	}
	for _, p := range pages(t) { // as in: `--drain-timeout` (10 s)
		for _, claim := range matches("`(--[a-z-]+`\\s\\([\\d,]+ ?(?:m?s|m|min|minutes|h|d|days|[KMG]iB)?)\\)", p.prose) {
			flag, value, _ := strings.Cut(claim, "`")
			// `work` has its own --drain-timeout, and the changelog quotes old values.
			if actual[flag] != "" && p.path != "CHANGELOG.md" && (flag != "--drain-timeout" || p.path == nodePage) {
				sameAmount(t, p.path+": "+flag, value[2:], actual[flag])
			}
		}
	}
}

func TestRangesOfGroupDefaults(t *testing.T) {
	for _, row := range table(t, rangesPage, "| node's flag |") {
		flag := spans(row[0])[0]
		most, unit := amount(t, row[1])
		for _, value := range []int64{most, most + 1} {
			c, err := config.Load([]string{"--backoff-max=2d", fmt.Sprintf("%s=%d%s", flag, value, unit)}, noVariables)
			testkit.NoError(t, err)
			if err := c.Validate(); (err == nil) != (value == most) {
				t.Errorf("%s %d%s: %v", flag, value, unit, err)
			}
		}
	}
}

func TestRangesOfRequests(t *testing.T) {
	n := startNode(t, t.TempDir(), "--max-batch", "100")
	n.want(200, "POST /v1/packets", `{"packets":[`+strings.Repeat(`{"repo_id":"r","text":"x"},`, 150)+`{"repo_id":"r","text":"x"}]}`)
	n.run("group create g")
	n.run("group create other")
	pulled := n.want(200, "POST /v1/groups/g/pull", `{"wait_ms":60000,"lease_ms":600000}`)
	settlement := `{"repo_id":"r","sequence":1,"outcome":"retry","retry_after_ms":$N,"lease_token":` + matches(`"lease_token":"(\d+)"`, pulled)[0] + `}`
	requests := map[string][][2]string{
		"max":            {{"POST /v1/groups/g/pull", `{"max":$N}`}},
		"wait_ms":        {{"POST /v1/groups/other/pull", `{"wait_ms":$N}`}},
		"read: wait_ms":  {{"GET /v1/repos/r/packets?wait_ms=$N"}},
		"lease_ms":       {{"POST /v1/groups/g/pull", `{"lease_ms":$N}`}},
		"retry_after_ms": {{"POST /v1/groups/g/settle", `{"settlements":[` + settlement + `]}`}},
		"time_to_live":   {{"POST /v1/repos/s/packets", `{"text":"x","time_to_live":"$Nms"}`}},
		"deliver_after":  {{"POST /v1/repos/s/packets", `{"text":"x","deliver_after":"$Nms"}`}},
		"limit":          {{"GET /v1/repos/r/packets?limit=$N"}, {"GET /v1/groups/g/dead?limit=$N"}, {"GET /v1/workers?limit=$N"}},
	}
	for _, row := range table(t, rangesPage, "| what | default | at most |") {
		field, limit := spans(row[0])[0], row[2]
		if strings.HasPrefix(row[0], "read ") {
			field = "read: " + field
		}
		switch field {
		case "deliver_after":
			limit = "167h59m59.999s" // less than the retention
		case "limit":
			sameAmount(t, field, row[1], strconv.Itoa(strings.Count(n.want(200, "GET /v1/repos/r/packets", ""), `"accepted_at"`)))
		case "max":
			sameAmount(t, field, row[1], strconv.Itoa(strings.Count(pulled, `"accepted_at"`)))
		}
		if requests[field] == nil {
			t.Errorf("no request tries %s", field)
		}
		most, _ := amount(t, limit)
		for _, r := range requests[field] {
			for over, status := range []int{200, 400} {
				fill := strings.NewReplacer("$N", strconv.FormatInt(most+int64(over), 10)).Replace
				n.want(status, fill(r[0]), fill(r[1]))
			}
		}
	}
}

func TestChangedFlagsAfterARestart(t *testing.T) {
	kinds := table(t, nodePage, "| kind | flags |")
	for i, title := range []string{"Settings of a new cluster", "Defaults of groups"} {
		for flag := range defaults(title) {
			if !slices.Contains(spans(kinds[i][1]), flag) {
				t.Errorf("%s is missing among %s", flag, kinds[i][0])
			}
		}
	}
	dir := t.TempDir()
	n := startNode(t, dir, "--retention-bytes", "1GiB", "--retention", "2d")
	n.run("group create before")
	if n.stop(); strings.Contains(n.log.String(), "has no effect") {
		t.Errorf("the flags are in force: %s", n.log.String())
	}

	n = startNode(t, dir, strings.Fields(`--partitions 2 --dedup-window 2h --retention 3d --retention-bytes 2GiB --dead-retention 4d
		--producer-idle 5d --backlog-packets 6 --backlog-bytes 7MiB
		--max-attempts 8 --backoff-base 9s --backoff-max 2d --lease 11h --max-batch 12 --result-retention 13d`)...)
	until(t, "the last warning", func() bool { return strings.Contains(n.log.String(), "flag=--partitions given=2 in_force=3") })
	n.run("group create after")
	n.run("group set after --order-policy block")
	contains(t, n.want(200, "GET /v1/groups/before", ""), `"lease":"30s"`)
	contains(t, n.want(200, "GET /v1/groups/after", ""),
		`"max_attempts":8`, `"backoff_base":"9s"`, `"backoff_max":"48h0m0s"`, `"lease":"11h0m0s"`, `"max_batch":12`, `"result_ttl":"312h0m0s"`)
	contains(t, n.log.String(), "--retention given=72h0m0s in_force=48h0m0s", "--retention-bytes given=2GiB in_force=1GiB")
	sameNames(t, "flags without effect", spans(kinds[0][1]), matches(`has no effect.* flag=(\S+)`, n.log.String()))
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in %s", part, text)
		}
	}
}

func sameNames(t *testing.T, what string, documented, actual []string) {
	t.Helper()
	slices.Sort(documented)
	slices.Sort(actual)
	if !slices.Equal(documented, actual) {
		t.Errorf("%s: documented are %v, the program has %v", what, documented, actual)
	}
}
