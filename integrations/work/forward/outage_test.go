package forward

import (
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/waystation/waystation/client"
)

// Each step has a repository, the HTTP status for its packet, the HTTP status for a HEAD request, and whether the
// attempt must be counted. With status 0, the service closes the connection instead of responding.
func TestWhichFailuresAreCharged(t *testing.T) {
	for name, steps := range map[string]string{
		"proxy without a service":       "a 502 502 no, a 504 504 no, a 502 502 no",
		"tunnel without a service":      "a 0 0 no, a 0 0 no",
		"service that fails everything": "a 500 500 no, a 500 500 no",
		"unavailable":                   "a 503 405 no, a 503 405 no",
		"wrong address":                 "a 404 404 no, a 404 404 no",
		"return after the request":      "a 502 502 no, a 502 405 no, a 200 405 -",
		"database down":                 "a 500 405 yes, b 500 405 no, a 500 405 no, c 500 405 no",
		"second outage":                 "a 502 502 no, b 200 405 -, a 502 502 no, a 502 502 no",
		"lone bad packet":               "a 500 405 yes, a 502 501 yes, a 0 200 yes",
		"bad packet among good ones":    "a 500 405 yes, b 200 405 -, a 500 405 yes, a 500 405 yes",
		"refusal among successes":       "a 503 405 no, b 200 405 -, a 503 405 no, b 200 405 -, a 503 405 no",
		"two bad packets":               "a 500 405 yes, b 500 405 no, c 200 405 -, a 500 405 yes, b 500 405 no, c 200 405 -, a 500 405 yes, b 500 405 yes, a 500 405 yes",
		"packet that crashes it":        "a 0 0 no, b 200 405 -, a 0 0 no, b 200 405 -, a 0 0 yes, a 0 0 yes",
	} {
		var post, head atomic.Int32
		h := forwarder(t, service(t, func(w http.ResponseWriter, r *http.Request) {
			status := post.Load()
			if r.Method == http.MethodHead {
				status = head.Load()
			}
			if status == 0 {
				panic(http.ErrAbortHandler)
			}
			w.WriteHeader(int(status))
		}), nil).Handler()
		for i, step := range strings.Split(steps, ", ") {
			f := strings.Fields(step)
			for i, status := range []*atomic.Int32{&post, &head} {
				n, _ := strconv.Atoi(f[1+i])
				status.Store(int32(n))
			}
			got := "yes"
			switch err := h(within(t), &client.Delivery{RepoID: f[0], Sequence: 1}); {
			case err == nil || client.IsDead(err):
				got = "-"
			case strings.Contains(err.Error(), "no attempt is charged"):
				got = "no"
			}
			if got != f[3] {
				t.Errorf("%s: step %d, %s: got %s", name, i+1, step, got)
			}
		}
	}
}
