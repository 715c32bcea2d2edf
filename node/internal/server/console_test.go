package server_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/apispec"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/server"
)

// browser makes the console's requests. Like a real browser, it sends its cookies to every port of a host.
type browser struct {
	t   *testing.T
	jar *cookiejar.Jar
}

// signedIn returns a browser that has signed in to h's node with h's key.
func signedIn(t *testing.T, h keyHolder) browser {
	b := browser{t, testkit.Must(cookiejar.New(nil))}
	b.want(h.n, "POST /v1/session", "", 200, "", h.headers()...)
	return b
}

// open sends a request, and retries it while the node answers with a retryable error.
func (b browser) open(n *node, route, body string, headers ...string) (resp *http.Response) {
	b.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	await(b.t, "an answer to "+route, func() bool {
		r := testkit.Must(http.NewRequestWithContext(b.t.Context(), method, "http://"+n.Addresses.HTTP+path, strings.NewReader(body)))
		for pair := range slices.Chunk(append(headers, "Waystation-Console", "1"), 2) {
			r.Header.Set(pair[0], pair[1])
		}
		resp = testkit.Must((&http.Client{Transport: &n.web, Jar: b.jar, Timeout: 2 * time.Minute}).Do(r)) //nolint:bodyclose // the caller closes it
		if resp.Header.Get("Retry-After") != "" {
			b.t.Logf("%s: %s", route, readAll(resp.Body))
			resp.Body.Close()
		}
		return resp.Header.Get("Retry-After") == ""
	})
	return resp
}

func (b browser) want(n *node, route, body string, status int, part string, headers ...string) []byte {
	b.t.Helper()
	resp := b.open(n, route, body, headers...)
	defer resp.Body.Close()
	answer := testkit.Must(io.ReadAll(resp.Body))
	if resp.StatusCode != status || !strings.Contains(string(answer), part) {
		b.t.Errorf("%s: %d %.600s\nwant %d with %q", route, resp.StatusCode, answer, status, part)
	}
	return answer
}

// The steps share one cluster, because it takes seconds to form.
func TestConsoleInACluster(t *testing.T) {
	t.Parallel()
	key := apikey.New()
	keyed := func(c *config.Config) { c.Security.RequireKeys, c.Security.AdminKeyFile = true, keyFile(t, key) }
	root := keyHolder{t: t, n: start(t, dataDir(t), keyed), key: key}
	second := start(t, dataDir(t), keyed, joining(root.n, "second"))
	third := startWith(t, dataDir(t), server.Hooks{ClockOffset: -time.Hour, DiskFree: func() int64 { return 5 << 30 }}, keyed, joining(root.n, "third"),
		func(c *config.Config) { c.Limits.DiskReserve, c.Zone = config.MiB, "b" })
	sessionsEndWithTheirKeys(t, root, second)
	nodesAreShownAndDrained(t, signedIn(t, root), second, third)
}

func sessionsEndWithTheirKeys(t *testing.T, root keyHolder, other *node) {
	acme := root.team("acme")
	ada := signedIn(t, acme.create("ada", grantAdmin))
	ada.want(other, "GET /v1/session", "", 200, `"cluster":"waystation","node":"second"`)
	ada.want(other, "POST /v1/groups/ci/pause", "", 200, "")
	testkit.Equal(t, "the key in the audit", acme.awaitRecord("", "group set", "paused").Key, "ada")
	if !slices.ContainsFunc(acme.records(""), func(r auditRecord) bool { return r.Action == "sign in" && r.Key == "ada" }) {
		t.Error("the audit lacks the sign-in")
	}

	var rotated waystationv1.RotateKeyResponse
	acme.must("RotateKey", `{"name":"ada","overlap":"3600s"}`, &rotated)
	ada.want(other, "GET /v1/groups", "", 200, "")
	acme.must("RotateKey", `{"name":"ada","overlap":"0s"}`, &rotated)
	await(t, "the end of the rotated key's session", func() bool {
		resp := ada.open(other, "GET /v1/groups", "")
		defer resp.Body.Close()
		return strings.Contains(readAll(resp.Body), "was replaced or deleted: sign in again")
	})

	ada = signedIn(t, acme.with(rotated.GetSecret()))
	ada.want(other, "POST /v1/repos/r/packets", "x", 200, "")
	output := ada.open(other, "GET /v1/repos/r/results/1/output?group=ci", "")
	defer output.Body.Close()
	acme.must("RevokeKey", `{"name":"ada"}`, nil)
	testkit.Equal(t, "live output ends", []any{output.StatusCode, strings.Contains(readAll(output.Body), "was revoked")}, []any{200, true})
	ada.want(other, "GET /v1/groups", "", 401, "the key ada was revoked")
}

func readAll(body io.Reader) string {
	answer, _ := io.ReadAll(body) // ignore the error, because the caller checks the received bytes
	return string(answer)
}

type shownNode struct {
	Name, State, Zone string
	Disk              *struct {
		Free    int64 `json:"free_bytes,string"`
		Reserve int64 `json:"reserve_bytes,string"`
	}
	ClockOffsetMs  *float64 `json:"clock_offset_ms"`
	DrainRequested bool     `json:"drain_requested"`
}

func nodesAreShownAndDrained(t *testing.T, admin browser, asked, third *node) {
	awaitNodes := func(what string, ok func(second, third shownNode) bool) {
		t.Helper()
		await(t, what, func() bool {
			var cluster struct{ Nodes []shownNode } // sorted by name: "second", "test", "third"
			testkit.NoError(t, json.Unmarshal(admin.want(asked, "GET /v1/cluster", "", 200, ""), &cluster))
			return len(cluster.Nodes) == 3 && ok(cluster.Nodes[0], cluster.Nodes[2])
		})
	}
	isOff := func(n shownNode, by time.Duration) bool {
		return n.ClockOffsetMs != nil && (time.Duration(*n.ClockOffsetMs)*time.Millisecond).Round(time.Minute) == by
	}
	awaitNodes("the disk and the clocks", func(second, third shownNode) bool {
		return isOff(second, 0) && isOff(third, -time.Hour) && third.Zone == "b" && fmt.Sprint(third.Disk) == fmt.Sprintf("&{%d %d}", int64(5<<30), 1<<20)
	})
	await(t, "three copies, and no move", func() bool {
		cluster := string(admin.want(asked, "GET /v1/cluster", "", 200, ""))
		return strings.Count(cluster, `"durable_copies":3`) == 4 && !strings.Contains(cluster, `"moving"`)
	})
	third.stop()
	awaitNodes("no figures of a node that is down", func(_, third shownNode) bool {
		return third.State == "down" && third.Disk == nil && third.ClockOffsetMs == nil
	})
	admin.want(asked, "POST /v1/nodes/thrid/drain", "", 404, "no node of the cluster has this name")
	admin.want(asked, "POST /v1/nodes/third/drain", "", 200, "")
	awaitNodes("the drain", func(second, third shownNode) bool { return third.DrainRequested && !second.DrainRequested })
	await(t, "one voter, as two nodes have", func() bool {
		return strings.Count(string(admin.want(asked, "GET /v1/cluster", "", 200, "")), `"durable_copies":1`) == 4
	})
	admin.want(asked, "POST /v1/nodes/third/drain", `{"undo":true}`, 200, "")
	awaitNodes("the undo", func(_, third shownNode) bool { return !third.DrainRequested })
	// Drain the stopped node again before removing it. The first drain was undone, so the partitions are waiting to make the node a voter.
	admin.want(asked, "POST /v1/nodes/third/drain", "", 200, "")
	admin.want(asked, "DELETE /v1/nodes/third", "", 200, "")
	await(t, "the removal", func() bool {
		return !strings.Contains(string(admin.want(asked, "GET /v1/cluster", "", 200, "")), `"name":"third"`)
	})
}

func TestSessionOutlastsARestartAndAnotherClustersSignIn(t *testing.T) {
	t.Parallel()
	one, other := startKeyed(t), startKeyed(t, func(c *config.Config) { c.ClusterName = "other" })
	b := signedIn(t, one.create("ada", grantRead))
	b.want(other.n, "GET /v1/session", "", 401, "requires a key")
	b.want(other.n, "POST /v1/session", "", 200, "", other.headers()...)
	b.want(other.n, "GET /v1/session", "", 200, `"key":"admin-key-file","namespace":""`)
	b.want(other.n, "DELETE /v1/session", "", 204, "")
	b.want(other.n, "GET /v1/session", "", 401, "requires a key")
	one.n.stop()
	b.want(start(t, one.n.dir), "GET /v1/session", "", 200, `"key":"ada"`)
}

// For each permission, the console's session must list exactly the allowed routes. The table everyCall says which these are.
func TestSessionListsTheOperationsThatAreAllowed(t *testing.T) {
	t.Parallel()
	key := apikey.New()
	root := keyHolder{t: t, n: start(t, dataDir(t), func(c *config.Config) { c.Security.AdminKeyFile = keyFile(t, key) }), key: key}
	operations := func(h keyHolder) []string {
		var session struct{ Operations []string }
		h.mustHTTP("GET /v1/session", "", &session)
		return session.Operations
	}
	for role, fields := range map[string]string{
		"publish": grantPublish, "work": grantWork, "read": grantRead, "monitor": grantMonitor, "admin": grantAdmin,
		"publish+read": `"grant":{"allow":["publish","read"]}`, "cluster monitor": grantMonitor + `,"cluster":true`, "cluster admin": grantAdmin + `,"cluster":true`,
	} {
		listed := operations(root.create(strings.NewReplacer("+", "-", " ", "-").Replace(role), fields))
		for _, route := range apispec.Routes() {
			form := regexp.MustCompile("^" + route.Method + " " + regexp.MustCompile(`\{\w+\}`).ReplaceAllString(route.Path, "[^/?]+") + `(\?|$)`)
			allowed := slices.ContainsFunc(everyCall(), func(p permitted) bool { return form.MatchString(p.call) && p.missingFor(role) == nil })
			testkit.Equal(t, role+" may "+route.Name, slices.Contains(listed, route.Name), allowed)
		}
	}
	keyless := operations(root.with(""))
	testkit.Equal(t, "without a key", []bool{slices.Contains(keyless, "DrainNode"), slices.Contains(keyless, "CreateKey")}, []bool{true, false})
}

func TestConsoleOfANodeWithTLS(t *testing.T) {
	t.Parallel()
	ca, key := newAuthority(t), apikey.New()
	n := start(t, dataDir(t), secured(ca.node("n", nil)), func(c *config.Config) {
		c.Security = config.Security{TLSCert: c.PeerCert, TLSKey: c.PeerKey, AdminKeyFile: keyFile(t, key)}
	})
	browser{t, testkit.Must(cookiejar.New(nil))}.want(n, "GET /", "", 401, "open the console with https://")
	testkit.Equal(t, "the page", strings.HasPrefix(httpsGet(n, ca.trusting(ca, "n"), "/"), "200 OK <!doctype html>"), true)
	r := testkit.Must(http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+n.Addresses.HTTP+"/v1/session", nil))
	r.Header.Set("Authorization", "Bearer "+key)
	resp, err := (&http.Transport{TLSClientConfig: ca.trusting(ca, "n"), DisableKeepAlives: true}).RoundTrip(r)
	testkit.NoError(t, err)
	defer resp.Body.Close()
	testkit.Equal(t, "the cookie is Secure", len(resp.Cookies()) == 1 && resp.Cookies()[0].Secure, true)
}

func TestConsoleCanBeTurnedOff(t *testing.T) {
	t.Parallel()
	root := startKeyed(t, func(c *config.Config) { c.Console = false })
	for _, route := range []string{"GET /", "GET /index.html", "GET /v1/session", "POST /v1/session", "DELETE /v1/session"} {
		method, path, _ := strings.Cut(route, " ")
		testkit.Equal(t, route, root.n.http(method, path, "", nil, root.headers()...), 404)
	}
	browser{t, testkit.Must(cookiejar.New(nil))}.want(root.n, "GET /v1/groups", "", 404, "--console=false")
}

// A sender and a worker store HTML. No route may serve it as text/html, because a browser would run its scripts.
func TestContentsAreNeverServedUnderTheirOwnType(t *testing.T) {
	t.Parallel()
	const markup = "<html><script>alert(1)</script>"
	n, b := start(t, dataDir(t)), browser{t, testkit.Must(cookiejar.New(nil))}
	b.want(n, "POST /v1/groups", `{"name":"ci"}`, 200, "")
	b.want(n, "POST /v1/repos/r/packets", markup, 200, "", "Content-Type", "text/html")
	b.want(n, "POST /v1/repos/hook/webhook", markup, 200, "", "Content-Type", "text/html")
	var pulled struct {
		Deliveries []struct {
			Repo  string `json:"repo_id"`
			Token string `json:"lease_token"`
		}
	}
	testkit.NoError(t, json.Unmarshal(b.want(n, "POST /v1/groups/ci/pull", `{"max":1,"wait_ms":60000}`, 200, ""), &pulled))
	repo := pulled.Deliveries[0].Repo
	lease := fmt.Sprintf(`"repo_id":%q,"sequence":"1","lease_token":%q`, repo, pulled.Deliveries[0].Token)
	b.want(n, "POST /v1/groups/ci/output", fmt.Sprintf(`{%s,"text":%q}`, lease, markup), 200, "")
	b.want(n, "POST /v1/groups/ci/settle", fmt.Sprintf(`{"settlements":[{%s,"outcome":"dead","error":%q}]}`, lease, markup), 200, "")
	waiting := map[string]string{"r": "hook", "hook": "r"}[repo]
	for _, path := range []string{
		"/v1/repos/" + waiting + "/packets", "/v1/repos/" + waiting + "/packets/1", "/v1/groups/ci/dead",
		"/v1/repos/" + repo + "/results/1?group=ci", "/v1/repos/" + repo + "/results/1/output?group=ci",
	} {
		resp := b.open(n, "GET "+path, "", "Accept", "text/html")
		resp.Body.Close()
		if h := resp.Header; resp.StatusCode != http.StatusOK || h.Get("X-Content-Type-Options") != "nosniff" ||
			!slices.Contains([]string{"application/json", "text/event-stream; charset=utf-8"}, h.Get("Content-Type")) {
			t.Errorf("%s: %d %v", path, resp.StatusCode, h)
		}
	}
}
