package server_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// packetLedger records what was acknowledged to clients. From then on a data folder must either
// have it or report damage. It is safe for concurrent use, by one goroutine per repository.
type packetLedger struct {
	mu    sync.Mutex
	repos map[string]repoLedger
}

// repoLedger is the record of one repository. Its packets are sent one at a time with the ids p1,
// p2 and so on, which match their sequences.
type repoLedger struct {
	taken   int // packets with a receipt
	settled int // length of the prefix whose settlement was acknowledged
	tried   int // length of the prefix whose settlement was sent
}

func openBooks(repos int) *packetLedger {
	b := &packetLedger{repos: map[string]repoLedger{}}
	for r := range repos {
		b.repos[fmt.Sprintf("acme/r%d", r)] = repoLedger{}
	}
	return b
}

// copy returns a snapshot of the ledger, for a copy of the data folder.
func (b *packetLedger) copy() *packetLedger {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := openBooks(0)
	for repo, a := range b.repos {
		c.repos[repo] = a
	}
	return c
}

func (b *packetLedger) names() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var names []string
	for repo := range b.repos {
		names = append(names, repo)
	}
	slices.Sort(names)
	return names
}

func (b *packetLedger) account(repo string) repoLedger {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.repos[repo]
}

func (b *packetLedger) note(repo string, change func(*repoLedger)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	a := b.repos[repo]
	change(&a)
	b.repos[repo] = a
}

// contentOf returns the content of a repository's k-th packet. The content is random, so that it cannot be
// confused with another packet's. Every second packet has repetitive content, so that it is stored compressed.
func contentOf(repo string, k int) string {
	seed := [32]byte{byte(k), byte(k >> 8)}
	copy(seed[2:], repo)
	b := make([]byte, 300+k%7*200)
	_, _ = rand.NewChaCha8(seed).Read(b) // it never fails
	return strings.Repeat(string(b), 1+k%2*2)
}

// publish sends the k-th packet of a repository.
func publish(ctx context.Context, n *node, repo string, k int) (*waystationv1.Receipt, error) {
	got, err := n.rpc.Publish(ctx, &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{
		RepoId: repo, PacketId: fmt.Sprintf("p%d", k), Content: []byte(contentOf(repo, k)),
	}})
	return got.GetReceipt(), err
}

// send publishes the next packets of a repository, each with the one before it acknowledged.
func (b *packetLedger) send(ctx context.Context, n *node, repo string, packets int) error {
	for k := b.account(repo).taken + 1; packets > 0; k, packets = k+1, packets-1 {
		r, err := publish(ctx, n, repo, k)
		if err != nil {
			return err
		}
		if r.GetSequence() != uint64(k) {
			n.t.Errorf("%s: packet %d has number %d", repo, k, r.GetSequence())
		}
		b.note(repo, func(a *repoLedger) { a.taken = k })
	}
	return nil
}

// work has a worker of the group ci take up to most packets and settle them.
func (b *packetLedger) work(ctx context.Context, n *node, most uint32) error {
	got, err := n.createAndPull(ctx, &waystationv1.PullRequest{Group: "ci", Max: most, WaitMs: 100, Worker: "w"})
	if err != nil || len(got.GetDeliveries()) == 0 {
		return err
	}
	request := &waystationv1.SettleRequest{Group: "ci"}
	for _, d := range got.GetDeliveries() {
		b.delivered(n, d)
		request.Settlements = append(request.Settlements, done(d))
	}
	settled, err := n.rpc.Settle(ctx, request)
	for _, s := range settled.GetResults() {
		if s.GetError() == nil {
			b.note(s.GetRepoId(), func(a *repoLedger) { a.settled = int(s.GetSequence()) })
		}
	}
	return err
}

// delivered checks what a worker gets.
func (b *packetLedger) delivered(n *node, d *waystationv1.Delivery) {
	repo, k := d.GetPacket().GetRepoId(), int(d.GetSequence())
	if a := b.account(repo); k <= a.settled {
		n.t.Errorf("%s: packet %d is delivered after %d was settled", repo, k, a.settled)
	}
	if string(d.GetPacket().GetContent()) != contentOf(repo, k) {
		n.t.Errorf("%s: packet %d is delivered with other content", repo, k)
	}
	b.skipped(n, repo, b.account(repo).tried+1, k)
	b.note(repo, func(a *repoLedger) { a.tried = max(a.tried, k) })
}

// skipped checks that the undelivered packets in a range of sequences are dead letters because they
// are damaged.
func (b *packetLedger) skipped(n *node, repo string, from, to int) {
	for k := from; k < to; k++ {
		got, err := n.rpc.LookupPacket(n.t.Context(), &waystationv1.LookupPacketRequest{RepoId: repo, Sequence: uint64(k)})
		if said := fmt.Sprint(got.GetGroups(), err); !strings.Contains(said, "damaged") {
			n.t.Errorf("%s: packet %d is passed over: %s", repo, k, said)
		}
	}
}

// audit checks a node against the ledger, publishes more and processes everything. It returns the
// errors of the repositories that are in a damaged partition or lack a damaged packet.
func (b *packetLedger) audit(n *node) (damage map[string]error) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), 5*time.Minute)
	defer cancel()
	damage = map[string]error{}
	for _, repo := range b.names() {
		if err := b.look(ctx, n, repo); err != nil {
			damage[repo] = err
		}
	}
	var unknown error // allowed only if damage has stopped the node or a partition during the call
	await(n.t, "all packets to be worked off", func() bool {
		if err := b.work(ctx, n, 1024); status.Code(err) == codes.Unknown {
			unknown = err
		} else if err != nil && status.Code(err) != codes.Unavailable {
			n.t.Errorf("work: %v", err)
		}
		for _, repo := range b.names() {
			if damage[repo] != nil || b.account(repo).settled == b.account(repo).taken {
				continue
			}
			err := b.look(ctx, n, repo) // the damage may have been detected only now
			if err == nil {
				return false
			}
			damage[repo] = err
		}
		return true
	})
	if unknown != nil && len(damage) == 0 {
		n.t.Errorf("work, although nothing is damaged: %v", unknown)
	}
	return damage
}

// read returns the numbers of the packets that are kept of a repository.
func (b *packetLedger) read(ctx context.Context, n *node, repo string) (kept []int, err error) {
	got, err := n.rpc.ReadPackets(ctx, &waystationv1.ReadPacketsRequest{RepoId: repo, Limit: 1000})
	for _, p := range got.GetPackets() {
		k := int(p.GetSequence())
		if string(p.GetPacket().GetContent()) != contentOf(repo, k) {
			n.t.Errorf("%s: packet %d is served with other content", repo, k)
		}
		kept = append(kept, k)
	}
	return kept, err
}

// look reads a repository, resends one packet and publishes a new one.
func (b *packetLedger) look(ctx context.Context, n *node, repo string) error {
	a := b.account(repo)
	kept, err := b.read(ctx, n, repo)
	if err != nil {
		return err
	}
	last := max(a.settled, a.tried)
	for _, k := range kept {
		b.skipped(n, repo, last+1, k)
		last = max(last, k)
	}
	b.skipped(n, repo, last+1, a.taken+1)
	if gone := append(kept, a.tried+1)[0] - 1; gone > a.settled {
		b.note(repo, func(a *repoLedger) { a.settled = min(gone, a.tried) }) // settled, but never acknowledged
	}
	again, err := publish(ctx, n, repo, 1)
	if err != nil {
		return err
	}
	if a.taken > 0 && (!again.GetDuplicate() || again.GetSequence() != 1 || again.GetContentDiffers()) {
		n.t.Errorf("%s: packet 1, sent again, has %v", repo, again)
	}
	return b.send(ctx, n, repo, 1)
}
