package docs

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
	"github.com/waystation/waystation/internal/testkit"
)

func TestTheFirstPagesAreShort(t *testing.T) {
	const (
		firstProgram = "docs/start/first-program.md"
		howDoI       = "docs/start/how-do-i.md"
	)
	readme := read(t, "README.md")
	beforeCommand, _, _ := strings.Cut(readme, "```sh")
	for _, c := range []struct {
		what, text string
		limit      int
	}{
		{"the README before its first command", beforeCommand, 200},
		{"the README", readme, 900},
		{"the README and a first program", readme + read(t, firstProgram), 2000},
	} {
		if n := len(strings.Fields(c.text)); n > c.limit { // as `wc -w` counts
			t.Errorf("%s: %d words, want at most %d", c.what, n, c.limit)
		}
	}
	for from, to := range map[string]string{"README.md": firstProgram, firstProgram: howDoI} {
		if !slices.Contains(linkTargets(readPage(t, from)), to) {
			t.Errorf("%s does not link to %s", from, to)
		}
	}
}

func TestFirstStepsShowsEveryOutput(t *testing.T) {
	script := read(t, "systemtest/docs/readme.sh")
	for _, name := range matches(`<!-- run: (\S+) -->`, read(t, "docs/start/first-steps.md")) {
		if !strings.Contains(script, "\nshows "+name+"\n") && !strings.Contains(script, "\nstart "+name+" ") {
			t.Errorf("readme.sh does not compare the output of the block %s: add `shows %[1]s`", name)
		}
	}
}

// setUpEmails is the Go example of docs/start/how-do-i.md.
func setUpEmails(ctx context.Context, c *client.Client) error {
	settings := client.GroupSettings{
		Kinds: []string{"email"}, MaxAttempts: new(3), BackoffBase: new(2 * time.Second),
		FairBy: new("owner"), TenantMaxInFlight: map[string]string{"*": "3"},
	}
	_, err := c.CreateGroup(ctx, "emails", settings)
	if errors.Is(err, client.ErrGroupExists) {
		_, err = c.UpdateGroup(ctx, "emails", settings)
	}
	if err != nil {
		return err
	}
	_, err = c.Publish(ctx, &client.Packet{RepoID: "acme", Kind: "email", Content: []byte(`{"to": "ada@example.com"}`), Unordered: true})
	return err
}

func TestTheRecipeRunsThreeJobsOfACustomerAtOnce(t *testing.T) {
	const jobs = 6
	c := clienttest.New(t).Client(t)
	for range jobs {
		testkit.NoError(t, setUpEmails(t.Context(), c))
	}
	var running atomic.Int32
	otherRan, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- c.Work(t.Context(), "emails", func(ctx context.Context, d *client.Delivery) error {
			if d.BaseRepoID() != "acme" {
				close(otherRan)
				return nil
			}
			if n := running.Add(1); n > 3 {
				t.Errorf("%d jobs of acme run at once", n)
			}
			defer running.Add(-1)
			select {
			case <-otherRan:
			case <-ctx.Done():
			}
			return nil
		}, client.WithConcurrency(8), client.WithMaxPackets(jobs+1))
	}()
	until(t, "three jobs of acme", func() bool { return running.Load() >= 3 })
	_, err := c.Publish(t.Context(), &client.Packet{RepoID: "globex", Kind: "email", Unordered: true})
	testkit.NoError(t, err)
	testkit.NoError(t, <-ended)
}
