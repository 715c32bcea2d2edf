package server_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/server"
)

// eraseCase is a test case with its own repository and group. Its packets with the id "p1" contain a secret.
type eraseCase struct {
	*eraseCluster
	name, secret string
	worker       *outputWriter
	args         []string // the arguments of the erase command
}

func (x *eraseCase) send(headers ...string) *eraseCase {
	x.nodes[0].publish(x.name, x.secret, append(headers, "Waystation-Packet-Id", "p1", "Waystation-Meta-Token", x.secret, "Waystation-Meta-Branch", "main")...)
	return x
}

func (x *eraseCase) unordered() *eraseCase { return x.send("Waystation-Unordered", "true") }

func (x *eraseCase) lease() *eraseCase { x.worker = x.nodes[0].lease(x.name); return x }

func (x *eraseCase) output() *eraseCase { x.worker.write(x.secret); return x }

func (x *eraseCase) settle(s *waystationv1.Settlement, wantCode string) {
	s.RepoId, s.Sequence, s.LeaseToken = x.worker.GetPacket().GetRepoId(), x.worker.GetSequence(), x.worker.GetLeaseToken()
	await(x.t, "a settlement in "+x.name, func() bool {
		resp, err := x.nodes[0].rpc.Settle(x.t.Context(), &waystationv1.SettleRequest{Group: x.name, Settlements: []*waystationv1.Settlement{s}})
		return err == nil && resp.GetResults()[0].GetError().GetCode() == wantCode
	})
}

func (x *eraseCase) done(result string) {
	x.settle(&waystationv1.Settlement{Outcome: waystationv1.Outcome_DONE, Result: []byte(result)}, "")
}

func (x *eraseCase) reject(wantCode string) {
	x.settle(&waystationv1.Settlement{Outcome: waystationv1.Outcome_DEAD, Error: x.secret}, wantCode)
}

func (x *eraseCase) redrive() {
	x.nodes[0].must("POST /v1/groups/"+x.name+"/dead/redrive", `{"repo_id":"`+x.name+`"}`, nil)
}

func (x *eraseCase) set(settings string) {
	x.nodes[0].must("POST /v1/groups/"+x.name, `{"accept_loss":true,`+settings[1:], nil)
}

func (x *eraseCase) sendNewer() {
	x.nodes[0].publish(x.name, "newer", "Waystation-Meta-Branch", "main")
}

func (x *eraseCase) forgotten() { x.args = append(x.args, "--forgotten") }

func (x *eraseCase) awaitForgottenRepo() {
	await(x.t, "the unordered repository to be forgotten", func() bool {
		return x.nodes[0].http("GET", fmt.Sprintf("/v1/repos/%s/packets/%d?by=sequence", x.worker.GetPacket().GetRepoId(), x.worker.GetSequence()), "", nil) == http.StatusNotFound
	})
}

func (x *eraseCase) resendAtAPosition() {
	p := &waystationv1.CodePacket{RepoId: x.name, PacketId: "p1", Content: []byte(x.secret), Position: &waystationv1.Position{Producer: "p", Epoch: 1, Sequence: 1}}
	await(x.t, "a duplicate", func() bool {
		resp, _ := x.nodes[0].rpc.Publish(x.t.Context(), &waystationv1.PublishRequest{Packet: p})
		return strings.HasPrefix(resp.GetReceipt().GetWithdrawn(), "erased")
	})
}

// The secrets are random and therefore incompressible, so a search finds them even in compressed files.
func TestConfirmedEraseHasLeftNothing(t *testing.T) {
	t.Parallel()
	const newest = `{"newest_by":"meta:branch"}`
	// The step "early" runs so long before the erase that the node forgets the packet's id. Any erase also removes such forgotten
	// packets from the files, and so could hide a failure in a later case. Therefore the cases with this step come first.
	table := []struct {
		name                 string
		early, before, after func(x *eraseCase)
	}{
		{name: "unordered-by-id", early: func(x *eraseCase) { x.unordered().lease().done("") }, before: func(x *eraseCase) { x.awaitForgottenRepo(); x.forgotten() }},
		{name: "unordered-by-receipt", early: func(x *eraseCase) { x.unordered().lease().done(x.secret) }, before: func(x *eraseCase) {
			x.awaitForgottenRepo()
			x.args = []string{x.worker.GetPacket().GetRepoId(), fmt.Sprint(x.worker.GetSequence()), "--sequence"}
		}},
		{name: "unordered-then-ordered", early: func(x *eraseCase) { x.unordered().lease().done("") }, before: func(x *eraseCase) {
			x.awaitForgottenRepo()
			x.send()
		}},
		{name: "several-lives", early: func(x *eraseCase) { x.unordered().lease().done(x.secret) }, before: func(x *eraseCase) { x.awaitForgottenRepo(); x.unordered().send() }},
		{name: "beside-a-waiting-packet", early: func(x *eraseCase) {
			x.publishRun(x.name, x.secret, "stays")
			x.spill(x.name)
			x.lease().done("")
		}, before: (*eraseCase).forgotten, after: func(x *eraseCase) { x.wantPackets(x.name, "stays") }},
		{name: "old-output", early: func(x *eraseCase) { x.set(`{"result_ttl":"1d"}`); x.send().lease().output().done("") }},
		{name: "superseded", early: func(x *eraseCase) { x.set(newest); x.send().sendNewer() }},
		{name: "compared", early: func(x *eraseCase) { x.send().sendNewer(); x.set(newest) }},
		{name: "result-of-a-reused-id", early: func(x *eraseCase) { x.send().lease().reject("") }, before: func(x *eraseCase) {
			x.send().lease().done("")
			x.redrive()
			x.lease().done(x.secret)
		}},
		{name: "redriven", before: func(x *eraseCase) { x.send().lease().output().reject(""); x.redrive() }},
		{name: "resend", before: func(x *eraseCase) { x.send() }, after: func(x *eraseCase) { x.send().resendAtAPosition() }},
		{name: "late-worker", before: func(x *eraseCase) { x.send().lease().output() }, after: func(x *eraseCase) {
			_, err := x.worker.try(x.worker.size, x.secret)
			says(t, err, "the lease has ended")
			x.reject("STALE_LEASE")
			x.settle(&waystationv1.Settlement{Outcome: waystationv1.Outcome_DONE, Next: []*waystationv1.CodePacket{{Content: []byte(x.secret)}}}, "STALE_LEASE")
		}},
	}
	c, cases := &eraseCluster{t: t, nodes: startCluster(t)}, make([]eraseCase, len(table))
	run := func(step func(*eraseCase), x *eraseCase) {
		if step != nil {
			step(x)
		}
	}
	for i, row := range slices.Backward(table) { // iterate in reverse, so that a later case's spill does not remove the first cases' secrets
		cases[i] = eraseCase{eraseCluster: c, name: row.name, secret: newSecret(), args: []string{row.name, "p1"}}
		c.nodes[0].must("POST /v1/groups", fmt.Sprintf(`{"name":%q,"repos":["%[1]s*"]}`, row.name), nil)
		run(row.early, &cases[i])
	}
	for i, n := range c.nodes {
		n.stop()
		c.nodes[i] = startWith(t, n.dir, server.Hooks{ClockOffset: 5 * time.Hour}, joining(c.nodes[(i+1)%3], n.Name))
	}
	for i, row := range table {
		t.Log(row.name)
		x := &cases[i]
		run(row.before, x)
		code, out := c.nodes[i%3].eraseCommand(append(x.args, "--wait", "2m")...)
		if code != 0 {
			t.Errorf("exit code %d: %s", code, out)
		}
		run(row.after, x)
		c.wantGone(c.nodes[:], x.secret)
	}
	c.nodes[0].agree(t, 3)
}
