//go:build unix

package tokens

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/smithy-go/aws-http-auth/credentials"
	"github.com/aws/smithy-go/aws-http-auth/sigv4"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/systemtest/production"
)

type generated struct {
	Secret, Hash string
	ID           string `json:"access_key_id"`
}

func (x *team) generate() (k generated) {
	testkit.NoError(x.t, json.NewDecoder(strings.NewReader(x.run("key generate --sqs --output json"))).Decode(&k))
	return k
}

// applyKeys applies a file with the team's keys, as the cluster's administrator.
func (x *team) applyKeys(keys string, variables ...string) string {
	x.write("keys.yaml", fmt.Sprintf("namespaces:\n  %s:\n    groups: {g: }\n    keys: {%s}\n", x.name, keys))
	return x.run("apply -f keys.yaml", append(variables, "WAYSTATION_KEY="+cluster.Root.Key)...)
}

func TestApplyDeclaresEverythingForANewNamespace(t *testing.T) {
	t.Parallel()
	x, issuer := newTeam(t), production.NewIssuer()
	defer issuer.Close()
	file, variable, hashed, watcher, name := x.generate(), x.generate(), x.generate(), x.generate(), x.name+"-new"
	x.write("secret", "\ufeff# from Vault\r\n"+file.Secret+"\r\n")
	x.write("access.yaml", fmt.Sprintf(`
cluster:
  issuers:
    %s: {url: %q, client_id: console, client_secret_env: CLIENT}
  keys:
    %[1]s: {allow: monitor, hash_env: HASH}
namespaces:
  %[1]s:
    keys:
      a: {allow: publish, repos: "a/*", secret_file: secret, limits: {tier: small}}
      b: {allow: [publish], secret_env: B}
      c: {allow: publish, hash: %[3]s}
      hook: {webhook: github, repos: hooks, secret_env: HOOK}
    rules:
      ci: {issuer: %[1]s, audience: waystation, claims: {groups: "cn=ci,ou=teams"}, allow: publish, repos: "{sub}"}
`, name, issuer.URL, hashed.Hash))
	secrets := []string{"B=" + variable.Secret, "HASH=" + watcher.Hash + "  -", "CLIENT=the-client-secret", "HOOK=the-secret-of-a-webhook", "WAYSTATION_KEY=" + cluster.Root.Key}
	said := x.run("apply -f access.yaml --dry-run", secrets...)
	has(t, said, "8 to create")
	has(t, x.publish(file.Secret, "a/1"), "401")
	said += x.run("apply -f access.yaml --output json", secrets...) + x.run("apply -f access.yaml", secrets...)
	has(t, said, "nothing to change")
	token := issuer.Token(time.Hour, claims{"groups": "cn=ci,ou=teams", "sub": "job"})
	has(t, x.publish(file.Secret, "a/1")+x.publish(variable.Secret, "r")+x.publish(hashed.Secret, "r")+x.publish(token, "job"), "200200200200")
	has(t, x.publish(file.Secret, "r")[:3]+x.publish(token, "r")[:3], "403403")
	has(t, x.run("nodes", "WAYSTATION_KEY="+watcher.Secret), "exit 0")

	said += x.run("apply -f access.yaml", append(secrets, "CLIENT=another-client-secret", "HOOK=another-secret-of-a-webhook")...)
	has(t, said, "client_secret: (a secret) -> (a new one)", "2 updated")
	said += x.root("audit --all --output json") + x.root("issuer list --output json") + x.root("key list --namespace %s --output json", name) + cluster.LogTails()
	lacks(t, said, file.Secret[4:20], file.Hash, variable.Secret[4:20], hashed.Hash, "client-secret", "secret-of-a-webhook")
}

func TestTokenWithSeveralNamespacesAppliesAFile(t *testing.T) {
	t.Parallel()
	x, other := newTeam(t), testkit.Must(cluster.NewTeam(t.Context())).Namespace
	x.rule("here", "--claim sub=ada --allow admin")
	x.root("rule put there --namespace %s --issuer %s --audience waystation --claim sub=ada --allow admin", other, x.name)
	variables := []string{"WAYSTATION_KEY=" + x.token(claims{"sub": "ada"}), "S=" + x.generate().Secret}
	file := fmt.Sprintf("namespaces:\n  %s: {groups: {new: }}\n  %s: {groups: {new: }}\n", x.name, other)
	has(t, x.run("apply -f "+x.write("two.yaml", file), variables...), "2 created", "exit 0")

	x.root("rule put %s --cluster --issuer %[1]s --audience waystation --claim sub=ada --allow admin", x.name)
	file += fmt.Sprintf("cluster:\n  keys: {%s: {allow: monitor, secret_env: S}}\n", x.name)
	has(t, x.run("apply -f "+x.write("all.yaml", file), variables...), "1 created", "exit 0")
}

func TestLoweredOverlapEndsTheOldSecret(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	first, second := x.generate().Secret, x.generate().Secret
	apply := func(secret, overlap string) string {
		return x.applyKeys("k: {allow: publish, secret_env: S, overlap: "+overlap+"}", "S="+secret)
	}
	has(t, apply(first, "1h")+apply(second, "1h")+apply(second, "1h"), "stays valid until", "nothing to change")
	has(t, x.publish(first, "r"), "200")
	has(t, apply(second, "0s"), "ends at once")
	has(t, x.publish(first, "r")[:3]+x.publish(second, "r"), "401200")
}

func TestChangedSecretRotatesAndNeverComesBack(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	first, second, third := x.generate().Secret, x.generate().Secret, x.generate().Secret
	apply := func(secret, more string) string {
		return x.applyKeys("k: {allow: publish, secret_env: S"+more+"}", "S="+secret)
	}
	has(t, apply(first, "")+apply(second, ""), "1 created", "stays valid until")
	has(t, apply(first, "")+apply(second, ""), "exit 0update") // going back during the overlap
	has(t, x.publish(first, "r")+x.publish(second, "r"), "200200")
	has(t, apply(third, ", overlap: 0s"), "ends at once")
	has(t, x.publish(first, "r")[:3]+x.publish(second, "r")[:3]+x.publish(third, "r"), "401401200")
	has(t, apply(second, ""), "overlap has ended", "exit 2")
	has(t, apply(first, ""), "overlap has ended", "exit 2")
	x.root("key revoke k --namespace %s", x.name)
	has(t, apply(third, ""), "was revoked", "exit 2")
	fresh := x.generate().Secret
	has(t, apply(fresh, "")+apply(third, ""), "1 created", "was revoked")
	has(t, x.publish(third, "r")[:3]+x.publish(fresh, "r"), "401200")
	x.root("key revoke k --namespace %s", x.name)
	x.root("key create k --allow publish --namespace %s", x.name)
	for _, leaked := range []string{fresh, third} {
		has(t, apply(leaked, ""), "was revoked", "exit 2")
		has(t, x.applyKeys("other: {allow: publish, secret_env: S}", "S="+leaked), "belongs to another key", "exit 2")
		has(t, x.publish(leaked, "r"), "401")
	}
	declared := x.generate().Secret
	has(t, apply(declared, ""), "exit 0")
	x.root("key rotate k --namespace %s", x.name)
	has(t, apply(declared, ""), "or rotated", "exit 2")
}

func TestStreamsMoveToTheNewKeyInTheirFileWhenTheOldOneIsRevoked(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	old, next := x.generate(), x.generate()
	has(t, x.applyKeys(fmt.Sprintf("old: {allow: [publish, work], groups: g, hash: %s}, new: {allow: [publish, work], groups: g, hash: %s}", old.Hash, next.Hash)), "exit 0")
	c := x.dial(client.WithKeyFile(x.write("key", old.Secret)))
	testkit.Must(c.Publish(t.Context(), &client.Packet{RepoID: "before"}))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	has(t, c.Work(ctx, "g", func(_ context.Context, d *client.Delivery) error {
		if d.RepoID == "after" {
			x.root("key revoke new --namespace %s", x.name)
			return nil
		}
		x.write("key", next.Secret)
		x.root("key revoke old --namespace %s", x.name)
		_, err := c.Publish(ctx, &client.Packet{RepoID: "after"})
		testkit.NoError(t, err)
		return nil
	}), "the key new was revoked")
}

func TestChangedPermissionsEndAKeysStreams(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	k := x.generate()
	has(t, x.applyKeys("k: {allow: [publish, work], groups: g, hash: "+k.Hash+"}"), "exit 0")
	c := x.dial(client.WithKey(k.Secret))
	testkit.Must(c.Publish(t.Context(), &client.Packet{RepoID: "r"}))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	has(t, c.Work(ctx, "g", func(context.Context, *client.Delivery) error {
		has(t, x.applyKeys("k: {allow: publish, hash: "+k.Hash+"}"), "allow: [publish, work] -> [publish]")
		return nil
	}), "permission work")
}

// listQueues returns the status of a signed request of SQS.
func (x *team) listQueues(id, secret string) string {
	req, sum := testkit.Must(http.NewRequestWithContext(x.t.Context(), http.MethodPost, "https://"+x.admin.HTTP[0]+"/", strings.NewReader("{}"))), sha256.Sum256([]byte("{}"))
	req.Header.Set("X-Amz-Target", "AmazonSQS.ListQueues")
	req.Header.Set("Content-Type", "application/x-amz-json-1.0")
	testkit.NoError(x.t, sigv4.New().SignRequest(&sigv4.SignRequestInput{
		Request: req, PayloadHash: sum[:], Credentials: credentials.Credentials{AccessKeyID: id, SecretAccessKey: secret}, Service: "sqs", Region: "any",
	}))
	resp, err := x.web.Do(req)
	testkit.NoError(x.t, err)
	defer resp.Body.Close()
	return fmt.Sprint(resp.StatusCode)
}

func TestDeclaredKeyForSQSRotatesAsAPair(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	first, second := x.generate(), x.generate()
	apply := func(id, secret string) string {
		return x.applyKeys("k: {allow: admin, sqs: true, secret_env: S, access_key_id_env: ID}", "S="+secret, "ID="+id)
	}
	said := apply(first.ID, first.Secret) + apply(first.ID, first.Secret) + apply(first.ID, second.Secret) + apply(second.ID, second.Secret)
	has(t, said, "1 created", "nothing to change", "must change together", "1 updated")
	lacks(t, said+x.root("audit --namespace %s", x.name), first.ID, second.ID, second.Secret[4:20])
	has(t, x.listQueues(first.ID, first.Secret)+x.listQueues(second.ID, second.Secret)+x.listQueues(first.ID, second.Secret), "200200403")
}

func TestApplyRefusesUnsafeKeysWithoutRepeatingThem(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	k := x.generate()
	for keys, want := range map[string]string{
		"k: {allow: publish}":                                            "needs one of secret_file",
		"k: {allow: publish, secret: hunter2}":                           "does not belong in this file",
		"k: {allow: publish, secret_env: hunter2}":                       "empty or not set",
		"k: {allow: publish, secret_file: hunter2}":                      "cannot be read",
		"k: {allow: publish, secret_env: WEAK}":                          "not a key",
		"k: {allow: publish, hash: hunter2}":                             "64 hexadecimal digits",
		"k: {allow: publish, repos: [], secret_env: S}":                  "repos is empty",
		"k: {allow: publish, secret_env: S, hash: a}":                    "needs one of",
		"k: {allow: publish, sqs: true, secret_env: S}":                  "access_key_id",
		"k: {webhook: github, repos: r, hash_env: H}":                    "not enough",
		"k: {allow: admin, secret_env: TAKEN}":                           "belongs to another key",
		"a: {allow: read, secret_env: S}, b: {allow: read, hash_env: H}": "the same secret",
	} {
		out := x.applyKeys(keys, "S="+k.Secret, "H="+k.Hash, "WEAK=hunter2", "TAKEN="+cluster.Team.Key)
		has(t, out, "keys.yaml:4", want, "exit 2")
		lacks(t, out, "hunter2", k.Secret[4:20], cluster.Team.Key[4:20])
	}
	has(t, x.applyKeys("weak: {allow: publish, hash: f52fbd32b2b3b86ff88ef6c490628285f482af15ddcb29541f94bcf526a3f6c7}"), "exit 0")
	has(t, x.publish("hunter2", "r"), "401")
}
