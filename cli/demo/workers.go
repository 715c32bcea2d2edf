package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/cadence"
)

const (
	indexerGroup  = "indexer"
	reviewerGroup = "reviewer"
	wordPause     = 250 * time.Millisecond // the reviewer's pause between two words
)

// configure creates the groups. It makes the cluster keep settled packets, so that the console can show them. It also
// limits disk use, in case the user adds a group without workers.
func configure(ctx context.Context, c *client.Client, httpAddr string) error {
	for name, settings := range map[string]client.GroupSettings{
		indexerGroup: {OrderPolicy: new("block"), MaxAttempts: new(3), Lease: new(10 * time.Second)},
		reviewerGroup: {
			Kinds: []string{diffKind}, NewestBy: new("meta:branch"), MaxBatch: new(1), Lease: new(10 * time.Second),
			Budget: new(5000), BudgetPeriod: new(time.Minute), ResultTTL: new(15 * time.Minute),
		},
	} {
		if _, err := c.CreateGroup(ctx, name, settings); err != nil {
			return err
		}
	}
	return request(ctx, http.MethodPost, "http://"+httpAddr+"/v1/namespaces/default", `{"keep": "10m", "disk_bytes": 67108864}`)
}

// runWorkers runs two workers of each group until ctx ends.
func runWorkers(ctx context.Context, c *client.Client, l *ledger, f *fault, s *screen) {
	var workers sync.WaitGroup
	for group, handler := range map[string]client.Handler{indexerGroup: indexer{l, f, s}.index, reviewerGroup: review} {
		for _, name := range []string{group + "-1", group + "-2"} {
			workers.Go(func() {
				err := c.Work(ctx, group, handler, client.WithWorkerName(name),
					client.WithConcurrency(1), client.WithDrainTimeout(100*time.Millisecond))
				if ctx.Err() == nil { // the user has probably deleted the group or turned on authentication
					s.sayf("The worker %s has stopped: %v", name, err)
				}
			})
		}
	}
	workers.Wait()
}

type indexer struct {
	ledger *ledger
	fault  *fault
	screen *screen
}

// index pretends to add a packet to a search index.
func (x indexer) index(ctx context.Context, d *client.Delivery) error {
	if err := cadence.Wait(ctx, 20*time.Millisecond+rand.N(100*time.Millisecond)); err != nil {
		return err
	}
	if d.RepoID == failingRepo {
		fails, mended := x.fault.check(d)
		if fails {
			return errors.New("write to the index of " + failingRepo + ": shard billing-2 is read-only during its migration; redrive the packet afterwards")
		}
		if mended {
			x.screen.sayf("%s works again. Its waiting packets are now processed in order.", failingRepo)
		}
	}
	x.ledger.processed(d.PacketID)
	d.SetResult(fmt.Appendf(nil, `{"lines":%d,"words":%d}`, strings.Count(string(d.Content), "\n"), len(strings.Fields(string(d.Content)))))
	return nil
}

// fault blocks the demo's failing repository: every attempt at one of its packets fails. The fault ends when the user redrives or
// discards the packet. It is safe for concurrent use.
type fault struct {
	mu       sync.Mutex
	disarmed bool
	failing  uint64 // the FirstSequence of the failing packet, or 0 if no packet is failing
}

func (f *fault) arm() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.disarmed = false
}

func (f *fault) check(d *client.Delivery) (fails, mended bool) {
	const firstToFail = 4 // the first packets succeed, so that the repository also has settled packets
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.failing == d.FirstSequence && (d.Attempt > 1 || d.Redelivered): // keep failing until a redrive resets the attempt number
		return true, false
	case f.failing != 0:
		f.failing = 0
		return false, true
	case !f.disarmed && d.Sequence >= firstToFail:
		f.disarmed, f.failing = true, d.FirstSequence
		return true, false
	}
	return false, false
}

// review writes comments about a diff. It writes one word at a time, as a language model would.
func review(ctx context.Context, d *client.Delivery) error {
	text := remarksOn(d)
	for word := range strings.SplitAfterSeq(text, " ") {
		if err := cadence.Wait(ctx, wordPause); err != nil {
			return err
		}
		_, _ = io.WriteString(d.Output(), word) // it never fails
	}
	d.SetResult([]byte(text))
	d.SetCost(tokensOf(d.Content) + tokensOf([]byte(text)))
	return nil
}

func remarksOn(d *client.Delivery) string {
	diff := string(d.Content)
	var text strings.Builder
	fmt.Fprintf(&text, "Review of %s in %s, branch %s\n\n", strings.TrimSuffix(d.Metadata["path"], ".diff"), d.RepoID, d.Metadata["branch"])
	if d.Superseded > 0 {
		fmt.Fprintf(&text, "- Earlier pushes that this one replaces: %d.\n", d.Superseded)
	}
	for _, rule := range []struct{ sign, remark string }{
		{"\n+//", "The new comment says what a caller needs to know."},
		{": %w", "Errors are wrapped now, so callers can inspect their cause."},
		{"context.TODO()", "The context is passed on, so a cancelled request stops this work too."},
	} {
		if strings.Contains(diff, rule.sign) {
			fmt.Fprintf(&text, "- %s\n", rule.remark)
		}
	}
	text.WriteString("- No test changes with it. Please add one that fails without this change.\n\nApproved, with that one request.\n")
	return text.String()
}
