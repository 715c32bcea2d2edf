package clienttest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
	"github.com/waystation/waystation/internal/testkit"
)

// These tests check the client against a real node.

func reject(context.Context, *client.Delivery) error { return client.Dead(nil) }

func deadNumbers(ctx context.Context, c *client.Client) (numbers []uint64) {
	for d, err := range c.AllDeadLetters(ctx, client.DeadLetterQuery{Group: "g", Limit: 2}) {
		numbers = append(numbers, testkit.Must(d, err).Sequence)
	}
	return numbers
}

func TestAllOrNothingLosesNoPacket(t *testing.T) {
	withRelay(t, 8, func(ctx context.Context, t *testing.T, c *client.Client) {
		var committed []uint64
		first := 0
		err := c.WorkBatch(ctx, "g", client.AllOrNothing(func(_ context.Context, batch []*client.Delivery) error {
			if first == 0 {
				first = len(batch)
				return errors.New("commit failed")
			}
			tx := slices.Clone(committed)
			for _, d := range batch {
				if d.Result() != nil {
					t.Errorf("packet %d has the result of a failed transaction", d.Sequence)
				}
				if d.Sequence == 6 {
					return client.Dead(nil)
				}
				d.SetResult([]byte("x"))
				tx = append(tx, d.Sequence)
			}
			committed = tx
			return nil
		}), client.WithExitWhenEmpty(5*time.Second), client.WithRepos("*"))
		testkit.Equal(t, "error, and size of the failed batch", []any{err, first}, []any{nil, 8})
		testkit.Equal(t, "committed", committed, []uint64{1, 2, 3, 4, 5, 7, 8})
		testkit.Equal(t, "dead", deadNumbers(ctx, c), []uint64{6})
	})
}

func TestAFailedCommitFinishesNoPacketOfItsBatch(t *testing.T) {
	withRelay(t, 4, func(ctx context.Context, t *testing.T, c *client.Client) {
		var committed []uint64
		commit := func(batch []*client.Delivery) error {
			if len(batch) == 4 {
				return errors.New("commit failed")
			}
			for _, d := range batch {
				committed = append(committed, d.Sequence)
			}
			return nil
		}
		testkit.NoError(t, c.WorkBatch(ctx, "g", func(_ context.Context, batch []*client.Delivery) (int, error) {
			return len(batch), commit(batch)
		}, client.WithRepos("*"), client.WithExitWhenEmpty(5*time.Second)))
		testkit.Equal(t, "committed", committed, []uint64{1, 2, 3, 4})
	})
}

func TestKeySurvivesRetriesAndRedrives(t *testing.T) {
	var outcomes []client.WorkOutcome
	withRelay(t, 1, func(ctx context.Context, t *testing.T, c *client.Client) {
		testkit.Must(c.CreateGroup(ctx, "g", client.GroupSettings{MaxAttempts: new(2), OrderPolicy: new("skip")}))
		var keys []string
		for range 3 {
			testkit.Equal(t, "work", c.Work(ctx, "g", func(_ context.Context, d *client.Delivery) error {
				keys = append(keys, d.Key())
				return io.EOF
			}, client.WithMaxPackets(2)), nil)
			for d, err := range c.AllDeadLetters(ctx, client.DeadLetterQuery{Group: "g"}) {
				keys = append(keys, testkit.Must(d, err).Key())
				testkit.Equal(t, "redrive", c.RedriveDeadLetter(ctx, "g", d.RepoID, d.Sequence), nil)
			}
		}
		testkit.Equal(t, "keys", keys, slices.Repeat(keys[:1], 9))
		testkit.Equal(t, "the form of the key", strings.HasPrefix(keys[0], "r#1@"), true)
		testkit.Equal(t, "outcomes", outcomes, slices.Repeat([]client.WorkOutcome{client.WorkRetry, client.WorkDead}, 3))
	}, client.WithObserver(client.Observer{OnWorked: func(e client.WorkEvent) { outcomes = append(outcomes, e.Outcome) }}))
}

func TestCallsForOneDeadLetterTouchNoOther(t *testing.T) {
	withRelay(t, 7, func(ctx context.Context, t *testing.T, c *client.Client) {
		testkit.Equal(t, "work", c.Work(ctx, "g", reject, client.WithMaxPackets(7), client.WithRepos("*")), nil)
		for n, call := range map[uint64]func(context.Context, string, string, uint64) error{2: c.DiscardDeadLetter, 4: c.RedriveDeadLetter} {
			testkit.Equal(t, "number 0", client.ErrorCode(call(ctx, "g", "r", 0)), client.CodeInvalidArgument)
			testkit.Equal(t, "no repository", client.ErrorCode(call(ctx, "g", "", n)), client.CodeInvalidArgument)
			testkit.Equal(t, "first call", call(ctx, "g", "r", n), nil)
			testkit.Equal(t, "second call", client.ErrorCode(call(ctx, "g", "r", n)), client.CodeNotFound)
		}
		testkit.Equal(t, "dead", deadNumbers(ctx, c), []uint64{1, 3, 5, 6, 7})
		for d, err := range c.AllDeadLetters(ctx, client.DeadLetterQuery{Group: "g", RepoID: "r", Sequence: 5}) {
			testkit.Equal(t, "by number", testkit.Must(d, err).Sequence, 5)
		}
		testkit.Equal(t, "waiting", testkit.Must(c.Repository(ctx, "r")).Groups[0].Waiting, 1)
		for d, err := range c.AllDeadLetters(ctx, client.DeadLetterQuery{Group: "g", Limit: 2}) {
			if testkit.Must(d, err).Sequence == 7 {
				break
			}
			testkit.Equal(t, "discard in the loop", c.DiscardDeadLetter(ctx, "g", "r", d.Sequence), nil)
		}
		testkit.Equal(t, "dead", deadNumbers(ctx, c), []uint64{7})
	})
}

func TestIteratorsEnd(t *testing.T) {
	withRelay(t, 150, func(ctx context.Context, t *testing.T, c *client.Client) {
		next := uint64(3)
		for p, err := range c.AllPackets(ctx, "r", next) {
			testkit.Equal(t, "number", testkit.Must(p, err).Sequence, next)
			testkit.Must(c.Publish(ctx, &client.Packet{RepoID: "r"}))
			next++
		}
		testkit.Equal(t, "end", next, 151)
		var codes []string
		for _, err := range c.AllPackets(ctx, "", 0) {
			codes = append(codes, client.ErrorCode(err))
		}
		for _, err := range c.AllDeadLetters(ctx, client.DeadLetterQuery{Group: "none"}) {
			codes = append(codes, client.ErrorCode(err))
		}
		testkit.Equal(t, "errors", codes, []string{client.CodeInvalidArgument, client.CodeNotFound})
	})
}

func TestGroupsAreManaged(t *testing.T) {
	withRelay(t, 1, func(ctx context.Context, t *testing.T, c *client.Client) {
		testkit.Must(c.CreateGroup(ctx, "g", client.GroupSettings{MaxAttempts: new(3), RateLimit: new(100)}))
		_, err := c.CreateGroup(ctx, "g", client.GroupSettings{})
		testkit.Equal(t, "exists", errors.Is(err, client.ErrGroupExists), true)
		_, err = c.UpdateGroup(ctx, "g", client.GroupSettings{RateLimit: new(-1)})
		testkit.Equal(t, "negative", client.ErrorCode(err), client.CodeInvalidArgument)
		testkit.Must(c.UpdateGroup(ctx, "g", client.GroupSettings{RateLimit: new(0)}))
		s := testkit.Must(c.Group(ctx, "g")).Settings
		testkit.Equal(t, "settings", []int{*s.MaxAttempts, *s.RateLimit}, []int{3, 0})
		s.MaxBatch = new(7)
		testkit.Equal(t, "read, changed and written", testkit.Must(c.UpdateGroup(ctx, "g", s)).Settings, s)
		testkit.Equal(t, "mistyped", client.ErrorCode(c.Work(ctx, "G", reject, client.WithRepos("*"), client.WithExistingGroup())), client.CodeNotFound)
		err = c.Work(ctx, "G", reject)
		testkit.Equal(t, fmt.Sprint("remedy in ", err), strings.Contains(fmt.Sprint(err), `client.WithRepos("*")`), true)
		testkit.Equal(t, "work", c.Work(ctx, "g", reject, client.WithExistingGroup(), client.WithMaxPackets(1)), nil)
		testkit.Equal(t, "groups", testkit.Must(c.Groups(ctx)), []string{"g"})
		testkit.Equal(t, "delete", c.DeleteGroup(ctx, "g"), nil)
		_, err = c.Group(ctx, "g")
		testkit.Equal(t, "deleted", client.ErrorCode(err), client.CodeNotFound)
	})
}

func TestExitWhenEmptyDoesNotSeeABackOff(t *testing.T) {
	for idle, want := range map[time.Duration]int{time.Second: 1, 10 * time.Second: 2} {
		withRelay(t, 1, func(ctx context.Context, t *testing.T, c *client.Client) {
			testkit.Must(c.CreateGroup(ctx, "g", client.GroupSettings{MaxAttempts: new(2), BackoffBase: new(5 * time.Second)}))
			attempts := 0
			err := c.Work(ctx, "g", func(context.Context, *client.Delivery) error {
				attempts++
				return io.EOF
			}, client.WithExitWhenEmpty(idle))
			testkit.Equal(t, "error and attempts", []any{err, attempts}, []any{nil, want})
		})
	}
}

func TestRestartedProducerNeedsPacketIDs(t *testing.T) {
	relay := clienttest.New(t)
	var numbers []uint64
	for range 2 {
		c := relay.Client(t, client.WithProducer("importer"))
		for _, id := range []string{"", "row-1"} {
			numbers = append(numbers, testkit.Must(c.Publish(t.Context(), &client.Packet{RepoID: "r", PacketID: id})).Sequence)
		}
	}
	testkit.Equal(t, "numbers", numbers, []uint64{1, 2, 3, 2})
}
