//go:build unix

package tokens

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
)

func (x *team) awaitExpiry(token string) {
	testkit.Until(x.t, time.Minute, 200*time.Millisecond, "the token's expiry", func() bool {
		answer, _ := x.call(0, "GET", "/v1/cluster", "", "Authorization", "Bearer "+token)
		return strings.Contains(answer, "claim exp")
	})
}

// The new token arrives only after the old one has expired and its signing key is gone, as after an outage of the issuer.
func TestClientKeepsItsLeaseAndItsPacketsUntilItHasANewToken(t *testing.T) {
	t.Parallel()
	for _, source := range []string{"file", "function"} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			x := newTeam(t)
			x.rule("all", "--claim sub=* --allow publish,work --groups h")
			x.root("group create h --repos r --namespace %s", x.name)
			var current atomic.Value
			first := x.issuer.Token(5*time.Second, nil)
			current.Store(first)
			option := client.WithKeyFile(x.write("token", first))
			if source == "function" {
				option = client.WithTokenFunc(func(context.Context) (string, error) { return fmt.Sprint(current.Load()), nil })
			}
			c, runs := x.dial(option), ""
			testkit.Must(c.Publish(t.Context(), &client.Packet{RepoID: "r"}))
			testkit.NoError(t, c.Work(t.Context(), "h", func(ctx context.Context, d *client.Delivery) error {
				if runs += fmt.Sprint(d.Sequence, "/", d.Attempt, " "); d.Sequence > 1 {
					return nil
				}
				x.awaitExpiry(first)
				x.issuer.Rotate(0)
				has(t, x.publish(x.token(nil), "ignored", "Waystation-Token-Renews", "true"), "200")
				has(t, x.publish(first[:200], "r", "Waystation-Token-Renews", "true"), "503", "cut off")
				time.AfterFunc(2*time.Second, func() {
					current.Store(x.token(nil))
					x.write("token", x.token(nil))
				})
				_, err := c.Publish(ctx, &client.Packet{RepoID: "r"})
				return errors.Join(err, ctx.Err())
			}, client.WithMaxPackets(2)))
			testkit.Equal(t, "sequences and attempts", runs, "1/1 2/1 ")
		})
	}
}

func TestStreamEndsWithItsTokenAndWithEachOfItsRules(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	x.rule("a", "--claim sub=* --allow publish")
	for want, end := range map[string]func(){
		"claim exp":       func() {},
		"permission work": func() { x.root("rule delete b --namespace %s", x.name) },
		"only for other":  func() { x.rule("b", "--claim sub=* --allow work --groups other") },
	} {
		x.rule("b", "--claim sub=* --allow work --groups g")
		token := x.token(nil)
		if want == "claim exp" {
			token = x.issuer.Token(5*time.Second, nil)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		c, working, ended := x.dial(client.WithKey(token)), make(chan struct{}, 10), make(chan error)
		testkit.Must(c.Publish(ctx, &client.Packet{RepoID: want}))
		go func() {
			ended <- c.Work(ctx, "g", func(_ context.Context, d *client.Delivery) error {
				if d.RepoID == want {
					working <- struct{}{}
				}
				return nil
			})
		}()
		<-working
		end()
		has(t, <-ended, want)
		cancel()
	}
}

func TestPublisherLosesNothingWhileItsRulesAreExchanged(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	x.rule("r0", "--claim sub=* --allow publish")
	c, done := x.dial(client.WithKey(x.token(nil))), make(chan struct{})
	go func() {
		defer close(done)
		for i := range 10 {
			x.rule(fmt.Sprint("r", i+1), "--claim sub=* --allow publish")
			x.root("rule delete r%d --namespace %s", i, x.name)
		}
	}()
	for i := 0; ; i++ {
		receipt, err := c.Publish(t.Context(), &client.Packet{RepoID: fmt.Sprint("r", i%6)})
		if err != nil || receipt.Sequence != uint64(i/6+1) {
			t.Errorf("packet %d: %v, %v", i, receipt, err)
			<-done
		}
		select {
		case <-done:
			return
		default:
		}
	}
}

func TestRefusalIsFinalUnlessARuleOfTheSameIssuerHasJustChanged(t *testing.T) {
	t.Parallel()
	x, other := newTeam(t), newTeam(t)
	send := func() string { return x.publish(x.token(nil), "web", "Waystation-Token-Renews", "true") }
	other.rule("all", "--claim sub=* --allow publish")
	other.root("rule delete all --namespace %s", other.name)
	x.rule("api", "--claim sub=* --allow publish --repos api")
	has(t, send(), "403", "only api")
	testkit.Until(t, time.Minute, 50*time.Millisecond, "a temporary refusal", func() bool {
		x.rule("api", fmt.Sprint("--claim sub=* --allow publish --repos api-", time.Now().UnixNano()))
		return strings.Contains(send(), "rules have just changed")
	})
	has(t, send(), "503")
}

func TestRunningCommandsOutlastAGapInTheirRulesAndTokens(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	x.rule("all", "--claim sub=* --allow read,work --groups g")
	x.root("group create keeps-the-packets-for-tail --namespace %s", x.name)
	first := x.issuer.Token(10*time.Second, nil)
	var worker, tail testkit.Buffer
	for line, out := range map[string]*testkit.Buffer{"work --group g -- cat": &worker, "tail -f r": &tail} {
		has(t, x.publish(x.admin.Key, "r"), "200")
		cmd := x.command([]string{"WAYSTATION_KEY_FILE=" + x.write("token", first)}, line)
		cmd.Stdout, cmd.Stderr = out, out
		testkit.NoError(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait() })
	}
	bothSee := func(text string) {
		x.call(0, "POST", "/v1/repos/r/packets", text, "Authorization", "Bearer "+x.admin.Key)
		testkit.Until(t, time.Minute, 50*time.Millisecond, text, func() bool { return strings.Contains(worker.String(), text) && strings.Contains(tail.String(), text) })
	}
	bothSee("at-first")
	x.awaitExpiry(first)
	x.write("token", x.token(nil))
	bothSee("with-a-new-token")
	x.root("rule delete all --namespace %s", x.name)
	testkit.Until(t, time.Minute, 50*time.Millisecond, "a refusal", func() bool {
		return regexp.MustCompile(x.name + ":someone.* work .*no_rule").MatchString(x.root("audit --all"))
	})
	x.rule("all", "--claim sub=* --allow read,work --groups g")
	bothSee("with-a-new-rule")
}

func TestSigningKeysRotateAndOutlastTheIssuerAndARestart(t *testing.T) {
	x := newTeam(t)
	x.rule("all", "--claim sub=* --allow publish")
	first := x.token(nil)
	has(t, x.publish(first, "r"), "200")
	x.issuer.Rotate(1)
	second := x.token(nil)
	has(t, x.publish(second, "r")+x.publish(first, "r"), "200200")
	x.issuer.Rotate(1)
	has(t, x.publish(x.token(nil), "r")+x.publish(second, "r"), "200200")
	has(t, x.publish(first, "r"), "401", "does not publish")
	testkit.Until(t, time.Minute, 100*time.Millisecond, "the new keys in meta", func() bool {
		stored := x.root("issuer list --output json")
		kid := strings.SplitN(strings.Split(string(x.issuer.KeySet()), `"kid":"`)[2], `"`, 2)[0]
		return strings.Contains(stored, kid)
	})

	x.issuer.SetDown(true)
	cluster.KillAll()
	testkit.NoError(t, cluster.RestartKilled(t.Context()))
	has(t, x.publish(x.token(nil), "r")+x.publish(x.admin.Key, "r"), "200200")
	testkit.Until(t, time.Minute, 100*time.Millisecond, "the finding", func() bool {
		out, _ := x.try("findings")
		return strings.Contains(out, "issuer "+x.name+" cannot be fetched")
	})
	listed := func() string { return regexp.MustCompile(`(?m)^` + x.name + ` .*`).FindString(x.root("issuer list")) }
	testkit.Until(t, 2*time.Minute, 100*time.Millisecond, "all nodes in the list", func() bool {
		return regexp.MustCompile(`2, stored; unreachable from \S+, \S+, \S+ since .*502`).MatchString(listed())
	})
	has(t, x.root("issuer put %s --url %s --client-id waystation", x.name, x.issuer.URL), "unreachable from")
	x.issuer.Rotate(1)
	has(t, x.publish(x.token(nil), "r"), "503", "cannot be reached")
	x.issuer.SetDown(false)
	testkit.Until(t, time.Minute, 100*time.Millisecond, "the finding's end", func() bool {
		out, _ := x.try("findings")
		return !strings.Contains(out, "issuer "+x.name+" ")
	})
	has(t, x.publish(x.token(nil), "r"), "200")
	has(t, listed(), "2, fetched")
}

func TestCommandTakesItsTokensFromAnotherCommand(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	x.rule("all", "--claim sub=* --allow publish,work --groups g")
	variable := "WAYSTATION_TOKEN_COMMAND=cat " + x.write("token", x.token(nil)+"\n")
	has(t, x.run("send --repo r", variable), "exit 0")
	out := x.run("work --group g --max 1 -- env", variable)
	has(t, out, "WAYSTATION_REPO", "exit 0")
	lacks(t, out, "TOKEN_COMMAND")
	has(t, x.run("send --repo r", "WAYSTATION_TOKEN_COMMAND=echo no luck >&2; exit 7"), "exit status 7", "no luck", "exit 1")
	has(t, x.run("send --repo r --outbox box", variable), "an outbox does not keep", "exit 2")
	has(t, x.run("send --repo r --key-file "+x.write("old", x.issuer.Token(-time.Minute, nil))), "claim exp", "exit 1")
	lacks(t, x.run("send --repo r", "WAYSTATION_KEY_FILE="+x.token(nil)), "eyJ")
}
