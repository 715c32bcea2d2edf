package diagnosis

import (
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/repository"
)

func TestCancelIsNotSuggestedAfterOneWorkerHasDied(t *testing.T) {
	for attempts, want := range map[uint32]string{1: "work ", 2: "cancel "} {
		f := &Facts{NowMs: 100, Repo: "r", Group: repository.GroupConfig{Name: "g"}}
		f.Lane.Next.Seq, f.Lane.Next.Attempts, f.Lane.Next.Failure = 1, attempts, repository.Failure{AtMs: 20, Silent: true}
		if s, _ := Explain(f, CauseFailing); !strings.HasPrefix(s.Remedy, want) {
			t.Errorf("after %d expired leases, the remedy is %q", attempts, s.Remedy)
		}
	}
}
