package forward

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/client"
)

// answer returns the handler's error for one response.
func answer(t *testing.T, retry Statuses, status int, location, body string) error {
	return forwarder(t, service(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", location)
		w.WriteHeader(status)
		_, _ = w.Write([]byte(body))
	}), func(c *Config) { c.Retry = retry }).Handler()(within(t), delivery())
}

func TestFailureQuotesTheResponse(t *testing.T) {
	const redirect = "answered 302 Found, and redirects are not followed"
	for _, x := range []struct {
		status         int
		location, body string
		want           string
	}{
		{400, "/ignored", " \n", "answered 400 Bad Request"},
		{400, "", " why\xff\n", "answered 400 Bad Request: why\uFFFD"},
		{410, "", "why", "answered 410 Gone: why (the service is gone for good)"},
		{302, "", "", redirect},
		{302, "/\xff", "why", redirect + ": it points to /\uFFFD: why"},
		{302, strings.Repeat("x", 257), "", redirect + ": it points to " + strings.Repeat("x", 256)},
	} {
		if got := answer(t, nil, x.status, x.location, x.body).Error(); got != x.want {
			t.Errorf("got %q, want %q", got, x.want)
		}
	}
}

func TestWhichClientErrorsAreRetriedByDefault(t *testing.T) {
	var retried []int
	for status := 400; status < 500; status++ {
		if !client.IsDead(answer(t, DefaultConfig().Retry, status, "", "")) {
			retried = append(retried, status)
		}
	}
	if want := []int{401, 402, 403, 404, 405, 407, 408, 409, 410, 415, 421, 425, 426, 429, 498}; !slices.Equal(retried, want) {
		t.Errorf("got %v, want %v", retried, want)
	}
}
