//go:build unix

package tokens

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/systemtest/production"
)

// browser makes the console's requests, each to another node.
type browser struct {
	*team
	origin   string
	jar      map[string]*http.Cookie
	requests int
}

func (x *team) newBrowser() *browser {
	return &browser{team: x, origin: "https://queue.example.com", jar: map[string]*http.Cookie{}}
}

func (b *browser) cookies() []*http.Cookie { return slices.Collect(maps.Values(b.jar)) }

func (b *browser) copied() *browser { return &browser{b.team, b.origin, maps.Clone(b.jar), 0} }

func (b *browser) do(method, path string) string {
	var sent []string
	for _, c := range b.jar {
		sent = append(sent, c.Name+"="+c.Value)
	}
	b.requests++
	answer, cookies := b.call(b.requests%production.Nodes, method, path, "", "Waystation-Console", "1", "Origin", b.origin, "Sec-Fetch-Site", "same-origin", "Cookie", strings.Join(sent, "; "))
	for _, c := range cookies {
		if b.jar[c.Name] = c; c.MaxAge < 0 || len(c.Name)+len(c.Value) > 4096 {
			delete(b.jar, c.Name)
		}
		if !c.HttpOnly || !c.Secure || c.SameSite != http.SameSiteStrictMode {
			b.t.Errorf("the cookie %s is not protected", c.Name)
		}
	}
	return answer
}

// begin returns the query with which the issuer sends the browser back, or the node's refusal.
func (b *browser) begin(redirect string) string {
	answer := b.do("POST", "/v1/begin-sign-in?"+url.Values{"issuer": {b.name}, "redirect_uri": {redirect}}.Encode())
	var begun struct{ URL string }
	if json.Unmarshal([]byte(answer[4:]), &begun); begun.URL == "" {
		return answer
	}
	_, back := b.visit(begun.URL)
	return back[len(redirect)+1:]
}

func (x *team) visit(page string) (status int, location string) {
	resp, err := x.web.Do(testkit.Must(http.NewRequestWithContext(x.t.Context(), http.MethodGet, page, http.NoBody)))
	testkit.NoError(x.t, err)
	defer resp.Body.Close()
	return resp.StatusCode, resp.Header.Get("Location")
}

func (b *browser) finish(query string) string { return b.do("POST", "/v1/finish-sign-in?"+query) }

func (b *browser) signIn() string { return b.finish(b.begin(b.origin + "/")) }

// newCompany returns a team whose person gets tokens that were issued long ago, and are therefore renewed early.
func newCompany(t *testing.T, life time.Duration) *team {
	x := newTeam(t)
	x.rule("viewers", "--claim groups=viewers --allow monitor,publish")
	x.issuer.SetPerson(claims{"iat": 1, "email": "ada@example.com", "groups": []string{"viewers", strings.Repeat("many-groups ", 700)}}, life)
	return x
}

func TestSignInNeedsItsOwnStateAndAnUnusedCode(t *testing.T) {
	t.Parallel()
	x := newCompany(t, time.Hour)
	victim, attacker := x.newBrowser(), x.newBrowser()
	foreign := attacker.begin(attacker.origin + "/")
	has(t, victim.finish(foreign), "401", "this state")
	has(t, victim.finish("code=x&state="), "401", "this state")
	victim.begin(victim.origin + "/")
	has(t, victim.finish(foreign), "401", "this state")
	own := testkit.Must(url.ParseQuery(victim.begin(victim.origin + "/")))
	has(t, victim.copied().finish("state="+own.Get("state")+"&code="+testkit.Must(url.ParseQuery(foreign)).Get("code")), "401", "invalid_grant")
	has(t, victim.copied().finish("iss=https://other.example.com&state="+own.Get("state")+"&code="+own.Get("code")), "401", "(iss)")
	has(t, victim.do("GET", "/v1/session"), "401")

	replay := victim.copied()
	has(t, victim.finish(own.Encode()), "200", x.name+":ada@example.com")
	has(t, replay.finish(own.Encode()), "401", "invalid_grant")
	has(t, replay.do("GET", "/v1/session"), "401")
	has(t, victim.do("GET", "/v1/groups"), "200")
	has(t, victim.do("DELETE", "/v1/groups/g"), "403", "permission admin")
	has(t, victim.do("POST", "/mcp"), "401")

	x.issuer.SetPerson(claims{"groups": "viewers", "nonce": "of another sign-in"}, time.Hour)
	has(t, attacker.signIn(), "401", "nonce")
	x.issuer.SetPerson(claims{"groups": "guests"}, time.Hour)
	has(t, attacker.signIn(), "401", "claim groups")
	testkit.Equal(t, "cookies after a refusal", len(attacker.jar), 0)
}

func TestSignInRedirectsOnlyToTheConsole(t *testing.T) {
	t.Parallel()
	x := newCompany(t, time.Hour)
	b := x.newBrowser()
	for _, target := range []string{
		"https://evil.example.com/", "//evil.example.com/", "https://queue.example.com.evil.example.com/", "https://queue.example.com@evil.example.com/",
		"https://queue.example.com/\\evil.example.com", "https://queue.example.com/?next=https://evil.example.com", "http://queue.example.com/", "javascript:alert(1)", "",
	} {
		has(t, target+" "+b.begin(target), " 400", "redirect_uri")
	}
	fromElsewhere, _ := x.call(0, "POST", "/v1/begin-sign-in?issuer="+x.name+"&redirect_uri=https://evil.example.com/", "",
		"Waystation-Console", "1", "Origin", "https://evil.example.com", "Sec-Fetch-Site", "cross-site")
	has(t, fromElsewhere, "403")
	has(t, b.finish(b.begin(b.origin+"/behind/a/proxy/")), "200")
}

func TestConsoleSessionIsRenewedUntilItEnds(t *testing.T) {
	t.Parallel()
	x := newCompany(t, 3*time.Second)
	b := x.newBrowser()
	has(t, b.signIn(), "200")
	b.awaitExpiry()
	has(t, b.do("GET", session)[:3]+b.do("GET", "/v1/groups")[:3], "200200")

	stolen := b.copied()
	has(t, b.do("DELETE", session), "204")
	testkit.Equal(t, "cookies after signing out", len(b.jar), 0)
	stolen.awaitExpiry()
	has(t, stolen.do("GET", session), "401", "invalid_grant")

	x.issuer.SetPerson(claims{"iat": 1, "groups": "viewers"}, 40*time.Second)
	has(t, b.signIn(), "200")
	x.issuer.SetDown(true)
	has(t, b.do("GET", session), "200")
	x.root("rule delete viewers --namespace %s", x.name)
	has(t, b.do("GET", session), "401", "no rule")
}

// login runs the command, and plays the browser. First a web page sends the terminal a foreign answer.
func (x *team) login(flags string) string {
	var out testkit.Buffer
	cmd := x.command(nil, "login --issuer "+x.name+flags)
	cmd.Stdout, cmd.Stderr = &out, &out
	testkit.NoError(x.t, cmd.Start())
	page := regexp.MustCompile(`http\S+/authorize\S+\n`)
	testkit.Until(x.t, time.Minute, 10*time.Millisecond, "the issuer's page", func() bool { return page.MatchString(out.String()) || strings.Contains(out.String(), "waystation:") })
	if found := strings.TrimSpace(page.FindString(out.String())); found != "" {
		_, back := x.visit(found)
		refused, _ := x.visit(strings.Replace(back, "state=", "state=x", 1))
		testkit.Equal(x.t, "status for a foreign state", refused, http.StatusBadRequest)
		x.visit(back)
	}
	_ = cmd.Wait()
	return fmt.Sprintf("%sexit %d", out.String(), cmd.ProcessState.ExitCode())
}

func TestTerminalSignsInRenewsAndSignsOut(t *testing.T) {
	t.Parallel()
	x := newCompany(t, 40*time.Second) // so that each command renews the token
	has(t, x.run("status"), "waystation login", "exit 1")
	out := x.login("")
	has(t, out, "namespaces: "+x.name, "exit 0")
	lacks(t, out, "eyJ")
	file := testkit.Must(filepath.Glob(filepath.Join(x.dir, "waystation/logins/*.json")))[0]
	testkit.Prints(t, "modes", "-rw------- -rwx------", testkit.Must(os.Stat(file)).Mode(), testkit.Must(os.Stat(filepath.Dir(file))).Mode().Perm())

	var commands sync.WaitGroup
	for range 4 {
		commands.Go(func() { has(t, x.run("send --repo r"), "exit 0") })
	}
	commands.Wait()
	has(t, x.run("group delete g --yes"), "the token of "+x.name+":ada@example.com", "exit 1")
	has(t, x.run("status --addr "+strings.Replace(x.admin.GRPC, "127.0.0.1", "localhost", 1)), "requires a key")
	has(t, x.run("send --repo boxed --outbox box"), "exit 0")
	defer x.run("outbox stop box") // its sender would still write while the folder is deleted
	has(t, x.run("outbox flush box"), "exit 0")
	has(t, x.root("repo boxed --namespace %s", x.name), "boxed")
	before := x.run("login --print")
	has(t, x.publish(strings.Fields(before)[0], "r"), "200")
	lacks(t, x.run("login --print"), strings.Fields(before)[0])

	x.issuer.SetDown(true)
	has(t, x.run("send --repo r"), "exit 0")
	x.issuer.SetDown(false)
	x.issuer.SetPerson(claims{"groups": "viewers"}, 2*time.Second)
	token, saved := strings.Fields(x.run("login --print"))[0], testkit.Must(os.ReadFile(file))
	has(t, x.run("logout")+x.run("status"), "signed out", "requires a key")
	testkit.NoError(t, os.WriteFile(file, saved, 0o600))
	x.awaitExpiry(token)
	has(t, x.run("status"), "your sign-in has ended", "exit 1")

	x.issuer.SetPerson(claims{"groups": "guests"}, time.Hour)
	has(t, x.login(" --addr "+x.admin.HTTP[0]), "claim groups", "exit 1")
}

func TestOutboxKeepsItsNamespaceWhenThePersonMoves(t *testing.T) {
	t.Parallel()
	x, other := newCompany(t, 40*time.Second), testkit.Must(cluster.NewTeam(t.Context())).Namespace
	x.root("rule put there --namespace %s --issuer %s --audience waystation --claim groups=moved --allow publish", other, x.name)
	has(t, x.login("")+x.run("outbox set box"), "exit 0", "namespace "+x.name)
	x.issuer.SetPerson(claims{"iat": 1, "groups": "moved"}, 40*time.Second)
	has(t, x.run("send --repo boxed --outbox box"), "exit 0")
	defer x.run("outbox stop box") // its sender would still write while the folder is deleted
	testkit.Until(t, time.Minute, time.Second, "a refusal", func() bool { return strings.Contains(x.run("outbox box"), "no rule in this namespace") })
	x.issuer.SetPerson(claims{"groups": []string{"moved", "viewers"}}, time.Hour)
	has(t, x.login("")+x.run("outbox flush box"), "exit 0")
	has(t, x.root("repos --namespace %s", x.name), "boxed")
}

func TestLoginIsRenewedIfItsSigningKeyIsWithdrawn(t *testing.T) {
	t.Parallel()
	x := newCompany(t, time.Hour)
	x.issuer.SetPerson(claims{"iat": time.Now().Add(-time.Minute).Unix(), "groups": "viewers"}, time.Hour)
	has(t, x.login(" --addr "+x.admin.GRPC+","+x.admin.HTTP[0]), "exit 0")
	saved := func() string { return strings.Fields(x.run("login --print"))[0] }
	withdraw := func() string {
		token := saved()
		x.issuer.Rotate(0)
		for node := range x.admin.HTTP {
			testkit.Until(t, 2*time.Minute, time.Second, "the refusal of the old token", func() bool {
				x.call(node, "GET", "/v1/groups", "", "Authorization", "Bearer "+x.token(nil)) // an unknown key makes the node fetch the keys
				answer, _ := x.call(node, "GET", "/v1/groups", "", "Authorization", "Bearer "+token)
				return strings.Contains(answer, "does not publish")
			})
		}
		return token
	}
	withdraw()
	has(t, x.run("group list", "WAYSTATION_ADDR="+x.admin.HTTP[0]), "exit 0")
	withdraw()
	has(t, x.run("send --repo r"), "exit 0")

	x.rule("readers", "--claim groups=viewers --allow read")
	caller := x.command(nil, "call --repo r --group g --wait 5m")
	testkit.NoError(t, caller.Start())
	defer func() { _ = caller.Process.Kill(); _ = caller.Wait() }()
	testkit.Until(t, time.Minute, time.Second, "the call's packet", func() bool {
		return strings.Contains(x.run("result --sequence --group g --output json r 2"), `"state":"pending"`)
	})
	withdrawn := withdraw()
	testkit.Until(t, 2*time.Minute, time.Second, "a renewal by the running command", func() bool { return saved() != withdrawn })
}

func TestWorkerSaysThatItsSignInHasEnded(t *testing.T) {
	t.Parallel()
	x := newCompany(t, 40*time.Second)
	x.rule("workers", "--claim groups=viewers --allow admin")
	has(t, x.login(""), "exit 0")
	has(t, x.run("send --repo r"), "exit 0")
	worker := x.command(nil, "work --group g -- false")
	lines := bufio.NewScanner(testkit.Must(worker.StderrPipe()))
	testkit.NoError(t, worker.Start())
	stop := func() { _ = worker.Process.Kill() }
	defer func() { stop(); _ = worker.Wait() }()
	defer time.AfterFunc(90*time.Second, stop).Stop()
	await := func(text string) {
		for !strings.Contains(lines.Text(), text) {
			if !lines.Scan() {
				t.Fatalf("the worker has not printed %q", text)
			}
		}
	}
	await("failed at attempt 1")
	has(t, x.run("logout"), "exit 0")
	await("you have signed out")
}

func TestAnswerWithoutAnIDTokenEndsNoSignIn(t *testing.T) {
	t.Parallel()
	x := newCompany(t, time.Hour)
	person, b := claims{"iat": 1, "groups": "viewers"}, x.newBrowser() // with that iat, a token of 40 s is renewed at once
	x.issuer.SetPerson(person, 40*time.Second)
	has(t, b.signIn()+x.login(""), "200", "exit 0")
	x.issuer.SetPerson(nil, 0)
	has(t, b.do("GET", "/v1/session"), "200")
	x.issuer.SetPerson(claims{"groups": "viewers", "sub": "renewed"}, time.Hour)
	has(t, b.do("GET", "/v1/session"), "200", "renewed")

	x.issuer.SetPerson(person, 2*time.Second)
	token := strings.Fields(x.run("login --print"))[0]
	x.issuer.SetPerson(nil, 0)
	x.awaitExpiry(token)
	out := x.run("status")
	has(t, out, "no ID token", "try again later", "exit 1")
	lacks(t, out, "has ended")
	x.issuer.SetPerson(person, time.Hour)
	has(t, x.run("login --print"), "exit 0")
}

func TestSignInOutlastsTheMishapsOfARenewal(t *testing.T) {
	t.Parallel()
	x := newCompany(t, 40*time.Second) // so that each command renews the token
	has(t, x.login(""), "exit 0")
	renews := func(after string) {
		t.Helper()
		x.issuer.SetPerson(claims{"iat": 1, "sub": after}, 40*time.Second)
		payload := strings.Split(x.run("login --print"), ".")[1]
		has(t, string(testkit.Must(base64.RawURLEncoding.DecodeString(payload))), after)
	}
	x.issuer.BeforeNextRenewal(func() bool { return true })
	renews("a lost answer")

	gaveUp := make(chan struct{})
	x.issuer.BeforeNextRenewal(func() bool { <-gaveUp; return false })
	cmd := x.command(nil, "send --repo r --timeout 1s")
	complaints := testkit.Must(cmd.StderrPipe())
	testkit.NoError(t, cmd.Start())
	_, _ = complaints.Read(make([]byte, 1))
	close(gaveUp)
	_ = cmd.Wait()
	renews("a command that gave up")

	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGKILL} {
		asked, ended := make(chan struct{}), make(chan struct{})
		x.issuer.BeforeNextRenewal(func() bool { close(asked); <-ended; return false })
		cmd := x.command(nil, "status")
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		testkit.NoError(t, cmd.Start())
		<-asked
		testkit.NoError(t, syscall.Kill(-cmd.Process.Pid, signal)) // a terminal signals the whole group
		_ = cmd.Wait()
		close(ended)
		renews("a command that was " + signal.String())
	}

	x.issuer.BeforeNextRenewal(func() bool { <-time.After(7 * time.Second); return false })
	x.run("status")
	renews("a slow issuer")

	x.issuer.SetPerson(nil, 0)
	x.run("status")
	renews("an answer without an ID token")

	cmd = x.command(nil, "status")
	cmd.Path, cmd.Args = "/bin/sh", append([]string{"sh", "-c", `ulimit -f 0; exec "$@"`, "sh", cmd.Path}, cmd.Args[1:]...)
	_ = cmd.Run()
	renews("a full disk")

	file := testkit.Must(filepath.Glob(filepath.Join(x.dir, "waystation/logins/*.json")))[0]
	x.issuer.BeforeNextRenewal(func() bool {
		_, _ = os.Remove(file), os.Mkdir(file, 0o700) // the folder keeps the file from being replaced
		time.AfterFunc(2*time.Second, func() { _ = os.Remove(file) })
		return false
	})
	x.run("status")
	renews("a write that failed at first")

	stopped := make(chan string, 1)
	x.issuer.BeforeNextRenewal(func() bool { stopped <- x.run("outbox stop box"); return false })
	has(t, x.run("send --repo r --outbox box")+<-stopped, "exit 0")
	renews("a stopped outbox")
}
