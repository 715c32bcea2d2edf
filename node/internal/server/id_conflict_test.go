package server_test

import (
	"net/http"
	"strings"
	"testing"
)

func TestStatusOfAnIDConflict(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	n.must("POST /v1/groups", `{"name":"g"}`, nil)
	n.publish("shop", "x", "Waystation-Packet-Id", "order-17", "Waystation-Kind", "email")
	const (
		packets, call, webhook = "/v1/repos/shop/packets", "/v1/repos/shop/call?group=g", "/v1/repos/shop/webhook"
		byID, byKey, asJSON    = "Waystation-Packet-Id order-17", "Idempotency-Key order-17", "Content-Type application/json"
		conflict, dropped      = `"field":"id_conflict"`, `"duplicate":true,"content_differs":true`
	)
	for _, c := range []struct {
		path, headers, body string
		status              int
		want                string
	}{
		{packets, byID + " Waystation-Kind invoice", "x", http.StatusConflict, conflict},
		{packets, byID + " Waystation-Kind email", "y", http.StatusConflict, "belongs to packet 1"},
		{packets, byID + " Idempotency-Key other", "y", http.StatusConflict, conflict},
		{call, byID, "y", http.StatusConflict, conflict},
		{webhook, byID, "y", http.StatusConflict, conflict},
		{packets, byKey, "y", http.StatusUnprocessableEntity, conflict},
		{call, byKey, "y", http.StatusUnprocessableEntity, conflict},
		{packets, byKey + " Waystation-Kind email", "x", http.StatusOK, `"duplicate":true,"content_differs":false`},
		{packets, byKey + " Waystation-First-Wins true", "y", http.StatusOK, dropped},
		{packets, asJSON, `{"packet_id":"order-17","first_wins":true}`, http.StatusOK, dropped},
		{"/v1/packets", asJSON, `{"packets":[{"repo_id":"shop","packet_id":"order-17"}]}`, http.StatusOK, conflict},
		{webhook, byKey + " Stripe-Signature s", "y", http.StatusOK, dropped}, // Stripe's retries differ
	} {
		status, answer := n.request(http.MethodPost, c.path, c.body, strings.Fields(c.headers)...)
		if status != c.status || !strings.Contains(string(answer), c.want) {
			t.Errorf("%s with %s: %d %s, want %d and %s", c.path, c.headers, status, answer, c.status, c.want)
		}
	}
}
