package cli

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/bubble"
)

func TestTunnelSendsTheProxyPassword(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", "0")
		if r.Header.Get("Proxy-Authorization") != "Basic dTpw" {
			w.WriteHeader(http.StatusProxyAuthRequired)
		}
	}))
	defer s.Close()
	addr := s.Listener.Addr().String()
	for password, good := range map[string]bool{"p": true, "hidden": false} {
		conn, err := dialNode(t.Context(), "tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		_, err = tunnel(conn, &url.URL{Host: addr, User: url.UserPassword("u", password)}, addr)
		if conn.Close(); (err == nil) != good || strings.Contains(fmt.Sprint(err), "hidden") {
			t.Errorf("%s: %v", password, err)
		}
	}
}

// An HTTP address resolves to the cluster's running nodes, and to none while its node is starting.
func TestKnockAtAnHTTPPort(t *testing.T) {
	up, down := startScripted(t).addr, unusedAddr(t)
	for code, want := range map[int][]string{http.StatusOK: {up}, http.StatusServiceUnavailable: nil} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(code)
			fmt.Fprintf(w, `{"nodes":[{"addresses":{"grpc":%q}},{"addresses":{"grpc":%q}}]}`, down, up)
		}))
		if got := probe(t.Context(), s.Listener.Addr().String()); !slices.Equal(got, want) {
			t.Errorf("%d: %v, want %v", code, got, want)
		}
		s.Close()
	}
}

// After the first success, the other probes get one second. A failure does not start that timer.
func TestAskAllWaitsFromTheFirstAnswer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		got := probeAll(t.Context(), 4, func(ctx context.Context, i int) []string {
			select {
			case <-time.After([]time.Duration{0, 2900 * time.Millisecond, 2 * time.Second, 3100 * time.Millisecond}[i]):
				return [][]string{nil, {"second"}, {"first"}, {"late"}}[i]
			case <-ctx.Done():
				return nil
			}
		})
		if !slices.Equal(got, []string{"second", "first"}) {
			t.Error(got)
		}
	})
}
