package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit/fakenode"
)

// Each invalid flag must cause a usage error, both alone and together with valid flags.
func TestValidFlagsHideNoMistake(t *testing.T) {
	isolate(t)
	const (
		packet    = "--id x|--kind k|--priority high|--meta a=b|--ttl 1h|--deliver-after 1s|--output json"
		badPacket = "--repo=|--priority urgent|--encoding rar|--meta x|--meta =x|--meta c=1 --meta c=2|- -|--output xml"
		dead      = "--repo r|--reason expired|--older-than 1h|--newer-than 2h"
		badDead   = "--group=|--older-than -1s|--newer-than 0s|--newer-than -1s|one two"
		work      = "--concurrency 2|--max 1|--max-batch 1|--credit 1|--concurrency-min 1|--rate 1|--breaker 1|--variant v|--exit-when-empty"
		badWork   = "--group=|--output json|--concurrency 0|--max -1|--max-batch -1|--credit -1|--concurrency-min -1|--concurrency 2 --concurrency-min 3|" +
			"--rate -1|--rate NaN|--rate Inf|--drain-timeout -1s|--breaker -1|--breaker-rest 0s|--breaker 0 --breaker-rest 1s|--variant v=5%|stray"
	)
	n := fakenode.Start(t)
	for _, x := range []struct{ command, good, bad string }{
		{"send --repo r %s", packet, badPacket},
		{"call --repo r --group g %s", packet, badPacket + "|--group=|--wait 2s --deliver-after 2s"},
		{"result r 0 --group g %s", "--by-id|--output json", "--group=|--sequence|stray"},
		{"dead list --group g %s", dead + "|--limit 1|--cursor c", badDead},
		{"dead export --group g %s", dead, badDead},
		{"dead redrive --group g --all %s", dead + "|--limit 1|--rate 1", badDead + "|--sequence 0|--repo= --sequence 1"},
		{"dead discard --group g --all --yes %s", dead + "|--limit 1", badDead + "|--sequence 0|--repo= --sequence 1"},
		{"dead discard --group g %s", "--limit 1|--cursor c", "--all=false"},
		{"verify %s", "--limit 1s|--output json", "--limit 999ms|--limit 1h1s|stray"},
		{"work --group g %s -- " + os.Args[0] + " -test.list=^$", work + "|--keep-output", badWork},
		{"work --group g %s --forward http://" + n.Addr, work, badWork + "|--keep-output|--header nocolon"},
	} {
		for _, good := range []string{"", strings.ReplaceAll(x.good, "|", " ")} {
			for bad := range strings.SplitSeq(x.bad, "|") {
				args := strings.Fields("--addr " + n.Addr + " " + strings.Replace(x.command, "%s", good+" "+bad, 1))
				if code := cli(t, "x", args...).code; code != exitUsage {
					t.Fatalf("%v: exit code %d", args, code)
				}
			}
		}
	}
}

func TestOneFilterSelectsDeadLetters(t *testing.T) {
	n := fakenode.Start(t)
	for _, filter := range []string{"--repo=r", "--reason=expired", "--older-than=1h", "--newer-than=1h", "--all"} {
		if r := cli(t, "", "--addr", n.Addr, "dead", "discard", "--group", "g", "--yes", filter); r.code != 0 {
			t.Errorf("%s: %+v", filter, r)
		}
	}
}
