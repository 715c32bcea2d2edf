//go:build unix

package tokens

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

const session = "/v1/session"

// viewer's tokens were issued long ago. So each command and each check of a console session renews one that lasts 40 s.
var viewer = claims{"iat": 1, "groups": "viewers"}

func (x *team) putIssuer(flags string) {
	x.t.Helper()
	x.root("issuer put %s --url %s --client-id waystation %s", x.name, x.issuer.URL, flags)
}

// fail makes the issuer answer the next so many POST requests with a status. It returns the number of all its POST requests.
func (x *team) fail(times int32, status int, retryAfter string) *atomic.Int32 {
	var requests atomic.Int32
	x.issuer.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodPost || requests.Add(1) > times {
			return false
		}
		w.Header().Set("Retry-After", retryAfter)
		w.WriteHeader(status)
		return true
	})
	return &requests
}

func (b *browser) awaitExpiry() {
	testkit.Until(b.t, time.Minute, 200*time.Millisecond, "the token's expiry", func() bool { return strings.Contains(b.do("GET", "/v1/groups"), "claim exp") })
}

// signOut returns the node's warning.
func (b *browser) signOut() string {
	req := testkit.Must(http.NewRequestWithContext(b.t.Context(), http.MethodDelete, "https://"+b.admin.HTTP[0]+session, http.NoBody))
	req.Header.Set("Waystation-Console", "1")
	for _, c := range b.cookies() {
		req.AddCookie(c)
	}
	resp, err := b.web.Do(req)
	testkit.NoError(b.t, err)
	defer resp.Body.Close()
	testkit.Equal(b.t, "status", resp.StatusCode, http.StatusNoContent)
	return resp.Header.Get("Waystation-Not-Revoked")
}

func TestSigningOutSaysIfACopyKeepsWorking(t *testing.T) {
	t.Parallel()
	x := newCompany(t, time.Hour)
	b := x.newBrowser()
	signIn := func() { x.fail(0, 0, ""); has(t, b.signIn()+x.login(""), "200", "exit 0") }
	signIn()
	testkit.Equal(t, "after a revocation", b.signOut()+x.run("logout"), "signed out\nexit 0")

	signIn()
	x.fail(100, http.StatusServiceUnavailable, "60")
	has(t, b.signOut(), "503")
	has(t, x.run("logout --output json"), "503", "keeps working", `"revoked":false`, "exit 0")

	x.issuer.BehaveAsDex()
	x.putIssuer("--scopes offline_access")
	signIn()
	has(t, b.signOut(), "cannot revoke")
	has(t, x.run("logout"), "cannot revoke", "keeps working", "signed out on this machine only", "exit 0")
	has(t, x.run("status"), "requires a key")
}

func TestDexNeedsAClientForTerminals(t *testing.T) {
	t.Parallel()
	x := newCompany(t, 2*time.Second)
	x.issuer.BehaveAsDex()
	statusAfterConsole := func() string {
		x.issuer.SetPerson(viewer, 40*time.Second)
		has(t, x.login(""), "exit 0")
		x.issuer.SetPerson(viewer, 2*time.Second)
		token := strings.Fields(x.run("login --print"))[0]
		x.issuer.SetPerson(viewer, time.Hour)
		has(t, x.newBrowser().signIn(), "200")
		x.awaitExpiry(token)
		return x.run("send --repo r")
	}
	has(t, statusAfterConsole(), "your sign-in has ended", "--terminal-client-id", "exit 1")
	x.putIssuer("--terminal-client-id terminal")
	has(t, statusAfterConsole(), "exit 0")
}

func TestGoogleGetsItsSecretsAndParameters(t *testing.T) {
	t.Parallel()
	x := newCompany(t, 40*time.Second)
	var renewals atomic.Int32
	x.issuer.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		id, secret, _ := r.BasicAuth()
		switch {
		case r.URL.Path == "/authorize":
			testkit.Equal(t, "parameters", r.Form.Get("access_type")+" "+r.Form.Get("prompt"), "offline consent")
		case r.URL.Path == "/token" && secret != "secret-of-"+id:
			w.WriteHeader(http.StatusBadRequest)
			_, _ = io.WriteString(w, `{"error":"invalid_request","error_description":"client_secret is missing."}`)
			return true
		case r.Form.Has("refresh_token"):
			renewals.Add(1)
		}
		return false
	})
	web, desktop := x.write("web", "secret-of-waystation\n"), x.write("desktop", "secret-of-desktop\n")
	flags := "--client-secret-file " + web + " --terminal-client-id desktop --auth-params access_type=offline,prompt=consent"
	x.putIssuer(flags)
	has(t, x.login(""), "client_secret is missing", "exit 1")
	x.putIssuer(flags + " --terminal-client-secret-file " + desktop)
	b := x.newBrowser()
	has(t, b.signIn()[:3]+b.do("GET", session)[:3]+x.login(""), "200200", "exit 0")
	has(t, x.run("login --print"), "exit 0")
	testkit.Equal(t, "renewals", renewals.Load(), 2)
	options, _ := x.call(0, "GET", "/v1/sign-ins", "")
	lacks(t, options, "secret-of-waystation")
	lacks(t, x.root("audit"), "secret-of-")

	file := func(params string) string {
		return x.write("issuer.yaml", fmt.Sprintf("cluster:\n  issuers:\n    %s: {url: %q, client_id: waystation, client_secret_file: web, terminal_client_id: desktop, "+
			"terminal_client_secret_file: desktop, auth_params: [%s]}\n", x.name, x.issuer.URL, params))
	}
	lacks(t, x.root("apply -f %s", file("access_type=offline, prompt=consent")), "auth_params", "terminal_client_secret")
	x.write("desktop", "secret-of-another")
	changes := x.root("apply -f %s", file("access_type=offline"))
	has(t, changes, "auth_params", "terminal_client_secret")
	lacks(t, changes, "secret-of-")

	for wrong, want := range map[string]string{
		"--terminal-client-secret-file " + desktop:                                                           "anybody may read",
		"--terminal-client-id waystation --terminal-client-secret-file " + desktop:                           "anybody may read",
		"--terminal-client-id desktop --client-secret-file " + web + " --terminal-client-secret-file " + web: "anybody may read",
		"--auth-params offline":                     "KEY=VALUE",
		"--auth-params redirect_uri=https://a.test": "redirect_uri",
	} {
		_, err := x.try("issuer put %s --url %s --client-id waystation %s", x.name, x.issuer.URL, wrong)
		has(t, err, want)
	}
}

func TestRenewalNamesItsScopesIfTheIDTokenIsMissing(t *testing.T) {
	t.Parallel()
	x := newCompany(t, 40*time.Second)
	b := x.newBrowser()
	has(t, b.signIn()+x.login(""), "200", "exit 0")
	renewed := x.token(claims{"groups": "viewers", "sub": "renewed"})
	x.issuer.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		answer := map[string]string{"access_token": "unused", "refresh_token": "second"}
		if r.Form.Get("refresh_token") == "second" && strings.Contains(r.Form.Get("scope"), "openid") {
			answer["id_token"] = renewed
		}
		return r.URL.Path == "/token" && json.NewEncoder(w).Encode(answer) == nil
	})
	has(t, b.do("GET", session), "200", "renewed")
	has(t, x.run("login --print"), renewed)
}

func TestRenewalsWaitAsLongAsTheIssuerAsks(t *testing.T) {
	t.Parallel()
	x := newCompany(t, 40*time.Second)
	b := x.newBrowser()
	has(t, b.signIn()+x.login(""), "200", "exit 0")
	requests := x.fail(100, http.StatusTooManyRequests, "600")
	for range 3 {
		has(t, x.run("send --repo r"), "exit 0")
		has(t, b.do("GET", session), "200")
	}
	testkit.Equal(t, "requests of the terminal and the console", requests.Load(), 2)

	x.fail(0, 0, "")
	has(t, x.login(""), "exit 0")
	requests = x.fail(0, 0, "")
	has(t, x.run("login --print"), "exit 0")
	testkit.Equal(t, "requests after a new login", requests.Load(), 1)
}

func TestEveryCallSurvivesAPassingFailure(t *testing.T) {
	t.Parallel()
	x := newCompany(t, 40*time.Second)
	b := x.newBrowser()
	twice := func() *atomic.Int32 { return x.fail(2, http.StatusServiceUnavailable, "") }
	twice()
	has(t, b.signIn(), "200")
	twice()
	has(t, x.login(""), "exit 0")

	x.issuer.SetPerson(viewer, 2*time.Second)
	b.do("GET", session)
	x.awaitExpiry(strings.Fields(x.run("login --print"))[0])
	b.awaitExpiry()
	x.issuer.SetPerson(viewer, time.Hour)
	twice()
	has(t, b.do("GET", session), "200")
	twice()
	has(t, x.run("send --repo r"), "exit 0")

	requests := twice()
	testkit.Equal(t, "the console", fmt.Sprint(b.signOut(), requests.Load()), "3")
	twice()
	testkit.Equal(t, "logout", x.run("logout"), "signed out\nexit 0")
}

func TestExpiredConsoleSessionReturnsWithItsIssuer(t *testing.T) {
	t.Parallel()
	x := newCompany(t, 40*time.Second)
	b := x.newBrowser()
	has(t, b.signIn(), "200")
	x.issuer.SetPerson(viewer, 2*time.Second)
	b.do("GET", session)
	b.awaitExpiry()
	x.issuer.SetPerson(viewer, time.Hour)
	requests := x.fail(1, http.StatusServiceUnavailable, "8")
	interrupted := b.do("GET", session)
	has(t, interrupted, "401", "503")
	lacks(t, interrupted, `"retry_after_ms":"0"`)
	testkit.Until(t, time.Minute, 200*time.Millisecond, "the session", func() bool { return strings.HasPrefix(b.do("GET", session), "200") })
	testkit.Equal(t, "requests", requests.Load(), 2)
}

func TestTabsThatRenewAtOnceStaySignedIn(t *testing.T) {
	t.Parallel()
	x := newCompany(t, 40*time.Second)
	b := x.newBrowser()
	has(t, b.signIn(), "200")
	x.issuer.SetPerson(viewer, 2*time.Second)
	b.do("GET", session)
	b.awaitExpiry()
	x.issuer.SetPerson(viewer, time.Hour)

	requests := x.fail(0, 0, "")
	var tabs sync.WaitGroup
	for range 4 {
		tab := b.copied() // the first request of each copy goes to the same node
		tabs.Go(func() { has(t, tab.do("GET", session)[:3]+tab.do("GET", "/v1/groups")[:3], "200200") })
	}
	tabs.Wait()
	testkit.Equal(t, "renewals", requests.Load(), 1)

	// Another node cannot know of that renewal. Its answer must not delete the cookies that the browser has by now.
	late := b.copied()
	late.requests++
	has(t, late.do("GET", session), "401", "invalid_grant")
	for name := range b.jar {
		has(t, late.jar[name], name)
	}
	late.requests--
	has(t, late.do("GET", session), "401", `"retry_after_ms":"0"`)
	testkit.Equal(t, "cookies after the second refusal", len(late.jar), 0)
}
