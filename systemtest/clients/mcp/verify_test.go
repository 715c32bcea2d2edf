//go:build unix

package mcp_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// piece identifies a piece of work, which is the MCP tools' term for a packet.
type piece struct {
	repo     string
	sequence uint64
}

// hold is one agent's claim on a piece, as that agent has seen it.
type hold struct {
	piece
	// name identifies the hold. The agent also submits it as the piece's result.
	name string
	// The agent certainly had exclusive use of the repository in this period. The period begins with the answer to "take". It ends
	// when the agent's last accepted call began, or at the lease deadline that the node had promised.
	from, until time.Time
	finish      finishState
}

type finishState int

const (
	notFinished finishState = iota // the agent did not try to finish, or its call was refused
	finishUnknown
	finishAccepted
)

// verify returns the violated guarantees. The second argument maps each sent piece of work to its stored result, or to "" if it has none.
func verify(holds []hold, results map[piece]string) (faults []string) {
	holds = slices.SortedFunc(slices.Values(holds), func(a, b hold) int { return a.from.Compare(b.from) })
	for i, a := range holds {
		if _, sent := results[a.piece]; !sent {
			faults = append(faults, fmt.Sprintf("never sent: %s took %v", a.name, a.piece))
		}
		for _, b := range holds[i+1:] {
			switch {
			case a.repo != b.repo:
			case a.piece == b.piece && a.finish == finishAccepted && b.finish == finishAccepted:
				faults = append(faults, fmt.Sprintf("finished twice: %v, by %s and %s", a.piece, a.name, b.name))
			case b.from.Before(a.until) && b.until.After(b.from):
				faults = append(faults, fmt.Sprintf("two in one repository: %s took %v %v before %s left %v", b.name, b.piece, a.until.Sub(b.from), a.name, a.piece))
			case a.sequence > b.sequence && b.finish == finishAccepted:
				faults = append(faults, fmt.Sprintf("out of order: %s took %v before %s finished %v", a.name, a.piece, b.name, b.piece))
			}
		}
		if a.finish == finishAccepted && results[a.piece] != a.name {
			faults = append(faults, fmt.Sprintf("lost: %s has finished %v, but its result is %q", a.name, a.piece, results[a.piece]))
		}
	}
	for p, result := range results {
		if !slices.ContainsFunc(holds, func(h hold) bool { return h.piece == p && h.name == result && h.finish != notFinished }) {
			faults = append(faults, fmt.Sprintf("lost: nobody has finished %v with its result %q", p, result))
		}
	}
	return faults
}

func TestVerifierFindsEachFault(t *testing.T) {
	first, second := piece{"r", 1}, piece{"r", 2}
	held := func(name string, p piece, from, until int64, finish finishState) hold {
		return hold{p, name, time.Unix(from, 0), time.Unix(until, 0), finish}
	}
	for _, x := range []struct {
		want  string
		holds []hold
	}{
		{"", []hold{held("killed", first, 0, 1, finishUnknown), held("a", first, 2, 3, finishAccepted), held("b", second, 4, 5, finishUnknown)}},
		{"two in one repository", []hold{held("a", first, 0, 3, finishAccepted), held("b", second, 2, 5, finishAccepted)}},
		{"two in one repository", []hold{held("killed", first, 0, 3, notFinished), held("a", first, 2, 3, finishAccepted), held("b", second, 4, 5, finishAccepted)}},
		{"finished twice", []hold{held("late", first, 0, 1, finishAccepted), held("a", first, 2, 3, finishAccepted), held("b", second, 4, 5, finishAccepted)}},
		{"out of order", []hold{held("b", second, 0, 1, finishAccepted), held("a", first, 2, 3, finishAccepted)}},
		{"lost", []hold{held("a", first, 0, 1, finishAccepted)}},
		{"lost", []hold{held("a", first, 0, 1, finishAccepted), held("b", second, 2, 3, notFinished)}},
		{"never sent", []hold{held("a", first, 0, 1, finishAccepted), held("b", second, 2, 3, finishAccepted), held("c", piece{"s", 1}, 0, 1, notFinished)}},
	} {
		got := strings.Join(verify(x.holds, map[piece]string{first: "a", second: "b"}), "\n")
		if !strings.HasPrefix(got, x.want) || x.want == "" && got != "" {
			t.Errorf("%v:\n%s\nwant %q", x.holds, got, x.want)
		}
	}
}
