package cli

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/waystation/waystation/internal/testkit"
)

// gitHubSecret and gitHubHello are the test vector of GitHub's "Validating webhook deliveries"; gitHubIssue is the example
// delivery of its "Webhook events and payloads". Both are © GitHub, under CC BY 4.0: https://github.com/github/docs
const (
	gitHubSecret    = "It's a Secret to Everybody"
	gitHubHello     = "Hello, World!"
	gitHubSignature = "sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17"
	gitHubIssue     = `{
  "action": "opened",
  "issue": {
    "url": "https://api.github.com/repos/octocat/Hello-World/issues/1347",
    "number": 1347
  },
  "repository" : {
    "id": 1296269,
    "full_name": "octocat/Hello-World",
    "owner": {
      "login": "octocat",
      "id": 1
    }
  },
  "sender": {
    "login": "octocat",
    "id": 1
  }
}
`
)

func mac(secret, text string) string {
	h := hmac.New(sha256.New, []byte(secret))
	h.Write([]byte(text))
	return hex.EncodeToString(h.Sum(nil))
}

// sendWebhook posts a webhook to the node, as its sender does.
func sendWebhook(t *testing.T, url, body string, headers map[string]string) string {
	t.Helper()
	r, err := http.NewRequest(http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for name, value := range headers {
		r.Header.Set(name, value)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: %d %s %v", url, resp.StatusCode, answer, err)
	}
	return string(answer)
}

// Relayed webhooks pass their senders' signature checks, and a resent webhook is delivered once.
func TestWebhookRoundTrip(t *testing.T) {
	e := startNode(t)
	key := "whsec_" + base64.StdEncoding.EncodeToString([]byte(strings.Repeat("k", 32)))
	standard, err := standardwebhooks.NewWebhook(key)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	signed, err := standard.Sign("msg_1", now, []byte(`{"type":"a.b"}`))
	if err != nil {
		t.Fatal(err)
	}
	event := `{"id": "evt_1NG8Du2eZvKYlo2CUI79vXWy", "object": "event", "type": "setup_intent.created"}`
	to := "http://" + e.Addresses.HTTP + "/v1/repos/"
	sends := []struct {
		path, body string
		headers    map[string]string
	}{
		{"octocat/hello/webhook?hook=1", gitHubHello, map[string]string{"Content-Type": "application/json", "X-GitHub-Delivery": "d1", "X-Hub-Signature-256": gitHubSignature}},
		{"octocat/issues/webhook", gitHubIssue, map[string]string{
			"Content-Type": "application/json", "X-GitHub-Event": "issues", "X-GitHub-Delivery": "72d3162e-cc78-11e3-81ab-4c9367dc0958",
			"User-Agent": "GitHub-Hookshot/044aadd", "X-Hub-Signature-256": "sha256=" + mac(gitHubSecret, gitHubIssue), "Authorization": "Basic eDp5",
		}},
		{"shop/webhook", event, map[string]string{
			"Content-Type": "application/json; charset=utf-8", "Stripe-Signature": fmt.Sprintf("t=%d,v1=%s", now.Unix(), mac("whsec_stripe", fmt.Sprint(now.Unix())+"."+event)),
		}},
		{"standard/webhook", `{"type":"a.b"}`, map[string]string{
			"Content-Type": "application/json", "Webhook-Id": "msg_1", "Webhook-Timestamp": fmt.Sprint(now.Unix()), "Webhook-Signature": signed,
		}},
	}
	for again := range 2 {
		for _, s := range sends {
			if got := sendWebhook(t, to+s.path, s.body, s.headers); !strings.Contains(got, fmt.Sprintf(`"duplicate":%v`, again == 1)) {
				t.Errorf("%s: %s", s.path, got)
			}
		}
	}
	var mu sync.Mutex
	seen := map[string]bool{}
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		read, _ := io.ReadAll(r.Body)
		h, body, repo := r.Header, string(read), r.Header.Get("Waystation-Repo")
		good := false
		switch repo {
		case "octocat/hello":
			good = h.Get("X-Hub-Signature-256") == "sha256="+mac(gitHubSecret, body) && r.URL.RawQuery == "hook=1"
		case "octocat/issues":
			good = h.Get("X-Hub-Signature-256") == "sha256="+mac(gitHubSecret, body) && h.Get("X-GitHub-Event") == "issues" &&
				h.Get("User-Agent") == "GitHub-Hookshot/044aadd" && h.Get("Authorization") == ""
		case "shop":
			stamp, v1, _ := strings.Cut(strings.TrimPrefix(h.Get("Stripe-Signature"), "t="), ",v1=")
			good = v1 == mac("whsec_stripe", stamp+"."+body) && h.Get("Content-Type") == "application/json; charset=utf-8"
		case "standard":
			good = standard.Verify(read, h) == nil
		}
		mu.Lock()
		defer mu.Unlock()
		if !good || seen[repo] {
			t.Errorf("%s, seen before: %v: %v\n%s", repo, seen[repo], h, body)
		}
		seen[repo] = true
	}))
	defer s.Close()
	if r := cli(t, "", "work", "--group", "ci", "--repos", "*", "--forward", s.URL, "--exit-when-empty"); r.code != 0 || len(seen) != len(sends) {
		t.Errorf("%+v, seen %v", r, seen)
	}
	// With its own keys the relay signs each request anew, so a delayed webhook is not refused for
	// its age.
	seen = map[string]bool{}
	signedAnew := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if err := standard.Verify(body, r.Header); err != nil || r.Header.Get("Webhook-Id") == "msg_1" {
			t.Errorf("%v: %v", err, r.Header)
		}
	}))
	defer signedAnew.Close()
	if r := cli(t, "", "work", "--group", "anew", "--repos", "*", "--forward", signedAnew.URL, "--exit-when-empty", "--secret-file", file(t, "key", key)); r.code != 0 {
		t.Errorf("%+v", r)
	}
}

func TestWebhookSecretInQuotesWorksOrIsRefused(t *testing.T) {
	t.Parallel()
	root := startTeamNode(t, newCertFolder(t), "")
	root.run("", "key", "create", "hook", "--webhook", "gitlab", "--repos", "a").says(t, exitOK, "signing token")
	root.run("", "key", "rotate", "hook", "--secret-file", file(t, "secret", `"`+gitHubSecret+`"`)).says(t, exitUsage, "has quotes")
	root.run("", "key", "create", "svix", "--webhook", "standard", "--repos", "b", // the node refuses a secret that is not base64
		"--secret-file", file(t, "secret", "\ufeffSECRET=\"whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\"\r\n")).says(t, exitOK, "svix")
}

// A service's rate limit costs no attempts, however often it applies.
func TestWorkRateLimited(t *testing.T) {
	e := startNode(t)
	mustRun(t, "x", "send", "--repo", "a")
	calls := 0
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Waystation-Attempt") != "1" {
			t.Errorf("attempt %s", r.Header.Get("Waystation-Attempt"))
		}
		if calls++; calls <= 7 {
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}))
	defer s.Close()
	r := cli(t, "", "work", "--group", "ci", "--repos", "*", "--forward", s.URL, "--exit-when-empty")
	var packet struct{ Groups []struct{ State string } }
	get(t, e.Addresses.HTTP, "/v1/repos/a/packets/1", &packet)
	if r.code != 0 || calls != 8 || packet.Groups[0].State != "done" {
		t.Errorf("%d calls, %+v, %+v", calls, packet, r)
	}
}

// With --exit-when-gone, a 410 stops the worker and costs no packet.
func TestWorkEndsWhenGone(t *testing.T) {
	e := startNode(t)
	mustRun(t, "x", "send", "--repo", "a")
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusGone) }))
	defer s.Close()
	if r := cli(t, "", "work", "--group", "ci", "--repos", "*", "--forward", s.URL, "--exit-when-gone", "--retry-status", ""); r.code != 1 || !strings.Contains(r.err, "410 Gone") {
		t.Errorf("%+v", r)
	}
	var packet struct {
		Groups []struct {
			State    string
			Attempts int
		}
	}
	testkit.Until(t, time.Minute, 20*time.Millisecond, "the packet to go back uncharged", func() bool {
		get(t, e.Addresses.HTTP, "/v1/repos/a/packets/1", &packet)
		return len(packet.Groups) == 1 && packet.Groups[0].State == "waiting" && packet.Groups[0].Attempts == 0
	})
}

// A wrong address costs some attempts but no packets. The operator chooses which statuses are
// retried.
func TestWorkWrongAddress(t *testing.T) {
	e := startNode(t)
	const packets = 40
	for i := range packets {
		sendWebhook(t, fmt.Sprintf("http://%s/v1/repos/r%d/webhook", e.Addresses.HTTP, i), "x", nil)
	}
	var mu sync.Mutex
	calls, right := 0, false
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if calls++; calls > 12 { // the service is repaired
			right = true
		}
		if !right {
			http.NotFound(w, r)
		}
		if r.Header.Get("Authorization") != "Bearer hidden" || r.Header.Get("Content-Type") != "application/json" {
			t.Errorf("%v", r.Header)
		}
	}))
	defer s.Close()
	r := cli(t, "", "work", "--group", "ci", "--repos", "*", "--forward", s.URL, "--breaker-rest", "100ms", "--max", fmt.Sprint(packets+12),
		"--header", "content-type: application/json", "--header", "@"+file(t, "h", "Authorization: Bearer hidden\n\n"))
	if r.code != 0 || !strings.Contains(r.err, "takes no packets for 100ms") || !strings.Contains(r.err, "404") {
		t.Errorf("%+v", r)
	}
	if r := cli(t, "", "dead", "list", "--group", "ci"); strings.Contains(r.out, "404") {
		t.Errorf("dead letters: %+v", r)
	}
}
