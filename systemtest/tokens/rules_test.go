//go:build unix

package tokens

import (
	"fmt"
	"maps"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

// The claims are those that the three platforms document. The issuers' keys are given, so that no node contacts them.
func TestWorkloadReachesOnlyItsOwnRepository(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	keys := x.write("keys.json", string(x.issuer.KeySet()))
	for name, c := range map[string]struct {
		rule, repo     string
		own, strangers claims
	}{
		"github": {"--claim repository_owner_id=65 --repos {repository}", "acme/api", claims{
			"iss": "https://token.actions.githubusercontent.com", "sub": "repo:acme/api:ref:refs/heads/main", "repository": "acme/api", "repository_id": "74",
			"repository_owner": "acme", "repository_owner_id": "65", "ref": "refs/heads/main", "event_name": "push", "actor": "ada",
		}, claims{"repository_owner_id": "66"}},
		"gitlab": {"--claim namespace_id=72 --claim ref_protected=true --claim runner_id=9007199254740993 --repos {project_path}", "acme/web", claims{
			"iss": "https://gitlab.com", "sub": "project_path:acme/web:ref_type:branch:ref:main", "namespace_id": "72", "namespace_path": "acme",
			"project_id": "20", "project_path": "acme/web", "ref": "main", "ref_protected": "true", "runner_id": 9007199254740993,
		}, claims{"ref_protected": "false"}},
		"kubernetes": {"--claim kubernetes.io.namespace=shop --repos pods/{kubernetes.io.serviceaccount.name}", "pods/indexer", claims{
			"iss": "https://kubernetes.default.svc.cluster.local", "aud": []string{"waystation"}, "sub": "system:serviceaccount:shop:indexer",
			"kubernetes.io": claims{"namespace": "shop", "serviceaccount": claims{"name": "indexer", "uid": "14ee"}, "pod": claims{"name": "indexer-0"}},
		}, claims{"kubernetes.io": claims{"namespace": "other"}}},
	} {
		x.root("issuer put %s --url %s --keys-file %s", name, c.own["iss"], keys)
		x.root("rule put %s --namespace %s --issuer %[1]s --audience waystation --allow publish %[3]s", name, x.name, c.rule)
		has(t, x.publish(x.token(c.own), c.repo), "200")
		has(t, x.publish(x.token(c.own), c.repo+"-2"), "403", "only "+c.repo)
		maps.Copy(c.own, c.strangers)
		has(t, x.publish(x.token(c.own), c.repo), "401", "no rule accepts")
	}
	for flags, want := range map[string]string{
		"--issuer github --claim repository_owner=acme":                                         "audiences: is missing",
		"--issuer github --audience * --claim repository_owner=acme":                            "audiences: is missing",
		"--issuer github --audience w":                                                          "anybody can get",
		"--issuer github --audience w --claim ref=refs/heads/main --repos {repository}":         "anybody can get",
		"--issuer github --audience w --claim repository=acme*":                                 "anybody can get",
		"--issuer github --audience w --claim repository_owner=acme --claim repository_owner=*": "anybody can get",
		"--issuer github --audience w --claim sub=repo:*":                                       "anybody can get",
		"--issuer github --audience w --claim job_workflow_ref=acme/ci/*":                       "anybody can get",
		"--issuer gitlab --audience w --claim sub=*":                                            "anybody can get",
		"--issuer kubernetes --audience w":                                                      "claims: is missing",
		"--issuer kubernetes --audience w --claim email=*@example.com":                          "end in one *",
		"--issuer nobody --audience w --claim sub=a":                                            "no issuer",
	} {
		has(t, testkit.ErrorOf(x.try("rule put unsafe --namespace %s --allow publish %s", x.name, flags)), want)
	}
	has(t, x.run("rule put own --issuer github --audience w --claim repository_owner=other --allow publish", "WAYSTATION_KEY="+x.admin.Key), "admin for the whole cluster")
	has(t, testkit.ErrorOf(x.try("issuer delete github")), "has rules")
	has(t, testkit.ErrorOf(x.try("issuer put github --url https://example.com --keys-file %s", keys)), "has rules")
	has(t, testkit.ErrorOf(x.try("issuer put plain --url http://example.com --keys-file %s", keys)), "https://")
}

func TestBoundClaimIsText(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	x.rule("own", "--claim sub=* --allow publish --repos {project}")
	for _, value := range []any{"*", "a*", "!b", "", nil, []string{"a", "b"}} {
		if answer := x.publish(x.token(claims{"project": value}), "a"); answer[:2] != "40" {
			t.Errorf("the claim %q: %s", value, answer)
		}
	}
	has(t, x.publish(x.token(claims{"project": "a*"}), "a*"), "200")
}

func TestRulesAddUpWithoutWideningEachOther(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	x.rule("api", "--claim groups=api --allow publish --repos api/*")
	x.rule("web", "--claim groups=web --allow publish --repos web/*")
	x.rule("readers", "--claim groups=readers --allow read")
	token := x.token(claims{"groups": []string{"api", "web", "readers"}})
	has(t, x.publish(x.admin.Key, "db/a"), "200")
	has(t, x.publish(token, "api/a")+x.publish(token, "web/a"), "200200")
	has(t, x.publish(token, "db/a"), "403")
	has(t, x.run("tail db/a", "WAYSTATION_KEY="+token), "exit 0")
	has(t, x.run("work --group g --exit-when-empty -- cat", "WAYSTATION_KEY="+token), "permission work", "exit 1")
}

func TestRuleOfTheClusterMovesNoSenderToTheDefaultNamespace(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	x.rule("here", "--claim sub=ada --allow publish")
	x.root("rule put %s --cluster --issuer %[1]s --audience waystation --claim sub=ada --allow admin", x.name)
	token := x.token(claims{"sub": "ada"})
	has(t, x.publish(token, "r"), "400", "default, "+x.name)
	has(t, x.run("send --repo r", "WAYSTATION_KEY="+token), "name one of them")
	has(t, x.run("work --group g --exit-when-empty -- cat", "WAYSTATION_KEY="+token), "name one of them")
	has(t, x.run("status", "WAYSTATION_KEY="+token), "exit 0")
	has(t, x.publish(token, "r", "Waystation-Namespace", x.name), "200")
}

func TestTokenWithSeveralNamespacesMustNameOne(t *testing.T) {
	t.Parallel()
	x, other := newTeam(t), testkit.Must(cluster.NewTeam(t.Context())).Namespace
	x.rule("here", "--claim sub=ada --allow publish")
	x.root("rule put there --namespace %s --issuer %s --audience waystation --claim sub=ada --allow monitor", other, x.name)
	token, in := x.token(claims{"sub": "ada"}), "Waystation-Namespace"
	has(t, x.publish(token, "r"), "400", x.name, other)
	has(t, x.run("send --repo r", "WAYSTATION_KEY="+token), "name one of them")
	has(t, x.publish(token, "r", in, x.name), "200")
	has(t, x.publish(token, "r", in, other), "403", "permission publish")
	has(t, x.publish(token, "r", in, cluster.Team.Namespace), "403", "no rule in this namespace")
	has(t, x.run("namespace list", "WAYSTATION_KEY="+token), x.name, other)

	x.root("rule put %s --cluster --issuer %[1]s --audience waystation --claim sub=ada --allow monitor", x.name)
	metrics, _ := x.call(0, "GET", "/metrics", "", "Authorization", "Bearer "+token, in, x.name)
	has(t, metrics[:3]+x.publish(token, "r", in, x.name), "200200")
	has(t, x.publish(token, "r", in, other), "403")
	has(t, x.run(fmt.Sprint("repos --namespace ", cluster.Team.Namespace), "WAYSTATION_KEY="+token), "exit 0")
}
