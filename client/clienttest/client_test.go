package clienttest_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
)

// These tests check the client against a real node.

func reject(context.Context, *client.Delivery) error { return client.Dead(nil) }

func deadNumbers(ctx context.Context, c *client.Client) (numbers []uint64) {
	for d, err := range c.AllDeadLetters(ctx, client.DeadLetterQuery{Group: "g", Limit: 2}) {
		numbers = append(numbers, must(d, err).Sequence)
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
		}), client.WithExitWhenEmpty(5*time.Second))
		equal(t, "error, and size of the failed batch", []any{err, first}, []any{nil, 8})
		equal(t, "committed", committed, []uint64{1, 2, 3, 4, 5, 7, 8})
		equal(t, "dead", deadNumbers(ctx, c), []uint64{6})
	})
}

func TestKeySurvivesRetriesAndRedrives(t *testing.T) {
	var outcomes []client.WorkOutcome
	withRelay(t, 1, func(ctx context.Context, t *testing.T, c *client.Client) {
		must(c.CreateGroup(ctx, "g", client.GroupSettings{MaxAttempts: new(2)}))
		var keys []string
		for range 3 {
			equal(t, "work", c.Work(ctx, "g", func(_ context.Context, d *client.Delivery) error {
				keys = append(keys, d.Key())
				return io.EOF
			}, client.WithMaxPackets(2)), nil)
			for d, err := range c.AllDeadLetters(ctx, client.DeadLetterQuery{Group: "g"}) {
				keys = append(keys, must(d, err).Key())
				equal(t, "redrive", c.RedriveDeadLetter(ctx, "g", d.RepoID, d.Sequence), nil)
			}
		}
		equal(t, "keys", keys, slices.Repeat([]string{"r#1"}, 9))
		equal(t, "outcomes", outcomes, slices.Repeat([]client.WorkOutcome{client.WorkRetry, client.WorkDead}, 3))
	}, client.WithObserver(client.Observer{OnWorked: func(e client.WorkEvent) { outcomes = append(outcomes, e.Outcome) }}))
}

func TestCallsForOneDeadLetterTouchNoOther(t *testing.T) {
	withRelay(t, 7, func(ctx context.Context, t *testing.T, c *client.Client) {
		equal(t, "work", c.Work(ctx, "g", reject, client.WithMaxPackets(7)), nil)
		for n, call := range map[uint64]func(context.Context, string, string, uint64) error{2: c.DiscardDeadLetter, 4: c.RedriveDeadLetter} {
			equal(t, "number 0", client.ErrorCode(call(ctx, "g", "r", 0)), client.CodeInvalidArgument)
			equal(t, "no repository", client.ErrorCode(call(ctx, "g", "", n)), client.CodeInvalidArgument)
			equal(t, "first call", call(ctx, "g", "r", n), nil)
			equal(t, "second call", client.ErrorCode(call(ctx, "g", "r", n)), client.CodeNotFound)
		}
		equal(t, "dead", deadNumbers(ctx, c), []uint64{1, 3, 5, 6, 7})
		for d, err := range c.AllDeadLetters(ctx, client.DeadLetterQuery{Group: "g", RepoID: "r", Sequence: 5}) {
			equal(t, "by number", must(d, err).Sequence, 5)
		}
		equal(t, "waiting", must(c.Repository(ctx, "r")).Groups[0].Waiting, 1)
		for d, err := range c.AllDeadLetters(ctx, client.DeadLetterQuery{Group: "g", Limit: 2}) {
			if must(d, err).Sequence == 7 {
				break
			}
			equal(t, "discard in the loop", c.DiscardDeadLetter(ctx, "g", "r", d.Sequence), nil)
		}
		equal(t, "dead", deadNumbers(ctx, c), []uint64{7})
	})
}

func TestIteratorsEnd(t *testing.T) {
	withRelay(t, 150, func(ctx context.Context, t *testing.T, c *client.Client) {
		next := uint64(3)
		for p, err := range c.AllPackets(ctx, "r", next) {
			equal(t, "number", must(p, err).Sequence, next)
			must(c.Publish(ctx, &client.Packet{RepoID: "r"}))
			next++
		}
		equal(t, "end", next, 151)
		var codes []string
		for _, err := range c.AllPackets(ctx, "", 0) {
			codes = append(codes, client.ErrorCode(err))
		}
		for _, err := range c.AllDeadLetters(ctx, client.DeadLetterQuery{Group: "none"}) {
			codes = append(codes, client.ErrorCode(err))
		}
		equal(t, "errors", codes, []string{client.CodeInvalidArgument, client.CodeNotFound})
	})
}

func TestGroupsAreManaged(t *testing.T) {
	withRelay(t, 1, func(ctx context.Context, t *testing.T, c *client.Client) {
		must(c.CreateGroup(ctx, "g", client.GroupSettings{MaxAttempts: new(3), RateLimit: new(100)}))
		_, err := c.CreateGroup(ctx, "g", client.GroupSettings{})
		equal(t, "exists", errors.Is(err, client.ErrGroupExists), true)
		_, err = c.UpdateGroup(ctx, "g", client.GroupSettings{RateLimit: new(-1)})
		equal(t, "negative", client.ErrorCode(err), client.CodeInvalidArgument)
		must(c.UpdateGroup(ctx, "g", client.GroupSettings{RateLimit: new(0)}))
		s := must(c.Group(ctx, "g")).Settings
		equal(t, "settings", []int{*s.MaxAttempts, *s.RateLimit}, []int{3, 0})
		s.MaxBatch = new(7)
		equal(t, "read, changed and written", must(c.UpdateGroup(ctx, "g", s)).Settings, s)
		equal(t, "mistyped", client.ErrorCode(c.Work(ctx, "G", reject, client.WithExistingGroup())), client.CodeNotFound)
		equal(t, "work", c.Work(ctx, "g", reject, client.WithExistingGroup(), client.WithMaxPackets(1)), nil)
		equal(t, "groups", must(c.Groups(ctx)), []string{"g"})
		equal(t, "delete", c.DeleteGroup(ctx, "g"), nil)
		_, err = c.Group(ctx, "g")
		equal(t, "deleted", client.ErrorCode(err), client.CodeNotFound)
	})
}

func TestExitWhenEmptyDoesNotSeeABackOff(t *testing.T) {
	for idle, want := range map[time.Duration]int{time.Second: 1, 10 * time.Second: 2} {
		withRelay(t, 1, func(ctx context.Context, t *testing.T, c *client.Client) {
			must(c.CreateGroup(ctx, "g", client.GroupSettings{MaxAttempts: new(2), BackoffBase: new(5 * time.Second)}))
			attempts := 0
			err := c.Work(ctx, "g", func(context.Context, *client.Delivery) error {
				attempts++
				return io.EOF
			}, client.WithExitWhenEmpty(idle))
			equal(t, "error and attempts", []any{err, attempts}, []any{nil, want})
		})
	}
}

func TestRestartedProducerNeedsPacketIDs(t *testing.T) {
	relay := clienttest.New(t)
	var numbers []uint64
	for range 2 {
		c := relay.Client(t, client.WithProducer("importer"))
		for _, id := range []string{"", "row-1"} {
			numbers = append(numbers, must(c.Publish(t.Context(), &client.Packet{RepoID: "r", PacketID: id})).Sequence)
		}
	}
	equal(t, "numbers", numbers, []uint64{1, 2, 3, 2})
}
