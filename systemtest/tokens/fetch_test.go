//go:build unix

package tokens

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/systemtest/production"
)

// failNext makes the issuer answer so many requests for a path with a status. It returns the number of these answers so far.
func (x *team) failNext(times int32, path string, status int, retryAfter string) *atomic.Int32 {
	var failed atomic.Int32
	x.issuer.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != path || failed.Load() == times {
			return false
		}
		failed.Add(1)
		w.Header().Set("Retry-After", retryAfter)
		w.WriteHeader(status)
		return true
	})
	return &failed
}

func TestFetchOfSigningKeysSurvivesAPassingFailure(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/.well-known/openid-configuration", "/keys"} {
		x := newTeam(t)
		x.rule("all", "--claim sub=* --allow publish")
		x.failNext(1, path, http.StatusServiceUnavailable, "")
		x.root("issuer put %s --url %s", x.name, x.issuer.URL)

		x.issuer.Rotate(1)
		x.failNext(1, path, http.StatusBadGateway, "")
		has(t, x.publish(x.token(nil), "r"), "200")
	}
}

func TestNodesAskAnIssuerNothingUntilItsRetryAfterHasPassed(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/.well-known/openid-configuration", "/keys"} {
		x := newTeam(t)
		x.rule("all", "--claim sub=* --allow publish")
		valid := x.token(nil)
		refused := x.failNext(-1, path, http.StatusTooManyRequests, "3000")
		x.issuer.Rotate(1)
		askAll := func() {
			for node := range production.Nodes {
				testkit.Until(t, time.Minute, 100*time.Millisecond, "a fetch for the unknown key", func() bool {
					answer, _ := x.call(node, "POST", "/v1/repos/r/packets", "x", "Authorization", "Bearer "+x.token(nil))
					return answer[:3] == "503"
				})
			}
		}
		askAll()
		askAll() // a regular fetch may have run beside the first one
		before := refused.Load()
		askAll()
		testkit.Equal(t, "requests for "+path, refused.Load(), before)
		has(t, x.publish(valid, "r"), "200")
		has(t, x.root("issuer list"), "429 Too Many Requests, and asks for a pause of 50m")
	}
}
