package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestCommandsAcceptTheSendersNameOfUnorderedPackets(t *testing.T) {
	node := connectTo(t, startNode(t).Addresses.GRPC)
	mustRun(t, "", "group", "create", "ci")
	send := func(id, content string) { mustRun(t, content, "send", "--repo", "q", "--unordered", "--id", id) }
	pull := func() *waystationv1.Delivery {
		return testkit.Must(node.Pull(t.Context(), &waystationv1.PullRequest{Group: "ci", Max: 1, WaitMs: 30_000, LeaseMs: 3_600_000})).GetDeliveries()[0]
	}
	for i, content := range []string{"twin", "twin", "single"} {
		send(fmt.Sprint("d", i), content)
		d := pull()
		testkit.Must(node.Settle(t.Context(), &waystationv1.SettleRequest{Group: "ci", Settlements: []*waystationv1.Settlement{
			{RepoId: d.GetPacket().GetRepoId(), Sequence: d.GetSequence(), LeaseToken: d.GetLeaseToken(), Outcome: waystationv1.Outcome_DEAD, Error: "no"},
		}}))
	}
	send("running", "x")
	pull()
	send("waiting", "a needle")
	waiting := "q#waiting"

	reason := wantOutput(t, "repo "+waiting, exitOK, `\nci: (\w+) `)[1]
	wantOutput(t, "repo q", exitOK, `(?s)^repository +q\nbacklog +2 packets.*DEAD +OLDEST\nci +1 +1 +3 +`+waiting+`\n\nci, oldest unordered packet: `+reason)
	wantOutput(t, "repo other", 1, `nothing was ever accepted`)
	wantOutput(t, "search --repo q needle", exitOK, `\nunordered +waiting +content +a needle\n$`)
	wantOutput(t, "promote q --group ci", exitOK, `promoted: `+waiting)
	wantOutput(t, "tail q", 1, `only unordered packets`)
	wantOutput(t, "cancel q 1", 1, `give a packet's id`)
	wantOutput(t, "dead count --group ci --repo q", exitOK, `dead letters: 3\.`)
	wantOutput(t, "dead export --group ci --letter q:1", exitOK, `exported: 0`)

	exported := cli(t, "", "dead", "export", "--group", "ci", "--repo", "q").out
	testkit.Equal(t, "exported lines", strings.Count(exported, "\n"), 3)
	// The twins get the same id only if they were created in the same second.
	createdAt := regexp.MustCompile(`"created_at":"[^"]+"`)
	exported = createdAt.ReplaceAllLiteralString(exported, createdAt.FindString(exported))
	mustRun(t, exported, "dead", "import", "-")
	importedID := func(content string) string {
		return wantOutput(t, "search --repo q "+content, exitOK, `unordered +(dead/\S+)`)[1]
	}
	wantOutput(t, "cancel q "+importedID("twin"), exitUsage, `several imported packets`)
	single := importedID("single")
	wantOutput(t, "result q "+single+" --group ci", 1, `pending|not settled|waits`)
	wantOutput(t, "cancel q "+single, exitOK, `cancelled packet 2 of q#d2 `)
	mustRun(t, strings.Replace(exported, `"c2luZ2xl"`, `"c2VjcmV0"`, 1), "dead", "import", "-")
	wantOutput(t, "erase q "+importedID("secret"), exitOK, `erased packet dead/\S+ of q from the disks of all nodes`)
	wantOutput(t, "search --repo q secret", exitOK, `found no match`)
}
