package api

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/refuse"
)

func TestMemoryRefusalsAreCounted(t *testing.T) {
	c, counted := &Calls{}, map[string]int{}
	c.CountOverloads(func(reason, _ string, n int) { counted[reason] += n })
	c.LimitResponses(3<<20, 1)
	check := func(err error, reason, text string) {
		t.Helper()
		e, ok := errors.AsType[*callError](err)
		if !ok || e.Code != refuse.CodeResourceExhausted || e.RetryAfter <= 0 || !strings.Contains(e.Message, text) || counted[reason] != 1 {
			t.Errorf("%s: %#v, counted %v", reason, err, counted)
		}
	}
	check(c.responses.refuse(1), refuse.ReasonAnswerMemory, "results is full (3 MiB")
	h := &HTTP{calls: c, bodyBudget: newByteBudget(2 << 20)}
	h.bodyBudget.reserve(2 << 20)
	_, _, err := h.readBody(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader("x")), 10, "content")
	check(err, refuse.ReasonHTTPMemory, "bodies is full (2 MiB")
}
