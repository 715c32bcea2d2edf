package httpapi

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// TestGolden checks that the HTTP interface keeps the formats that released versions read and write. Each input line is
// METHOD PATH [BODY]. New routes and fields add to the output; any other change breaks clients.
//
//	answers    the answers if the backend sets every field, inverts its booleans, or leaves its values empty
//	requests   the call that reaches the backend, or the refusal
func TestGolden(t *testing.T) {
	datadriven.Walk(t, "testdata/golden", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			var out []string
			for line := range strings.SplitSeq(d.Input, "\n") {
				parts := append(strings.SplitN(line, " ", 3), "")
				request := &datadriven.TestData{Pos: d.Pos, Cmd: "http", Input: parts[0] + " " + parts[1] + "\n> " + parts[2]}
				if d.Cmd == "answers" {
					out = append(out, goldenAnswers(t, request)...)
				} else {
					out = append(out, goldenRequest(t, request))
				}
			}
			return strings.Join(out, "\n")
		})
	})
}

func goldenAnswers(t *testing.T, request *datadriven.TestData) (answers []string) {
	for _, b := range []*scriptBackend{{}, {flip: true}, {depth: 9}, {depth: 2}, {depth: 1}} {
		if b.depth == 1 && strings.HasPrefix(request.Input, "GET /v1/schedules/") {
			continue // skip this case, because a real backend never returns a response without the schedule
		}
		code, body := runScript(t, request, b, false)
		if answer := code + " " + strings.TrimSuffix(body, "\n"); !slices.Contains(answers, answer) {
			answers = append(answers, answer)
		}
	}
	return answers
}

func goldenRequest(t *testing.T, request *datadriven.TestData) string {
	b := &scriptBackend{}
	code, body := runScript(t, request, b, false)
	if len(b.log) > 0 {
		return fmt.Sprint(code, " ", strings.TrimPrefix(b.log[0], "0s "))
	}
	return code + " " + strings.TrimSuffix(body, "\n")
}
