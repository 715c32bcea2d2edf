package api

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/messages/wire"
	"github.com/waystation/waystation/node/webhook"
)

// webhookWait is how long a webhook is offered again that the node cannot take at the moment. GitHub and GitLab wait 10 s
// for an answer, and GitHub does not send again by itself.
const webhookWait = 8 * time.Second

// deliveryHeaders are the headers with which a relay hands packets on. They are about its own delivery: here they are kept like
// any other header.
var deliveryHeaders = []string{
	"Waystation-Repo", "Waystation-Sequence", "Waystation-Attempt", "Waystation-Lease-Token", "Waystation-Group", "Waystation-Redrive-Of",
}

// webhook takes what a sender posts that knows nothing of packets: the body is the content, whatever its type, and headers
// and URL parameters are kept as metadata.
func (h *HTTP) webhook(w http.ResponseWriter, r *http.Request, p requestParams) error {
	packet := wire.PacketFields{RepoID: p.repo}
	if err := parseWebhookHeaders(r.Header, &packet); err != nil {
		return err
	}
	body, release, err := h.readBody(w, r, int64(h.calls.limits.Content), "content")
	if err != nil {
		return err
	}
	if text, asJSON := webhook.Challenge(r.URL.RawQuery, body); text != "" {
		release()
		h.writeChallenge(w, text, asJSON)
		return nil
	}
	packet.Content = body
	h.fillFromRequest(&packet, r)
	if err := h.checkWebhookMetadata(&packet); err != nil {
		release()
		return err
	}
	receipt, err := h.offerWithRetry(r.Context(), packet, release)
	if err != nil {
		return err
	}
	h.writeJSON(w, http.StatusOK, receipt)
	return nil
}

// acceptHEADProbe lets HEAD succeed where no repository has the whole path as its name: some senders, such as Trello, ask so whether
// a URL is there before they accept it.
func acceptHEADProbe(get httpHandler) httpHandler {
	return func(w http.ResponseWriter, r *http.Request, p requestParams) error {
		err := get(w, r, p)
		if err != nil && r.Method == http.MethodHead && errorOf(err).Code == refuse.CodeNotFound {
			w.WriteHeader(http.StatusOK)
			return nil
		}
		return err
	}
}

// parseWebhookHeaders reads the Waystation- headers that whoever sets up a webhook, or a proxy, may add.
func parseWebhookHeaders(header http.Header, packet *wire.PacketFields) error {
	ours := http.Header{}
	for name, values := range header {
		if strings.HasPrefix(name, headerPrefix) && !slices.Contains(deliveryHeaders, name) {
			ours[name] = values
		}
	}
	return parsePacketHeaders(ours, packet)
}

// fillFromRequest fills in what the sender says of the packet without knowing it.
func (h *HTTP) fillFromRequest(packet *wire.PacketFields, r *http.Request) {
	var fields []string // headers that a field of the packet stands for
	encoding, err := encodingOf(r.Header.Values("Content-Encoding"))
	if err == nil && encoding != 0 && CheckEncoding(encoding, packet.Content) == nil {
		packet.Encoding = encoding
		fields = append(fields, "Content-Encoding")
	}
	if parent := r.Header.Get("Traceparent"); len(parent) == traceparentLen {
		packet.Traceparent = parent
		fields = append(fields, "Traceparent")
	}
	for name := range r.Header {
		if strings.HasPrefix(name, headerPrefix) && !slices.Contains(deliveryHeaders, name) {
			fields = append(fields, name)
		}
	}
	metadata := make(map[string]string, len(r.Header))
	h.secrets.Keep(metadata, r.Header, r.URL.RawQuery, fields...)
	maps.Copy(metadata, packet.Metadata)
	packet.Metadata = metadata
	if packet.PacketID == "" {
		packet.PacketID = webhook.ID(r.Header, packet.Content)
	}
	if packet.PacketID == "" {
		packet.PacketID = rand.Text() // it may be offered more than once
	}
}

// checkWebhookMetadata says of a webhook's sender what it would not understand in terms of metadata.
func (h *HTTP) checkWebhookMetadata(packet *wire.PacketFields) error {
	size, l := 0, &h.calls.limits
	for k, v := range packet.Metadata {
		size += len(k) + len(v)
	}
	if len(packet.Metadata) <= l.MetadataPairs && size <= l.MetadataBytes {
		return nil
	}
	return tooLarge("metadata", fmt.Sprintf("the request's headers and URL parameters are stored as metadata: %d of %d bytes, at most %d of %d bytes are allowed: have a proxy remove those that nobody needs",
		len(packet.Metadata), size, l.MetadataPairs, l.MetadataBytes))
}

// traceparentLen is the length of a W3C trace parent.
const traceparentLen = 55

// offerWithRetry offers a packet with an id until the node takes it or says that it never will, for webhookWait at most.
func (h *HTTP) offerWithRetry(ctx context.Context, packet wire.PacketFields, release func()) (*ReceiptJSON, error) {
	ctx, cancel := context.WithTimeout(ctx, h.webhookWait)
	defer cancel()
	var refs atomic.Int32 // of the content: this call, and each offer that the relay has
	refs.Store(1)
	done := func() {
		if refs.Add(-1) == 0 {
			release()
		}
	}
	defer done()
	for {
		refs.Add(1)
		outcomes, err := h.offer(ctx, []wire.PacketFields{packet}, done)
		if err == nil && outcomes[0].err == nil {
			return outcomes[0].json().Receipt, nil
		}
		if err == nil {
			err = outcomes[0].err
		}
		wait, retriable := retryDelay(err)
		if end, _ := ctx.Deadline(); !retriable || time.Until(end) < wait {
			return nil, err
		}
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return nil, err
		}
	}
}

// retryDelay says whether the same packet may be taken by this node retryDelay, and when to ask.
func retryDelay(err error) (wait time.Duration, retriable bool) {
	e := errorOf(err)
	if errors.Is(err, errDraining) {
		return 0, false
	}
	switch e.Code {
	case refuse.CodeResourceExhausted, refuse.CodeUnavailable, refuse.CodeUnknown:
		return max(e.RetryAfter, 10*time.Millisecond), true
	}
	return 0, false
}

// writeChallenge answers a sender that wants to see its own text before it sends events.
func (h *HTTP) writeChallenge(w http.ResponseWriter, text string, asJSON bool) {
	if asJSON {
		h.writeJSON(w, http.StatusOK, map[string]string{"challenge": text})
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	h.writeBody(w, http.StatusOK, []byte(text))
}
