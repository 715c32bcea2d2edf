package httpapi

import (
	"strings"
	"testing"
)

// A request for one dead letter is executed once, however low its rate.
func TestOneDeadLetterIsOneOrder(t *testing.T) {
	f := newFixture()
	for i, call := range []string{"redrive", "discard"} {
		status, _, answer := f.do(t, "POST", "/v1/groups/g/dead/"+call, `{"repo_id":"r","sequence":"1","reason":"attempts","rate":19}`)
		if status != 200 || len(f.backend.log) != i+1 || strings.Contains(answer, "cursor\":\"0") {
			t.Errorf("%s: %d %s, %d orders", call, status, answer, len(f.backend.log))
		}
	}
}

// A filter field is empty or null, as from a script's unset variable. The request must be refused, not applied to all dead letters.
func TestEmptyFilterIsNotEverything(t *testing.T) {
	f := newFixture()
	for body, field := range map[string]string{
		`{"repo_id":""}`: "repo_id", `{"repo_id":"","reason":"poison"}`: "repo_id", `{"reason":""}`: "reason", `{"repo_id":null}`: "repo_id",
		`{"sequence":0}`: "sequence", `{"until":""}`: "until", `{"since":null,"limit":5}`: "since", `{"repo_id":"r","sequence":null}`: "sequence",
		`{"reason":"expired","repo_id":null}`: "repo_id", `{"repo_id":null,"sequence":"1"}`: "repo_id", `{"sequence":null,"repo_id":"r","rate":1}`: "sequence",
	} {
		for _, action := range []string{"redrive", "discard"} {
			status, _, answer := f.do(t, "POST", "/v1/groups/ci/dead/"+action, body)
			if status != 400 || !strings.Contains(answer, `"field":"`+field+`"`) || len(f.backend.log) != 0 {
				t.Errorf("%s %s: %d %s", action, body, status, answer)
			}
		}
	}
}
