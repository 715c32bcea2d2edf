package query

import (
	"context"
	"slices"
	"testing"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakeraft"
)

func TestManyDeadLettersTakeSeveralCommands(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addDeadLetters(600)
	var examined []int
	p.command = func(data []byte) (*repository.Results, error) {
		if len(examined) == 3 {
			return nil, fakeraft.ErrLeadershipLost
		}
		res, err := p.applyData(data)
		examined = append(examined, res.Dead[0].Examined)
		return res, err
	}
	o := DeadLetterCommand{Action: repository.DeadDiscard, DeadLetterQuery: DeadLetterQuery{Group: "g", Limit: 300}}
	first := testkit.Must(h.RedriveOrDiscard(t.Context(), o))
	o.Cursor = first.Next
	second := testkit.Must(h.RedriveOrDiscard(t.Context(), o)) // its second command fails
	testkit.Equal(t, "commands", examined, []int{256, 44, 256})
	testkit.Equal(t, "progress", []any{first.Examined, first.Count, second.Count, second.Next > first.Next}, []any{300, 300, 256, true})
	o.Cursor = second.Next
	testkit.Equal(t, "the next call", actorstest.CodeOf(testkit.ErrorOf(h.RedriveOrDiscard(t.Context(), o))), refuse.CodeUnavailable)
	testkit.Equal(t, "log time", h.LogTimeMs(), 1000)
}

func TestCommandActsOnOneDeadLetter(t *testing.T) {
	for action, waiting := range map[repository.DeadAction]uint64{repository.DeadRedrive: 1, repository.DeadDiscard: 0} {
		h, p, _ := newStubHandler(1)
		p.addDeadLetters(3)
		done := testkit.Must(h.RedriveOrDiscard(t.Context(), DeadLetterCommand{Action: action, DeadLetterQuery: DeadLetterQuery{Repo: "r"}, Seq: 2}))
		testkit.Equal(t, "count, cursor", []any{done.Count, done.Next}, []any{1, ""})
		testkit.Equal(t, "left", allPages(t, h, DeadLetterQuery{}), []string{"r1 r3"})
		testkit.Equal(t, "waiting", testkit.Must(h.Repository(t.Context(), "r")).Groups[0].Waiting, waiting)
	}
}

func TestCommandWithoutAnOutcomeEndsWithItsContext(t *testing.T) {
	h, p, _ := newStubHandler(1)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	h.partition = actorstest.Partitions[Partition]{silentPartition{p}}.Partition
	testkit.Equal(t, "error", testkit.ErrorOf(h.RedriveOrDiscard(ctx, DeadLetterCommand{})), context.Canceled)
}

// silentPartition never answers a command.
type silentPartition struct{ Partition }

func (silentPartition) Command(func(*repository.EntryBuilder), func(*repository.Results, error)) {}

func TestCommandsThatShareAnEntryGetTheirOwnOutcomes(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addDeadLetters(5)
	var earlier []repository.DeadOutcome
	p.command = func(data []byte) (*repository.Results, error) {
		res, err := p.applyData(data)
		earlier = append(earlier, res.Dead...)
		return &repository.Results{Dead: earlier}, err
	}
	for limit := range uint32(2) {
		o := DeadLetterCommand{Action: repository.DeadDiscard, DeadLetterQuery: DeadLetterQuery{Limit: limit + 1}}
		testkit.Equal(t, "discarded", testkit.Must(h.RedriveOrDiscard(t.Context(), o)).Count, int(o.Limit))
	}
	testkit.Equal(t, "left", allPages(t, h, DeadLetterQuery{}), []string{"r4 r5"})
	slices.Reverse(earlier)
	testkit.Equal(t, "behind a later command", testkit.Must(findCommandOutcome(&repository.Results{Dead: earlier}, earlier[1].Tag)).Count, 1)
}
