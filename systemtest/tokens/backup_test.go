//go:build unix

package tokens

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/systemtest/production"
)

// Each command is repeated until it fails, so the token nearly always expires in the middle of one.
func TestLongCommandsSayThatTheirTokenHasExpired(t *testing.T) {
	x := newTeam(t)
	x.root("rule put %s --cluster --issuer %[1]s --audience %s --claim sub=* --allow admin", x.name, production.Audience)
	defer x.root("rule delete %s --cluster", x.name)
	for _, command := range []string{"verify", "backup copy-N"} {
		key, said, runs := "WAYSTATION_KEY="+x.issuer.Token(3*time.Second, nil), "", 0
		testkit.Until(t, time.Minute, time.Millisecond, "a failure of "+command, func() bool {
			runs++
			said = x.run(strings.Replace(command, "N", fmt.Sprint(runs), 1), key)
			return !strings.HasSuffix(said, "exit 0")
		})
		has(t, said, "token", "expired")
		lacks(t, said, "context canceled")
	}
}

func TestRestoreListsTheRules(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	x.rule("deploys", "--claim sub=ci --allow publish")
	x.rule("deleted-before", "--claim sub=ci --allow read")
	x.root("rule delete deleted-before --namespace %s", x.name)
	x.root("backup %s/saved", x.dir)
	said := x.run("restore saved --data-dir text")
	has(t, strings.Join(strings.Fields(said), " "), "The keys below", "The rules below", "deploys "+x.name+" "+x.issuer.URL, "sub=ci", "exit 0")
	lacks(t, said, "deleted-before")
	has(t, x.run("restore saved --data-dir json --output json"), `"rules"`, `"deploys"`)
	has(t, x.run("recover --data-dir text --accept-loss"), "The rules below", "deploys")
	has(t, x.run("recover --data-dir json --accept-loss --output json"), `"rules"`, `"deploys"`)
}
