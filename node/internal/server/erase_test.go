package server_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/cli"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

// newSecret returns text that no compression can shorten by matching.
func newSecret() string { return rand.Text() + rand.Text() + rand.Text() }

// inCode surrounds a secret with source code, so that the node stores the content compressed.
func inCode(secret string) string { return sourceFile(0) + secret + sourceFile(1) }

// filesWith lists the files of a data folder that hold any sixth of a secret. A chunk's header or a
// compressor's tag may interrupt the secret, but not each of its parts.
func filesWith(dir, secret string) (paths []string) {
	_ = filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return nil //nolint:nilerr // the node deletes files meanwhile
		}
		data, _ := os.ReadFile(path)
		for part := range slices.Chunk([]byte(secret), len(secret)/6) {
			if bytes.Contains(data, part) {
				paths = append(paths, path)
				break
			}
		}
		return nil
	})
	return paths
}

// eraseCluster is three nodes, of which nodes[0] and nodes[1] always run.
type eraseCluster struct {
	t     *testing.T
	nodes [3]*node
}

// awaitSecrets waits until each node has each secret in one of its stores.
func (c *eraseCluster) awaitSecrets(store string, secrets ...string) {
	c.t.Helper()
	for _, n := range c.nodes {
		for i, secret := range secrets {
			await(c.t, fmt.Sprintf("secret %d in %s of %s", i, store, n.Name), func() bool { return len(filesWith(filepath.Join(n.dir, store), secret)) > 0 })
		}
	}
}

func (c *eraseCluster) wantGone(nodes []*node, secrets ...string) {
	c.t.Helper()
	for _, n := range nodes {
		for i, secret := range secrets {
			if paths := filesWith(n.dir, secret); len(paths) > 0 {
				c.t.Errorf("secret %d is still in %v", i, paths)
			}
		}
	}
}

func (n *node) eraseCommand(args ...string) (code int, output string) {
	var out bytes.Buffer
	s := command.Streams{Out: &out, Err: &out, Getenv: func(string) (string, bool) { return "", false }}
	code = new(cli.Program).Main(n.t.Context(), s, append([]string{"erase", "--addr", n.Addresses.GRPC}, args...))
	return code, out.String()
}

// erase runs the command at a node, and checks that the secrets are then in no file.
func (c *eraseCluster) erase(at int, repo, packet string, secrets ...string) {
	c.t.Helper()
	code, out := c.nodes[at].eraseCommand(repo, packet, "--wait", "2m")
	if code != 0 || !strings.Contains(out, "from the disks of all nodes: second, test, third\n") {
		c.t.Fatalf("erase %s %s: exit code %d: %s", repo, packet, code, out)
	}
	c.wantGone(c.nodes[:], secrets...)
}

// spill moves a repository's packets from the logs to the tables, by erasing another packet.
func (c *eraseCluster) spill(repo string) {
	c.t.Helper()
	c.erase(0, repo, c.nodes[0].publish(repo, "other").Sequence)
}

// settle takes the only waiting packet and settles it.
func (c *eraseCluster) settle(s *waystationv1.Settlement) {
	c.t.Helper()
	d := c.nodes[0].take("ci", 1, "")[0]
	s.RepoId = d.RepoID
	fmt.Sscan(d.Sequence+" "+d.LeaseToken, &s.Sequence, &s.LeaseToken)
	await(c.t, "a settlement", func() bool {
		resp, err := c.nodes[0].rpc.Settle(c.t.Context(), &waystationv1.SettleRequest{Group: "ci", Settlements: []*waystationv1.Settlement{s}})
		return err == nil && resp.GetResults()[0].GetError() == nil
	})
}

// publishRun publishes packets in one frame, with the ids p1, p2, ….
func (c *eraseCluster) publishRun(repo string, contents ...string) {
	c.t.Helper()
	frame := &waystationv1.PublishStreamRequest{}
	for i, content := range contents {
		frame.Packets = append(frame.Packets, &waystationv1.CodePacket{RepoId: repo, PacketId: fmt.Sprint("p", i+1), Content: []byte(content)})
	}
	await(c.t, "receipts", func() bool {
		ctx, cancel := context.WithCancel(c.t.Context())
		defer cancel()
		stream, err := c.nodes[0].rpc.PublishStream(ctx)
		if err != nil || stream.Send(frame) != nil {
			return false
		}
		for left := len(contents); left > 0; {
			resp, err := stream.Recv()
			if err != nil || slices.ContainsFunc(resp.GetResults(), func(r *waystationv1.PublishResult) bool { return r.GetError() != nil }) {
				return false
			}
			left -= len(resp.GetResults())
		}
		return true
	})
}

func (c *eraseCluster) wantPackets(repo string, want ...string) {
	c.t.Helper()
	var page struct{ Packets []struct{ Content []byte } }
	c.nodes[1].read("/v1/repos/"+repo+"/packets?from=1", &page)
	var got []string
	for _, p := range page.Packets {
		got = append(got, string(p.Content))
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("%s has %q, want %q", repo, got, want)
	}
}

func TestEraseLeavesNoByteOnAnyNode(t *testing.T) {
	t.Parallel()
	const id = "Waystation-Packet-Id"
	c := &eraseCluster{t: t, nodes: startCluster(t)}

	t.Log("in the log, with a failure")
	content, text := newSecret(), newSecret()
	c.nodes[0].publish("acme/caf\u00e9", inCode(content), id, "oops")
	c.settle(&waystationv1.Settlement{Outcome: waystationv1.Outcome_RETRY, Error: text, RetryAfterMs: 600_000})
	c.awaitSecrets("log", content, text)
	c.erase(1, "acme/cafe\u0301", "oops", content, text)

	t.Log("settled, with a result")
	content, text = newSecret(), newSecret()
	c.nodes[0].publish("acme/done", content, id, "oops")
	c.spill("acme/done")
	c.settle(&waystationv1.Settlement{Outcome: waystationv1.Outcome_DONE, Result: []byte(text)})
	c.awaitSecrets("state", content)
	c.awaitSecrets("log", text)
	c.erase(2, "acme/done", "1", content, text)

	t.Log("a dead letter")
	content, text = newSecret(), newSecret()
	c.nodes[0].publish("acme/dead", inCode(content), id, "oops")
	c.settle(&waystationv1.Settlement{Outcome: waystationv1.Outcome_DEAD, Error: text})
	c.spill("acme/dead")
	c.awaitSecrets("state", content, text)
	c.erase(0, "acme/dead", "oops", content, text)

	t.Log("beside live packets of its run: first in the log, then spilled")
	content, text = newSecret(), newSecret()
	for i := range 8 {
		c.nodes[0].publish(fmt.Sprint("bystander/", i), fmt.Sprint("kept ", i))
	}
	c.publishRun("acme/run", "one", content, inCode("three"), inCode(text), "five", "six")
	c.awaitSecrets("log", content, text)
	c.erase(1, "acme/run", "p2", content)
	c.awaitSecrets("state", text)
	c.erase(2, "acme/run", "p4", text)

	t.Log("in a namespace")
	c.eraseInANamespace()

	t.Log("with a node that is down")
	content = newSecret()
	sequence := c.nodes[0].publish("acme/run", content, id, "late").Sequence
	c.awaitSecrets("log", content)
	c.nodes[2].stop()
	await(t, "two confirmations", func() bool {
		code, out := c.nodes[0].eraseCommand("acme/run", "late", "--wait", "200ms")
		if code != 1 {
			t.Fatalf("exit code %d: %s", code, out)
		}
		return strings.Contains(out, "confirmed: second, test\npending: third (it does not answer") && strings.Contains(out, "waystation erase acme/run "+sequence+" --sequence")
	})
	c.wantGone(c.nodes[:2], content)
	var answer eraseAnswer
	await(t, "an answer that is not final", func() bool {
		return c.nodes[1].http("DELETE", "/v1/repos/acme/run/packets/"+sequence+"?erase=true&by=sequence", "", &answer) == http.StatusAccepted
	})
	if answer.Erased || !slices.Contains(answer.Pending, "third") || len(filesWith(c.nodes[2].dir, content)) == 0 {
		t.Errorf("the third node has the secret, but the answer is %+v", answer)
	}
	c.nodes[2] = start(t, c.nodes[2].dir, joining(c.nodes[0], "third"))
	await(t, "the returning node to scrub without a request", func() bool { return len(filesWith(c.nodes[2].dir, content)) == 0 })
	c.erase(2, "acme/run", sequence, content)

	c.wantPackets("acme/run", "one", inCode("three"), "five", "six")
	for i := range 8 {
		c.wantPackets(fmt.Sprint("bystander/", i), fmt.Sprint("kept ", i))
	}
	c.nodes[0].agree(t, 3)
}

func TestEraseAsItsUserSeesIt(t *testing.T) {
	t.Parallel()
	dir, secret := dataDir(t), newSecret()
	n := start(t, dir, func(c *config.Config) { c.Partitions = 1 })
	n.publish("acme/api", secret, "Waystation-Packet-Id", "oops")
	for args, want := range map[string]string{
		"acme/api":                          "2 waystation: erase: want a repository",
		"acme/api oops --sequence":          "2 waystation: erase: --sequence with",
		"acme/api 1 --sequence --by-id":     "not both",
		"acme/api oops --wait=-1s":          "2 waystation: erase: --wait",
		"acme/api opos":                     "erase it by its sequence",
		"acme/api 1 --sequence --forgotten": "is only for an id",
		"acme/api 7 --sequence":             "1 waystation: sequence: the repository has no packet with this number",
		"acme/apu 1 --sequence":             "1 waystation: sequence: the repository has no packet with this number",
	} {
		if code, out := n.eraseCommand(strings.Fields(args)...); code == 0 || !strings.Contains(fmt.Sprint(code, " ", out), want) {
			t.Errorf("%s: exit code %d: %s", args, code, out)
		}
	}
	for query, field := range map[string]string{"erase=yes": "erase", "erase": "erase", "wait_ms=5": "wait_ms", "forgotten=true": "forgotten", "erase=true&wait_ms=60001": "wait_ms"} {
		var refusal errorResponse
		if status := n.http("DELETE", "/v1/repos/acme/api/packets/oops?"+query, "", &refusal); status != http.StatusBadRequest || refusal.Error.Field != field {
			t.Errorf("%s: %d %+v", query, status, refusal)
		}
	}
	(&eraseCluster{t: t, nodes: [3]*node{1: n}}).wantPackets("acme/api", secret)

	var answer eraseAnswer
	await(t, "the confirmation, by calls that do not wait", func() bool {
		return n.http("DELETE", "/v1/repos/acme/api/packets/oops?erase=true", "", &answer) == http.StatusOK
	})
	if !answer.Erased || answer.Sequence != 1 || len(answer.Unsearched) > 0 || len(filesWith(dir, secret)) > 0 {
		t.Errorf("%+v, and the secret is in %v", answer, filesWith(dir, secret))
	}

	old := filepath.Join(dir, "before-recovery-1")
	testkit.NoError(t, os.MkdirAll(filepath.Join(old, "log"), 0o755))
	if code, out := n.eraseCommand("acme/api", "1", "--sequence", "--wait", "0s"); code != 0 || !strings.Contains(out, "not searched, and may hold the packet: test: "+old) {
		t.Errorf("a repetition: exit code %d: %s", code, out)
	}
}

// eraseInANamespace checks that an erase removes a kept packet, and does not affect a packet with the same name in another namespace.
func (c *eraseCluster) eraseInANamespace() {
	const id = "Waystation-Packet-Id"
	t := c.t
	addNamespace("shop", c.nodes[:]...)
	shop, secrets := tenant{c.nodes[0], "shop"}, []string{newSecret(), newSecret(), newSecret()}
	erase := func(at int, packet string, secrets ...string) {
		t.Helper()
		if code, out := c.nodes[at].eraseCommand("r", packet, "--namespace", "shop", "--wait", "2m"); code != 0 {
			t.Fatalf("erase %s: exit code %d: %s", packet, code, out)
		}
		c.wantGone(c.nodes[:], secrets...)
	}
	shop.inside("POST", "/v1/namespaces/shop", `{"keep":"1h"}`, nil)
	shop.inside("POST", "/v1/groups", `{"name":"ci"}`, nil)
	c.nodes[0].publish("r", "stays", id, "p0")
	for i, secret := range secrets {
		if i == 2 { // the first two are only kept from here on
			shop.inside("POST", "/v1/groups/ci/seek", `{"to":"now"}`, nil)
		}
		c.nodes[0].publish("r", secret, id, fmt.Sprint("p", i), namespace.Header, "shop")
	}
	c.awaitSecrets("log", secrets...)
	erase(0, "p0", secrets[0])
	c.awaitSecrets("state", secrets[1:]...)
	erase(1, "p1", secrets[1])
	erase(2, "p2", secrets[2])
	c.wantPackets("r", "stays")
}

type eraseAnswer struct {
	Sequence            uint64 `json:",string"`
	Erased              bool
	Pending, Unsearched []string
}

func TestErasedStatesAndTimersLeaveNoByteOnAnyNode(t *testing.T) {
	t.Parallel()
	c := &eraseCluster{t: t, nodes: startCluster(t)}
	old, state, timer := newSecret(), newSecret(), newSecret()
	c.nodes[0].must("POST /v1/groups", `{"name":"g","stateful":true}`, nil)
	for _, secret := range []string{old, state} {
		c.nodes[0].must("POST /v1/groups/g/state", fmt.Sprintf(`{"repo_id":"r","state":%q}`, base64.StdEncoding.EncodeToString([]byte(secret))), nil)
	}
	erase := func(n *node, route string, secrets ...string) {
		t.Helper()
		c.awaitSecrets("log", secrets...)
		var x struct{ Erasure struct{ Confirmed []string } }
		await(t, "the confirmations", func() bool {
			n.must("DELETE "+route+"&erase=true&wait_ms=20000", "", &x)
			return len(x.Erasure.Confirmed) == 3
		})
		c.wantGone(c.nodes[:], secrets...)
	}
	erase(c.nodes[1], "/v1/groups/g/state?repo=r", old, state)
	c.nodes[0].must("POST /v1/repos/r/packets", timer, nil, "Waystation-Timer", "t", "Waystation-Timer-In", "1h")
	erase(c.nodes[2], "/v1/timers?repo=r&name=t", timer)
}
