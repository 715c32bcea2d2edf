package httpapi

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/internal/access/quota"
	"github.com/waystation/waystation/node/internal/api"
)

func TestHTTPAnswersCarryTheLimit(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := newFixture()
		key, _ := f.setGate(t, quota.Limits{Packets: 1, Burst: 3 * time.Second}).NewKey("k", "publish", quota.Limits{})
		const one, many, three = "/v1/repos/a/packets", "/v1/packets", `{"packets":[{"repo_id":"a"},{"repo_id":"a"},{"repo_id":"a"}]}`
		for i, x := range []struct {
			after                        time.Duration
			path, body                   string
			status                       int
			remaining, reset, retryAfter string
		}{
			{0, one, "x", 200, "2", "1", ""},
			{0, "/v1/repos/other/packets", "x", 403, "2", "1", ""},
			{0, many, three, 429, "2", "1", "1"},
			{900 * time.Millisecond, many, three, 200, "0", "3", ""}, // it waits for the rest of the second
			{0, many, three, 429, "0", "3", "3"},
			{0, one, "x", 429, "0", "3", "1"},
			{time.Second, one, "x", 200, "0", "3", ""},
		} {
			<-time.After(x.after)
			resp := serve(t, f.http, newRequest(t.Context(), "POST", x.path, x.body, "Authorization", "Bearer "+key)).Result()
			got := []string{strconv.Itoa(resp.StatusCode), resp.Header.Get("Retry-After")}
			for _, name := range []string{"Resource", "Limit", "Remaining", "Reset"} {
				got = append(got, resp.Header["RateLimit-"+name]...)
			}
			testkit.Equal(t, "request "+strconv.Itoa(i), got, []string{strconv.Itoa(x.status), x.retryAfter, "namespace packets", "1", x.remaining, x.reset})
			testkit.NoError(t, resp.Body.Close())
		}
		testkit.Equal(t, "packets stored", len(f.relay.Taken), 5)
	})
}

func TestTeamWithLimitsHoldsAQuarterOfTheBodyMemory(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := newFixture()
		gate := f.setGate(t, quota.Limits{Requests: 100})
		key, _ := gate.NewKey("k", "publish", quota.Limits{})
		ctx, caller := hold(t, gate, key)
		defer caller.Finish(ctx, nil)
		quarter := f.http.bodyBudget.Limit() / 4
		release, err := f.http.reserveBody(caller, quarter)
		testkit.NoError(t, err)
		if _, err = f.http.reserveBody(caller, 1); err == nil || !strings.Contains(err.Error(), "a quarter of this node's memory") {
			t.Fatalf("above the share: %v", err)
		}
		_, err = f.http.reserveBody(nil, 3*quarter)
		testkit.Equal(t, "the others get the rest", err, nil)
		release()
		_, err = f.http.reserveBody(caller, quarter)
		testkit.Equal(t, "after the release", err, nil)
	})
}

func TestUnverifiedWebhookHoldsOnlyWhatHasArrived(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h, stranger := newFixture().http, netip.MustParseAddr("127.0.0.2")
		read := func(from netip.Addr, body io.Reader) (int, func(), error) {
			got, release, err := h.readUnverified(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", body), from, int64(h.calls.Limits().Content))
			return len(got), release, err
		}
		slow, sender := io.Pipe()
		go func() { _, release, _ := read(stranger, slow); release() }()
		synctest.Wait()
		testkit.Equal(t, "held by a body that does not arrive", h.unverifiedBudget.Used(), int64(firstUnverifiedBytes))
		testkit.NoError(t, sender.Close())
		synctest.Wait()

		large := strings.Repeat("x", h.calls.Limits().Content)
		n, release, err := read(stranger, strings.NewReader(large))
		testkit.Equal(t, "the largest body", []any{n, err}, []any{len(large), nil})
		_, second, err := read(stranger, strings.NewReader(large))
		testkit.Equal(t, "a second one from that address is refused", err != nil, true)
		second()
		n, third, err := read(stranger.Next(), strings.NewReader("{}"))
		testkit.Equal(t, "another address", []any{n, err}, []any{2, nil})
		third()
		release()
		_, release, err = read(stranger, io.MultiReader(strings.NewReader(large), strings.NewReader("x")))
		release()
		testkit.Equal(t, "too large, held at the end", []any{api.ErrorOf(err).Field, h.unverifiedBudget.Used()}, []any{"content", int64(0)})
	})
}

func TestRequestsAreLimited(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := newFixture()
		gate := f.setGate(t, quota.Limits{Requests: 1})
		key, _ := gate.NewKey("k", "publish", quota.Limits{})
		post := func(body string) []any {
			status, header, _ := f.do(t, "POST", "/v1/packets", body, "Authorization", "Bearer "+key)
			return []any{status, header.Get("Retry-After"), header["RateLimit-Resource"]} //nolint:staticcheck // the usual spelling is not Go's
		}
		testkit.Prints(t, "a bad request, which returns its slot", "[400  []]", post("{"))
		ctx, caller := hold(t, gate, key)
		defer caller.Finish(ctx, nil)
		testkit.Prints(t, "one too many", "[429 1 [namespace requests]]", post("{}"))
	})
}
