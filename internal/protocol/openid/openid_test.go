package openid

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestDeviceFlowAcceptsNumbersAsStrings(t *testing.T) {
	answers := map[string]string{
		"/number": `{"device_code":"d","user_code":"1234","verification_uri":"page","expires_in":900,"interval":1}`,
		"/string": `{"device_code":"d","user_code":"1234","verification_uri":"page","expires_in": "900","interval":"1"}`,
		"/token":  `{"access_token":"a","id_token":"i","refresh_token":"r","expires_in":"300"}`,
	}
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, answers[r.URL.Path])
	}))
	defer issuer.Close()
	for _, path := range []string{"/number", "/string"} {
		at := &waystationv1.IssuerEndpoints{Device: issuer.URL + path, Token: issuer.URL + "/token"}
		c, shown := testkit.Must(NewClient(&waystationv1.SignInOption{Endpoints: at})), ""
		tokens, err := c.OnAnotherDevice(t.Context(), func(page, code string) { shown = page + " " + code })
		testkit.NoError(t, err)
		testkit.Equal(t, path, []any{shown, tokens}, []any{"page 1234", Tokens{ID: "i", Refresh: "r"}})
	}
}

func TestOnlyALastingErrorIsARefusal(t *testing.T) {
	for code, want := range map[string]bool{"invalid_grant": true, "temporarily_unavailable": false, "server_error": false} {
		issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusBadRequest)
			_, _ = io.WriteString(w, `{"error":"`+code+`"}`)
		}))
		c := testkit.Must(NewClient(&waystationv1.SignInOption{Endpoints: &waystationv1.IssuerEndpoints{Token: issuer.URL}}))
		_, err := c.Refresh(t.Context(), Tokens{Refresh: "r"}, &Pause{}, time.Minute)
		issuer.Close()
		_, refused := errors.AsType[*RefusedError](err)
		testkit.Equal(t, code, []bool{err != nil, refused}, []bool{true, want})
	}
}

// newIssuer returns a client whose issuer gives these answers in turn, and then repeats the last one. An answer is a status or a body.
func newIssuer(t *testing.T, retryAfter string, answers ...any) (*Client, *atomic.Int32) {
	var requests atomic.Int32
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Retry-After", retryAfter)
		switch answer := answers[min(int(requests.Add(1)), len(answers))-1].(type) {
		case int:
			w.WriteHeader(answer)
		case string:
			_, _ = io.WriteString(w, answer)
		}
	}))
	t.Cleanup(issuer.Close)
	return testkit.Must(NewClient(&waystationv1.SignInOption{Scopes: []string{"openid"}, Endpoints: &waystationv1.IssuerEndpoints{Device: issuer.URL, Token: issuer.URL}})), &requests
}

func TestDeviceFlowSurvivesPassingFailures(t *testing.T) {
	c, _ := newIssuer(t, "", 503, `{"device_code":"d","expires_in":900,"interval":1}`, 502, `{"access_token":"a","id_token":"i"}`)
	tokens, err := c.OnAnotherDevice(t.Context(), func(_, _ string) {})
	testkit.NoError(t, err)
	testkit.Equal(t, "token", tokens.ID, "i")
}

func TestPauseGrowsAndFollowsRetryAfter(t *testing.T) {
	for _, x := range []struct {
		retryAfter string
		failures   int
		want       time.Duration
	}{
		{"", 4, 8 * time.Second},
		{"1", 5, 16 * time.Second},
		{"soon", 1000, 30 * time.Second},
		{"60", 0, time.Minute},
		{"99999999999999999999", 0, time.Hour},
		{time.Now().Add(48 * time.Hour).UTC().Format(http.TimeFormat), 0, time.Hour},
	} {
		c, requests := newIssuer(t, x.retryAfter, http.StatusTooManyRequests)
		pause, before := Pause{Failures: x.failures}, time.Now()
		_, err := c.Refresh(t.Context(), Tokens{Refresh: "r"}, &pause, time.Minute)
		if err == nil || requests.Load() != 1 || pause.Until.Before(before.Add(x.want)) || pause.Left() > x.want {
			t.Errorf("%+v: %d requests, a pause of %v, %v", x, requests.Load(), pause.Left(), err)
		}
	}
}

func TestRenewalWithoutANewIDTokenKeepsItsRefreshTokenAndPauses(t *testing.T) {
	for _, second := range []string{`{"access_token":"a"}`, `{"access_token":"a","id_token":"old"}`, `{"error":"invalid_scope"}`} {
		c, _ := newIssuer(t, "", `{"access_token":"a","refresh_token":"new"}`, second)
		var pause Pause
		tokens, err := c.Refresh(t.Context(), Tokens{ID: "old", Refresh: "r"}, &pause, time.Minute)
		refusal, _ := errors.AsType[*RefusedError](err)
		testkit.Equal(t, second, []any{tokens, pause.Failures, refusal != nil && refusal.Renewable}, []any{Tokens{ID: "old", Refresh: "new"}, 1, true})
	}
}
