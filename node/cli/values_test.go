package cli

import (
	"maps"
	"strings"
	"testing"
)

// A command refuses a value that would not mean what its user intends, before it calls a node.
func TestValuesThatMeanSomethingElse(t *testing.T) {
	isolate(t)
	packet := file(t, "packet", "content")
	for _, x := range []struct{ args, want string }{
		{"send --repo r --addr= FILE", "--addr has no value"},
		{"--addr= send --repo r FILE", "--addr has no value"},
		{"send --repo r --id= FILE", "--id has no value"},
		{"call --repo r --group g --id= FILE", "--id has no value"},
		{"send --repo r --meta k=1 --meta k=2 FILE", "--meta k is given twice"},
		{"send --repo r - FILE -", "- is given twice"},
		{"group create g --start=", "--start has no value"},
		{"group create g --order-policy=", "--order-policy has no value"},
		{"dead export --group g --repo=", "--repo has no value"},
		{"dead discard --group g --repo r --reason=", "--reason has no value"},
		{"dead discard --group g --repo r --sequence 0", "numbered from 1"},
		{"dead discard --group g --older-than -24h", "--older-than -24h0m0s: want an age"},
		{"dead discard --group g --all --newer-than 0s", "--newer-than 0s: want an age"},
		{"dead redrive --group g --newer-than -1h", "--newer-than -1h0m0s: want an age"},
		{"dead list --group g --older-than -1h", "want an age"},
		{"dead export --group g --older-than -1h", "want an age"},
	} {
		args := strings.Fields(strings.ReplaceAll(x.args, "FILE", packet))
		if r := cli(t, "", args...); r.code != exitUsage || !strings.Contains(r.err, x.want) {
			t.Errorf("%s: %+v, want %q", x.args, r, x.want)
		}
	}
}

// pflag would read 010 as 8, and that packet would be discarded.
func TestNumbersPaddedWithZeros(t *testing.T) {
	fs, _ := newFlagSet("dead discard")
	sequence := fs.Uint64("sequence", 0, "")
	if err := parseFlags(fs, []string{"--sequence", "010"}, ""); err != nil || *sequence != 10 {
		t.Errorf("--sequence 010 is %d, %v", *sequence, err)
	}
}

func TestSendSaysThatInputWasEmpty(t *testing.T) {
	startNode(t)
	cli(t, "", "send", "--repo", "r").says(t, 0, "standard input was empty")
	if r := cli(t, "x", "send", "--repo", "r"); r.code != 0 || r.err != "" {
		t.Errorf("%+v", r)
	}
}

// HTTP headers give lower-case names; other senders use any case.
func TestMetaVariablesThatDifferInCase(t *testing.T) {
	for range 20 { // a map has another order each time
		got := metaVariables(map[string]string{"branch": "a", "Branch": "b", "bRANCH": "c"})
		if len(got) != 1 || got["WAYSTATION_META_BRANCH"] != "b" {
			t.Fatalf("%v, want that of Branch", got)
		}
	}
}

// A script can read a webhook's headers, and a name that needs replacements does not override
// another.
func TestMetaVariablesOfHeaders(t *testing.T) {
	got := metaVariables(map[string]string{"header:x-github-event": "push", "a-b": "1", "a.b": "2", "a_b": "3", "x y": "4", "größe": "5", "": "6"})
	want := map[string]string{"WAYSTATION_META_HEADER_X_GITHUB_EVENT": "push", "WAYSTATION_META_A_B": "3"}
	if !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
