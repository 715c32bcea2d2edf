package openid

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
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
		c, shown := testkit.Must(NewClient(&waystationv1.SignInOption{Endpoints: at}, "")), ""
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
		c := testkit.Must(NewClient(&waystationv1.SignInOption{Endpoints: &waystationv1.IssuerEndpoints{Token: issuer.URL}}, ""))
		_, err := c.Refresh(t.Context(), Tokens{Refresh: "r"}, time.Minute)
		issuer.Close()
		_, refused := errors.AsType[*RefusedError](err)
		testkit.Equal(t, code, []bool{err != nil, refused}, []bool{true, want})
	}
}
