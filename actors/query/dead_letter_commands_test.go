package query

import (
	"testing"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

func TestManyDeadLettersTakeSeveralCommands(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addDeadLetters(600)
	var examined []int
	p.command = func(data []byte) (*repository.Results, error) {
		if len(examined) == 3 {
			return nil, actorstest.ErrLeadershipLost
		}
		res, err := p.applyData(data)
		examined = append(examined, res.Dead[0].Examined)
		return res, err
	}
	o := DeadLetterCommand{Action: repository.DeadDiscard, DeadLetterQuery: DeadLetterQuery{Group: "g", Limit: 300}}
	first := actorstest.Must(h.RedriveOrDiscard(t.Context(), o))
	o.Cursor = first.Next
	second := actorstest.Must(h.RedriveOrDiscard(t.Context(), o)) // its second command fails
	actorstest.Equal(t, "commands", examined, []int{256, 44, 256})
	actorstest.Equal(t, "progress", []any{first.Examined, first.Count, second.Count, second.Next > first.Next}, []any{300, 300, 256, true})
	o.Cursor = second.Next
	actorstest.Equal(t, "the next call", actorstest.CodeOf(actorstest.ErrOf(h.RedriveOrDiscard(t.Context(), o))), refuse.CodeUnavailable)
	actorstest.Equal(t, "log time", h.LogTimeMs(), 1000)
}

func TestCommandPassesAnEmptyPartitionBeforeAForeignOne(t *testing.T) {
	h, p, _ := newStubHandler(2)
	p.command = func(data []byte) (*repository.Results, error) {
		p.command = func([]byte) (*repository.Results, error) { return nil, refuse.NotLeader }
		return p.applyData(data)
	}
	o := DeadLetterCommand{Action: repository.DeadDiscard, DeadLetterQuery: DeadLetterQuery{Group: "g"}}
	actorstest.Equal(t, "progress", actorstest.Must(h.RedriveOrDiscard(t.Context(), o)), DeadLetterProgress{Next: "1."})
}
