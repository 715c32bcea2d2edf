package webhook

import (
	"encoding/json"
	"net/http"
	"net/url"
)

// idHeaders name a delivery and stay the same when it is sent again, as their senders' documentation says: GitHub (and
// Gitea, which sends GitHub's headers too), Shopify, Jira.
var idHeaders = []string{"X-Github-Delivery", "X-Shopify-Webhook-Id", "X-Atlassian-Webhook-Identifier"}

// ID is the sender's own id of a webhook, which stays the same when it sends that again; "" if it gives none.
func ID(header http.Header, body []byte) string {
	for _, name := range idHeaders {
		if id := header.Get(name); id != "" {
			return id
		}
	}
	// Of Standard Webhooks. Elsewhere a header of this name may stand for the subscription, and be the same for all events.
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
		_ = json.Unmarshal(body, &event) // a body of another kind has no id
		return event.ID
	case header.Get("X-Slack-Signature") != "":
		_ = json.Unmarshal(body, &event)
		return event.EventID
	}
	return ""
}

// Challenge is what a sender wants to be answered with before it sends any events: the text that it chose. "" for an event.
//
//   - Slack and Feishu send JSON of the type url_verification, and take JSON as the answer;
//   - Microsoft Graph sends a URL parameter and no body, and takes plain text.
func Challenge(query string, body []byte) (text string, asJSON bool) {
	if len(body) == 0 {
		values, _ := url.ParseQuery(query) // what cannot be read is no challenge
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

// maxChallengeBytes is the size, in bytes, of the longest body that may be a challenge.
const maxChallengeBytes = 4 << 10
