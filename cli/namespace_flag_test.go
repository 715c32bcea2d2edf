//go:build unix

package cli

import (
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/option"
)

func TestCommandsActInTheirNamespace(t *testing.T) {
	addr := startNode(t).Addresses.GRPC
	// run runs a command line with the variable's value, and returns its output, which must contain want.
	run := func(variable, stdin, line string, code int, want string, more ...string) string {
		t.Helper()
		r := cliEnv(t, stdin, map[string]string{option.NamespaceVariable: variable}, append(strings.Fields(line), more...)...)
		if r.code != code || !strings.Contains(r.out+r.err, want) {
			t.Fatalf("%s: %+v, want the code %d and %q", line, r, code, want)
		}
		return r.out
	}
	run("shop", "x", "send --repo r", exitFailure, "`namespace create shop`")
	run("shop", "", "status", exitOK, "")
	run("shop", "", "namespace create shop", exitOK, "")
	run("", "", "namespace create copy", exitOK, "")
	run("Shop", "", "group list", exitUsage, `WAYSTATION_NAMESPACE "Shop" is not valid`)
	run("", "", "group list --namespace=", exitUsage, "--namespace has no value")
	run("", "", "group list --namespace --output json", exitUsage, "--namespace has no value")
	run("", "", "group list --namespace shpo", exitFailure, `did you mean "shop"?`)

	run("shop", "a", "send --repo r --id i", exitOK, "r 1 i\n")
	run("shop", "b", "--namespace default send --repo r --id i", exitOK, "r 1 i\n")
	run("", "", "group create g", exitOK, "")
	run("shop", "", "group delete g --yes", exitFailure, "`group list --namespace shop`")
	run("shop", "", "group purge g --namespace default", exitOK, "group purge g --yes --namespace default\n")
	run("", "", "mirror --namespace shop --to-namespace copy --exit-when-empty --to", exitOK, "forwarded: 1,", addr)
	run("", "", "mirror --namespace shop --to", exitFailure, "are the same", addr)
	// The group g of the default namespace still has a packet, which must not keep this worker running.
	run("", "", "work --namespace copy --group g --repos * --exit-when-empty -- sh -c", exitOK, "a in copy", `cat; echo " in $WAYSTATION_NAMESPACE"`, "--namespace", "other")

	run("shop", "c", "send --repo s", exitOK, "s 1\n")
	run("shop", "", "work --group g --repos * --max 1 -- sh -c", exitOK, "--repo s --sequence 1 --namespace shop`", "exit 65")
	exported := run("shop", "", "dead export --group g", exitOK, `"namespace":"shop"`)
	run("", exported, "dead import -", exitOK, "s 2 ")
	run("", exported, "dead import --namespace copy -", exitOK, "s 1 ")
	const lost = `{"repo_id":"l","packet_id":"i","text":"x","reason":"lost"}` + "\n" + `{"namespace":"copy","repo_id":"l","packet_id":"i","text":"x","reason":"lost"}`
	run("shop", lost, "dead import --same-ids -", exitOK, "l 1 i\nl 1 i\n")
	run("shop", "", "repo l", exitFailure, "nothing was ever accepted")
	run("", "", "repo s", exitFailure, "nothing was ever accepted")
}
