package webhook

import (
	"encoding/json"
	"net/http"
	"net/url"
)

// idHeaders identify a webhook and, according to the senders' documentation, stay the same when it
// is resent. The senders are GitHub (and Gitea, which also sends GitHub's headers), Shopify and
// Jira.
var idHeaders = []string{"X-Github-Delivery", "X-Shopify-Webhook-Id", "X-Atlassian-Webhook-Identifier"}

// ID returns the sender's own id for a webhook, which stays the same when the webhook is resent. It
// returns "" if there is none.
func ID(header http.Header, body []byte) string {
	for _, name := range idHeaders {
		if id := header.Get(name); id != "" {
			return id
		}
	}
	// Standard Webhooks. Other senders may use Webhook-Id for the subscription, with the same value
	// for all events.
	if id := header.Get("Webhook-Id"); id != "" && header.Get("Webhook-Timestamp") != "" {
		return id
	}
	if id := header.Get("Idempotency-Key"); id != "" { // GitLab
		return id
	}
	var event struct {
		ID      string `json:"id"`
		EventID string `json:"event_id"`
	}
	switch {
	case header.Get("Stripe-Signature") != "":
		_ = json.Unmarshal(body, &event) // any other body has no id
		return event.ID
	case header.Get("X-Slack-Signature") != "":
		_ = json.Unmarshal(body, &event)
		return event.EventID
	}
	return ""
}

// Challenge returns the text that a sender wants echoed before it sends events, or "" if the
// request is an event.
//
//   - Slack and Feishu send JSON of the type url_verification, and expect JSON.
//   - Microsoft Graph sends a URL parameter and no body, and expects plain text.
func Challenge(query string, body []byte) (text string, asJSON bool) {
	if len(body) == 0 {
		values, _ := url.ParseQuery(query) // malformed parameters are not a challenge
		return values.Get("validationToken"), false
	}
	if len(body) > maxChallengeBytes {
		return "", false
	}
	var x struct{ Type, Challenge string }
	if json.Unmarshal(body, &x) != nil || x.Type != "url_verification" {
		return "", false
	}
	return x.Challenge, true
}

// maxChallengeBytes is the size of the longest body that can be a challenge.
const maxChallengeBytes = 4 << 10
