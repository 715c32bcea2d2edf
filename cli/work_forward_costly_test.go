package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

func TestForwardStreamsAndReportsItsCost(t *testing.T) {
	startNode(t)
	proceed := make(chan struct{})
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Trailer", "Waystation-Cost")
		h := r.Header.Get
		fmt.Fprintf(w, "cost %s, replaces %s from %s;", h("Waystation-Cost"), h("Waystation-Superseded"), h("Waystation-Superseded-Meta-Base"))
		_ = http.NewResponseController(w).Flush()
		select {
		case <-proceed:
		case <-r.Context().Done():
		}
		fmt.Fprint(w, " end")
		w.Header().Set("Waystation-Cost", "5")
	}))
	t.Cleanup(s.Close)
	line(t, "", "group create g --newest-by kind --kinds k --budget 100/h").says(t, exitOK)
	line(t, "x", "send --repo r --kind k --meta base=first").says(t, exitOK)
	line(t, "x", "send --repo r --kind k --meta base=second --cost 90").says(t, exitOK)
	startCommand(t, strings.Fields("work --group g --stream-output --then-kind next --drain-timeout 0s --forward "+s.URL)...)
	startCommand(t, "result", "r", "2", "--group", "g", "--follow").await(t, "cost 90, replaces 1 from first;")
	close(proceed)
	testkit.Equal(t, "after the refund", line(t, "x", "call --repo other --kind k --group g --cost 95 --follow"), commandResult{out: "cost 95, replaces  from ; end"})
	testkit.Equal(t, "result", line(t, "", "result r 2 --group g"), commandResult{out: "cost 90, replaces 1 from first; end"})
	line(t, "", "tail r").says(t, exitOK, "from first; end\tkind next")
}

func TestForwardHoldsItsGroup(t *testing.T) {
	startNode(t)
	for _, status := range []int{http.StatusTooManyRequests, http.StatusServiceUnavailable} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "3600")
			w.WriteHeader(status)
		}))
		t.Cleanup(s.Close)
		line(t, "", "group create g").says(t, exitOK)
		line(t, "x", "send --repo r").says(t, exitOK)
		w := startCommand(t, "work", "--group", "g", "--hold-group", "--forward", s.URL)
		awaitOut(t, func(out string) bool { return strings.Contains(out, "held_until=") }, "group", "list")
		w.stop().says(t, exitOK, "the group is held")
		line(t, "", "group delete g --yes").says(t, exitOK)
	}
}

// Two unordered packets are mirrored and imported. Both have sequence 1, and a copy's id depends on the sequence. No copy may be lost.
func TestCopiesKeepCostAndUnordered(t *testing.T) {
	startNode(t)
	_, target, _ := startTarget(t, func(*config.Config) {})
	line(t, "", "group create g --budget 5/h").says(t, exitOK)
	for _, content := range []string{"a", "b"} {
		line(t, content, "send --repo r --unordered --cost 7").says(t, exitOK)
	}
	mirrorStats(t, "--to", target.Addresses.GRPC)
	w := startCommand(t, "work", "--group", "g", "--forward", "http://"+unusedAddr(t))
	awaitOut(t, func(out string) bool { return strings.Count(out, "r#") == 2 }, "dead", "list", "--group", "g")
	w.stop()
	there := " --addr " + target.Addresses.GRPC
	line(t, line(t, "", "dead export --group g").out, "dead import -"+there).says(t, exitOK)
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		testkit.Equal(t, "the copy", r.Header.Get("Waystation-Base-Repo")+" "+r.Header.Get("Waystation-Cost"), "r 7")
	}))
	defer s.Close()
	line(t, "", "work --group g --repos * --max 4 --forward "+s.URL+there).says(t, exitOK)
}
