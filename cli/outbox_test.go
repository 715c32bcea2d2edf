package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/outbox"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/testkit"
)

func outboxStatus(t *testing.T, dir string) (s outbox.Status) {
	t.Helper()
	testkit.NoError(t, json.Unmarshal([]byte(cli(t, "", "outbox", dir, "--output", "json").out), &s))
	return s
}

// outboxArgs splits a command line, and puts dir in the place of DIR.
func outboxArgs(line, dir string) []string {
	args := strings.Fields(line)
	if i := slices.Index(args, "DIR"); i >= 0 {
		args[i] = dir
	}
	return args
}

// flushFailsWith repeats `outbox flush` until it fails with the given exit code and reason.
func flushFailsWith(t *testing.T, dir string, code int, reason string) {
	t.Helper()
	var timeout time.Duration
	until(t, reason, func() bool {
		timeout += 200 * time.Millisecond // a busy machine needs longer to connect
		r := cli(t, "", "outbox", "flush", dir, "--timeout", timeout.String())
		return r.code == code && strings.Contains(r.err, reason)
	})
}

func outboxContents(t *testing.T, c *client.Client, repo string) (contents []string) {
	t.Helper()
	for p, err := range c.AllPackets(t.Context(), repo, 0) {
		testkit.NoError(t, err)
		contents = append(contents, string(p.Content))
	}
	return contents
}

// An outbox is copied, and both copies are sent, so the old packets arrive twice, as after a crash. The node must store each packet
// once. The test sets no packet ids, so the result does not depend on how long the node remembers ids.
func TestOutboxThatWasCopiedSendsOldPacketsOnceAndLosesNoNewOne(t *testing.T) {
	c, dir, copied := dialed(t, startNode(t).Addresses.GRPC), t.TempDir(), t.TempDir()
	cli(t, "", "send", "--outbox", dir, "--repo", "r", file(t, "a", "same"), file(t, "b", "same")).says(t, exitOK, "r outbox 1\nr outbox 2\n")
	cli(t, "?", "send", "--outbox", dir, "--repo", "q", "--unordered", "--output", "json").says(t, exitOK, `{"outbox_number":3,"repo_id":"q"}`)
	testkit.NoError(t, os.CopyFS(copied, os.DirFS(dir)))
	for _, d := range []string{dir, copied} {
		mustRun(t, d, "send", "--outbox", d, "--repo", "r")
		mustRun(t, "", "outbox", "flush", d)
	}
	testkit.Equal(t, "contents", outboxContents(t, c, "r"), []string{"same", "same", dir, copied})
	awaitOut(t, func(out string) bool { return strings.Count(out, "q#") == 1 }, "repos")
}

func TestOutboxKeepsEveryFieldOfAPacket(t *testing.T) {
	c, dir := dialed(t, startNode(t).Addresses.GRPC), t.TempDir()
	env := map[string]string{"TRACEPARENT": "00-" + strings.Repeat("a", 32) + "-" + strings.Repeat("b", 16) + "-01"}
	for _, flags := range []string{
		"--repo direct --id x", "--outbox DIR --repo r --id x", "--outbox DIR --repo r --id x", "--outbox DIR --repo r --id-by-content", "--outbox DIR --repo r --id-by-content",
	} {
		args := outboxArgs("send --kind k --meta a=b --priority high --ttl 2h --deliver-after 1h --cost 7 "+flags, dir)
		cliEnv(t, "text", env, args...).says(t, exitOK)
	}
	mustRun(t, "", "outbox", "flush", dir)
	want, got := testkit.Must(c.LookupID(t.Context(), "direct", "x")).Packet.Packet, testkit.Must(c.LookupID(t.Context(), "r", "x")).Packet.Packet
	testkit.Equal(t, "has its time", got.CreatedAt.Before(want.CreatedAt), false)
	want.RepoID, want.CreatedAt = got.RepoID, got.CreatedAt
	testkit.Equal(t, "packet", got, want)
	testkit.Equal(t, "one for each id", outboxContents(t, c, "r"), []string{"text", "text"})
}

func TestOutboxReportsWhatItSetAside(t *testing.T) {
	c, dir := dialed(t, startNode(t).Addresses.GRPC), t.TempDir()
	send := []string{"send", "--outbox", dir, "--repo", "r"}
	mustRun(t, "late", append(send, "--deliver-after", "400d")...)
	mustRun(t, "next", send...)
	cli(t, "", "outbox", "flush", dir).says(t, exitFailure, "set aside")
	cli(t, "", "outbox", dir).says(t, exitFailure, "SET ASIDE", "deliver_after: ", "waits behind", "outbox retry")
	cli(t, "later", send...).says(t, exitOK, "set aside")
	cli(t, "", "outbox", "retry", dir, "1").says(t, exitOK, "queued 1 packet")
	cli(t, "", "outbox", "flush", dir).says(t, exitFailure)
	testkit.Equal(t, "its number", outboxStatus(t, dir).SetAside[0].Number, 1)
	cli(t, "", "outbox", "drop", dir, "--all").says(t, exitUsage, "would delete 1 packet", "--yes")
	cli(t, "", "outbox", "drop", dir, "--all", "--yes").says(t, exitOK, "dropped 1 packet")
	mustRun(t, "", "outbox", "flush", dir)
	testkit.Equal(t, "sent", outboxContents(t, c, "r"), []string{"next", "later"})
	cli(t, "", "outbox", dir).says(t, exitOK, "0 packets")
}

func TestOutboxWaitsUntilItsSettingsAreRight(t *testing.T) {
	t.Parallel()
	root, dir := startTeamNode(t, newCertFolder(t), ""), t.TempDir()
	first := root.withNewKey("first", "--allow", "publish", "--repos", "api/*")
	wrong := first.with(option.AddrVariable, unusedAddr(t), option.TLSCAVariable, "", option.TLSVariable, "true")
	wrong.run("0", "send", "--outbox", dir, "--repo", "api/a").says(t, exitOK)
	flushFailsWith(t, dir, exitUnreachable, "could not reach")
	first.run("x", "send", "--outbox", dir, "--repo", "api/a").says(t, exitFailure, "another address", "nothing was stored")

	first.run("", "outbox", "set", dir, "--max-packets", "9").says(t, exitOK, wrong.env[option.AddrVariable], "9 packets") // the address stays unchanged
	mustRun(t, "", "outbox", "set", dir, "--addr", root.GRPC)
	flushFailsWith(t, dir, exitFailure, "--tls-ca")
	first.run("", "outbox", "set", dir, "--replace").says(t, exitOK, "9 packets")
	mustRun(t, "1", "send", "--outbox", dir, "--repo", "web") // the sender inherits the outbox's connection settings
	cli(t, "", "outbox", "flush", dir).says(t, exitFailure, "set aside")
	cli(t, "", "outbox", dir).says(t, exitFailure, "does not reach")

	root.run("", "key", "revoke", "first", "--namespace", "acme").says(t, exitOK)
	first.run("2", "send", "--outbox", dir, "--repo", "api/a").says(t, exitOK)
	flushFailsWith(t, dir, exitFailure, "was revoked")
	if r := cli(t, "", "outbox", dir, "--output", "json"); strings.Contains(r.out+r.err, first.key()) {
		t.Error("the key is printed")
	}
	second := root.withNewKey("second", "--allow", "publish")
	second.run("x", "send", "--outbox", dir, "--repo", "api/a").says(t, exitFailure, "another key")
	mustRun(t, "", "outbox", "set", dir, "--key-file", file(t, "key", second.key()))
	mustRun(t, "", "outbox", "retry", dir, "--all")
	mustRun(t, "", "outbox", "flush", dir)
	testkit.Equal(t, "in the key's namespace", len(root.run("", "tail", "api/a", "--namespace", "acme").lines()), 2)
	root.run("", "tail", "web", "--namespace", "acme").says(t, exitOK, "\t1\n")
}

func TestOutboxWaitsForItsNamespace(t *testing.T) {
	startNode(t)
	dir := t.TempDir()
	mustRun(t, "text", "send", "--outbox", dir, "--repo", "r", "--namespace", "acme")
	cli(t, "x", "send", "--outbox", dir, "--repo", "r").says(t, exitFailure, "another namespace")
	flushFailsWith(t, dir, exitFailure, `no namespace "acme"`)
	cli(t, "", "outbox", dir).says(t, exitOK, "no process sends", `no namespace "acme"`)
	mustRun(t, "", "namespace", "create", "acme")
	mustRun(t, "", "outbox", "flush", dir)
	cli(t, "", "tail", "r", "--namespace", "acme").says(t, exitOK, "text")
}

func TestOutboxSetsAsideTheResendOfACancelledPacket(t *testing.T) {
	startNode(t)
	for command, code := range map[string]int{"cancel": exitFailure, "erase": exitOK} {
		dir := t.TempDir()
		mustRun(t, "x", "send", "--repo", "r", "--id", command)
		mustRun(t, "", command, "r", command)
		mustRun(t, "x", "send", "--repo", "r", "--id", command, "--outbox", dir)
		if cli(t, "", "outbox", "flush", dir).says(t, code); code == exitFailure {
			cli(t, "", "outbox", dir).says(t, code, "give it another id")
		}
	}
}

func TestOutboxMistakes(t *testing.T) {
	t.Parallel()
	dir, addr := filepath.Join(t.TempDir(), "outbox"), unusedAddr(t)
	send := "send --addr " + addr + " --repo r --outbox "
	for _, c := range []struct {
		line string
		code int
		want string
	}{
		{"outbox DIR", exitFailure, "there is no outbox"},
		{"outbox flsh", exitFailure, "did you mean `outbox flush`?"},
		{send + "DIR --timeout 1s", exitUsage, "no effect with --outbox"},
		{send + "DIR --addr nowhere", exitUsage, "want HOST:PORT"},
		{send + "DIR --key-file missing", exitUsage, "cannot be read"},
		{send + "DIR --ttl 1s --deliver-after 2s", exitUsage, "deliver_after"},
		{"send --repo r --outbox=", exitUsage, "--outbox has no value"},
		{"outbox set DIR --max-bytes 0", exitUsage, "at least 1"},
		{"outbox set DIR --max-packets 1 --addr " + addr, exitOK, "at most 1 packet and 1GiB"},
		{send + "DIR", exitOK, "r outbox 1"},
		{send + "DIR", exitFailure, "is full"},
		{"outbox drop DIR", exitUsage, "or --all"},
		{"outbox drop DIR 1 --all", exitUsage, "or --all"},
		{"outbox retry DIR one", exitUsage, "not a packet's number"},
		{"outbox drop DIR 1", exitFailure, "no packet 1 was set aside"},
	} {
		cli(t, "text", outboxArgs(c.line, dir)...).says(t, c.code, c.want)
	}
}

func TestOutboxStoresWhileItsKeyFileIsUnusable(t *testing.T) {
	t.Parallel()
	root, dir := startTeamNode(t, newCertFolder(t), ""), t.TempDir()
	sender := root.withNewKey("sender", "--allow", "publish")
	path := file(t, "key", sender.key())
	send := []string{"send", "--outbox", dir, "--repo", "r", "--key-file", path}
	sender.run("0", send...).says(t, exitOK)
	testkit.NoError(t, os.WriteFile(path, []byte("null"), 0o600))
	sender.run("1", send...).says(t, exitOK, "wait in the outbox")
	sender.run("x", "send", "--outbox", dir, "--repo", "r", "--key-file", file(t, "other", "null")).says(t, exitUsage, "not a key")
	testkit.Equal(t, "waiting", outboxStatus(t, dir).Waiting, 2)
	testkit.NoError(t, os.WriteFile(path, []byte(sender.key()), 0o600))
	mustRun(t, "", "outbox", "flush", dir)
}
