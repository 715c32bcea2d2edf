package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/testkit"
)

func writeFile(t *testing.T, content string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "file")
	testkit.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// scannerPattern returns the pattern that docs/operate/keys.md recommends for secret scanners.
func scannerPattern(t *testing.T) *regexp.Regexp {
	t.Helper()
	return regexp.MustCompile(matches(`(?m)^(\\b`+apikey.Prefix+`.*)$`, read(t, "docs/operate/keys.md"))[0])
}

func TestPatternForScanners(t *testing.T) {
	key := apikey.New()
	if scannerPattern(t).FindString(`KEY="`+key+`"`) != key {
		t.Error("the pattern does not find a whole key")
	}
}

// The pages name the least that the keys of apply and mirror need.
func TestKeysForApplyAndMirror(t *testing.T) {
	first := writeFile(t, apikey.New())
	n := startNode(t, t.TempDir(), "--admin-key-file", first)
	keyFile := func(args string) string {
		return writeFile(t, scannerPattern(t).FindString(n.run("key create "+args, "--key-file", first)))
	}
	n.run("namespace create team --tier small")
	n.run("namespace create copy")
	queues := writeFile(t, "namespaces: {team: {limits: {tier: small}, groups: {out: {order_policy: block}}}}")
	n.run("apply", "-f", queues, "--key-file", keyFile("boss --namespace team --allow admin"))
	n.run("send --namespace team --repo mirrored")
	from, to := keyFile("from --namespace team --allow work --groups out"), keyFile("to --namespace copy --allow publish")
	n.run("mirror --group out --exit-when-empty", "--key-file", from, "--to", n.grpc, "--to-key-file", to)
	if out := n.run("tail --namespace copy mirrored"); !strings.Contains(out, "content") {
		t.Errorf("the packet was not mirrored: %s", out)
	}
}

func TestEveryAttemptNamesTestsThatExist(t *testing.T) {
	for _, row := range table(t, "docs/internals/threats.md", "| without the right to |") {
		if len(spans(row[2])) == 0 {
			t.Errorf("%s: there is no test", row[0])
		}
		for _, test := range spans(row[2]) {
			dir, name, _ := strings.Cut(test, " ")
			if !slices.ContainsFunc(glob(t, dir+"/*_test.go"), func(file string) bool { return strings.Contains(read(t, file), "\nfunc "+name+"(") }) {
				t.Errorf("%s has no test %s", dir, name)
			}
		}
	}
}
