//go:build unix

package mcp_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/testkit"
)

func everyKind() (kinds []kind) {
	for _, overHTTP := range []bool{true, false} {
		for _, version := range []string{newest, "2025-11-25"} {
			kinds = append(kinds, kind{"Go", version, overHTTP}, kind{"TypeScript", version, overHTTP}, kind{"Python", version, overHTTP})
		}
		kinds = append(kinds, kind{"Go", "2025-06-18", overHTTP}, kind{"Go", "2025-03-26", overHTTP})
	}
	return kinds
}

func TestOfficialClients(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	key := c.newKey(t, "--allow", "work,publish,read,monitor", "--groups", "*")
	t.Run("a cancelled take gets no later work", func(t *testing.T) { cancelTake(t, c, key) })
	for i, k := range everyKind() {
		t.Run(k.String()+" lists and calls every tool", func(t *testing.T) {
			t.Parallel()
			name := fmt.Sprint("client-", i)
			testkit.Must(c.admin.CreateGroup(t.Context(), name, client.GroupSettings{Repos: []string{name}, BackoffBase: new(10 * time.Millisecond)}))
			d := c.start(t, k, key)
			defer d.stop()
			testkit.Equal(t, "error, version", []string{d.hello.Failed, d.hello.Version}, []string{"", k.version})
			testkit.Equal(t, "the tools that were called", callEveryTool(t, d, name), slices.Sorted(slices.Values(d.hello.Tools)))
		})
	}
	// Test only the clients that show the error's text. The current TypeScript client and the older Python client show only the HTTP status.
	for _, k := range []kind{{"Go", newest, true}, {"TypeScript", "2025-11-25", true}, {"Python", newest, true}} {
		t.Run(k.String()+" shows why a key is refused", func(t *testing.T) {
			t.Parallel()
			d := c.start(t, k, apikey.New())
			defer d.stop()
			if !strings.Contains(d.hello.Failed, "does not know this key") {
				t.Errorf("the client says %q", d.hello.Failed)
			}
		})
	}
}

// cancelTake lets a call of the tool "take" time out, so that the client cancels it but keeps the HTTP request open. The call
// and its cancellation reach different nodes. The cancelled call must end, and must not take a packet that is sent later.
func cancelTake(t *testing.T, c *cluster, key string) {
	testkit.Must(c.admin.CreateGroup(t.Context(), "later", client.GroupSettings{Repos: []string{"later"}}))
	d := c.start(t, kind{"TypeScript", "2025-11-25", true}, key)
	defer d.stop()
	before := c.begun.Load()
	fmt.Fprintln(d.in, `{"name":"take","arguments":{"group":"later","wait_seconds":40},"timeout":500}`)
	if r := d.read(); !strings.Contains(r.Failed, "timed out") {
		t.Fatalf("the take: %+v", r)
	}
	testkit.Until(t, 30*time.Second, 10*time.Millisecond, "the end of the take and of its cancellation", func() bool { return c.ended.Load() == before+2 })
	d.call("send", arguments{"repo": "later", "content": "x"})
	testkit.Equal(t, "taken", d.call("take", arguments{"group": "later"}).StructuredContent.Taken, true)
}

// callEveryTool uses every tool on a piece of work, and returns the names of the called tools. The name argument
// is used for both the group and its only repository.
func callEveryTool(t *testing.T, d *driver, name string) []string {
	called := map[string]bool{}
	call := func(tool string, args arguments) reply {
		t.Helper()
		r := d.call(tool, args)
		if called[tool] = true; !r.ok() {
			t.Fatalf("%s %v: %s", tool, args, r.text())
		}
		return r
	}
	const task = "rename «Größe» to 大小 \U0001F600\n\"quoted\" <b>"
	sent := call("send", arguments{"repo": name, "content": task, "metadata": arguments{"branch": "main"}}).StructuredContent
	packet := arguments{"repo": name, "sequence": sent.Sequence, "group": name}
	testkit.Equal(t, "the stored content", call("look", packet).StructuredContent.Untrusted.Content.Text, task)

	first := call("take", arguments{"group": name, "wait_seconds": nil}).StructuredContent
	testkit.Equal(t, "the piece", []any{first.Repo, first.Sequence, first.Untrusted.Content.Text}, []any{name, sent.Sequence, task})
	back := call("give_back", arguments{"handle": first.Handle, "outcome": "later", "reason": "busy"})
	testkit.Equal(t, "the state", back.StructuredContent.State, "waiting")

	second := call("take", arguments{"group": name}).StructuredContent
	if late := d.call("finish", arguments{"handle": first.Handle, "result": "late"}); !late.IsError || !strings.HasPrefix(late.text(), refusedAsLate) {
		t.Errorf("a finish with the first handle: %s", late.text())
	}
	call("progress", arguments{"handle": second.Handle, "message": "half done"})
	call("finish", arguments{"handle": second.Handle, "result": "renamed"})
	done := call("wait", packet).StructuredContent
	testkit.Equal(t, "state, result", []string{done.State, done.Untrusted.Result.Text}, []string{"done", "renamed"})
	return slices.Sorted(maps.Keys(called))
}

const refusedAsLate = "STALE_LEASE: "
