package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestForwarderPaysFiveTimesUnlessTheAttemptsAreSet(t *testing.T) {
	startNode(t)
	var paid, later atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch body, _ := io.ReadAll(r.Body); string(body) {
		case "later":
			later.Add(1)
		case "fails":
			paid.Add(1)
			w.WriteHeader(http.StatusInternalServerError)
		case "unusable": // a success that the forwarder cannot store
			paid.Add(1)
			w.Header().Set("Packet-State", "eA==")
		}
	}))
	defer s.Close()
	for _, x := range []struct {
		group, content string
		create, set    []string
		want           int32
	}{
		{"a", "fails", nil, nil, 5},
		{"b", "unusable", nil, []string{"--lease", "1m"}, 5},
		{"c", "fails", []string{"--max-attempts", "25"}, nil, 25},
		{"d", "fails", nil, []string{"--max-attempts", "7"}, 7},
	} {
		cli(t, "", append([]string{"group", "create", x.group, "--repos", x.group, "--backoff-base", "1ms", "--backoff-max", "1ms"}, x.create...)...).says(t, exitOK)
		if x.set != nil {
			cli(t, "", append([]string{"group", "set", x.group}, x.set...)...).says(t, exitOK)
		}
		cli(t, x.content, "send", "--repo", x.group).says(t, exitOK)
		cli(t, "later", "send", "--repo", x.group).says(t, exitOK)
		cli(t, "", "work", "--group", x.group, "--exit-when-empty", "--outage-grace", "0s", "--forward", s.URL)
		testkit.Equal(t, x.group+": paid, later", []int32{paid.Swap(0), later.Load()}, []int32{x.want, 0})
		cli(t, "", "repo", x.group).says(t, exitOK, "now blocks this repository")
	}
}
