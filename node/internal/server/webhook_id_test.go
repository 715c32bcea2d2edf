package server_test

import (
	"regexp"
	"strings"
	"testing"
)

type webhookReceipt struct {
	PacketID  string `json:"packet_id"`
	Sequence  string
	Duplicate bool
}

// Each case sends two webhooks that have the same id to one repository, and then resends both.
func TestWebhooksWithOneIDAreEachStoredOnce(t *testing.T) {
	t.Parallel()
	operator := startKeyed(t)
	type hook struct{ query, headers, body, id string }
	const variant, stripe = "~[0-9a-f]{8}", "Stripe-Signature s"
	for repo, hooks := range map[string][2]hook{
		"github":           {{"", "X-GitHub-Delivery d X-GitHub-Hook-ID 1", "a", "d~1"}, {"", "X-GitHub-Delivery d X-GitHub-Hook-ID 2", "b", "d~2"}},
		"github-same-body": {{"", "X-GitHub-Delivery d X-GitHub-Hook-ID 1", "a", "d~1"}, {"", "X-GitHub-Delivery d X-GitHub-Hook-ID 2", "a", "d~2"}},
		"jira-tenants":     {{"", "X-Atlassian-Webhook-Identifier 7", "a", "7"}, {"", "X-Atlassian-Webhook-Identifier 7", "b", "7" + variant}},
		"two-senders":      {{"", "Idempotency-Key 7", "a", "7"}, {"", "Webhook-Id 7 Webhook-Timestamp 1", "b", "7" + variant}},
		"svix-endpoints":   {{"?namespace=default", "Svix-Id m", "a", "m"}, {"?team=b", "Svix-Id m", "a", "m" + variant}},
		"slack-apps": {
			{"", "X-Slack-Signature s", `{"event_id":"E","api_app_id":"A"}`, "E"}, {"", "X-Slack-Signature s", `{"event_id":"E","api_app_id":"B"}`, "E" + variant},
		},
		"stripe-versions": {
			{"", stripe, `{"id":"e","api_version":"v1","pending_webhooks":2}`, "e~v1"}, {"", stripe, `{"id":"e","api_version":"v2","pending_webhooks":2}`, "e~v2"},
		},
	} {
		for round, pending := range []string{":2}", ":1}"} {
			for i, h := range hooks {
				var got webhookReceipt
				operator.mustHTTP("POST /v1/repos/"+repo+"/webhook"+h.query, strings.Replace(h.body, ":2}", pending, 1), &got, strings.Fields(h.headers)...)
				if got.Sequence != "12"[i:i+1] || round == 1 && !got.Duplicate || !regexp.MustCompile("^"+h.id+"$").MatchString(got.PacketID) {
					t.Errorf("%s, webhook %d, round %d: %+v, want the id %s", repo, i+1, round+1, got, h.id)
				}
			}
		}
	}
}

func TestRedeliveryOfAnErasedWebhookIsADuplicate(t *testing.T) {
	t.Parallel()
	operator := startKeyed(t)
	var got webhookReceipt
	operator.mustHTTP("POST /v1/repos/a/webhook", "a password", nil, "Idempotency-Key", "k")
	operator.mustHTTP("DELETE /v1/repos/a/packets/1?by=sequence&erase=true", "", nil)
	if operator.mustHTTP("POST /v1/repos/a/webhook", "a password", &got, "Idempotency-Key", "k"); !got.Duplicate || got.Sequence != "1" {
		t.Errorf("got %+v", got)
	}
}
