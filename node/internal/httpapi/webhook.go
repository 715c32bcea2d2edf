package httpapi

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/httpmeta"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/api"
)

// Some senders never resend a webhook. So if the node cannot accept a webhook at once, it waits and retries for as long as
// the sender waits for the response.
const (
	// webhookWait is the longest time from a webhook's arrival to the response.
	webhookWait = 8 * time.Second
	// The node answers earlier than the timeout of a webhook's sender, by this margin. The margin covers connecting and network delay.
	responseTime = 500 * time.Millisecond
	// minOfferTime is the time reserved for storing a webhook after the longest possible wait.
	minOfferTime = 250 * time.Millisecond
)

// answerWithin returns the maximum time from a webhook's arrival to the response.
func (h *Handler) answerWithin(header http.Header) time.Duration {
	return min(h.webhooks.Timeout(header)-responseTime, h.webhookWait)
}

// webhook publishes a request from a sender that knows nothing about packets. The body is the
// content, whatever its type. The headers and URL parameters are stored as metadata.
func (h *Handler) webhook(w http.ResponseWriter, r *http.Request, p requestParams) error {
	packet := wire.PacketFields{RepoID: p.name}
	if err := parseWebhookHeaders(r.Header, &packet); err != nil {
		return err
	}
	body, release, err := h.readBody(w, r, int64(h.calls.Limits().Content), "content")
	releaseVerified(r)
	if err != nil {
		return err
	}
	holders := &bodyHolders{release: release}
	defer holders.add()()
	if text, asJSON := h.webhooks.Challenge(r.URL.RawQuery, body); text != "" {
		h.writeChallenge(w, text, asJSON)
		return nil
	}
	packet.Content = body
	h.fillFromRequest(&packet, r)
	if err := h.checkWebhookMetadata(&packet); err != nil {
		return err
	}
	hasOwnID := packet.PacketID != "" || packet.IDByContent
	if !hasOwnID {
		packet.PacketID, packet.Webhook = h.webhookID(r.Header, &packet)
		packet.FirstWins = true // a sender may change the body when it retries, and cannot choose another id
	}
	receipt, err := h.offerWithRetry(r.Context(), packet, holders.add())
	if err == nil && !hasOwnID && h.webhooks.ResendsSameBody(r.Header) && isOfAnotherWebhook(receipt) {
		packet.PacketID = h.webhooks.Variant(packet.PacketID, body)
		receipt, err = h.offerWithRetry(r.Context(), packet, holders.add())
	}
	if err != nil {
		return err
	}
	h.writeResponse(w, nil, receipt)
	return nil
}

// isOfAnotherWebhook reports whether the receipt belongs to a different webhook with the same id. It returns false for an
// erased packet, because such a packet has no checksum to compare.
func isOfAnotherWebhook(r *waystationv1.Receipt) bool {
	return r.GetDuplicate() && r.GetContentDiffers() && !strings.HasPrefix(r.GetWithdrawn(), "erased")
}

// acceptHEADProbe makes HEAD succeed even if no repository has the whole path as its name. Some
// senders, such as Trello, check a URL with HEAD before they accept it.
func acceptHEADProbe(get httpHandler) httpHandler {
	return func(w http.ResponseWriter, r *http.Request, p requestParams) error {
		err := get(w, r, p)
		if err != nil && r.Method == http.MethodHead && api.ErrorOf(err).Code == refuse.CodeNotFound {
			w.WriteHeader(http.StatusOK)
			return nil
		}
		return err
	}
}

// webhookID returns the packet id of a webhook. The id depends on the URL parameters, because they may be the only
// difference between two subscriptions to one event. bySender is false if the id was generated randomly.
func (h *Handler) webhookID(header http.Header, packet *wire.PacketFields) (id string, bySender bool) {
	if id = h.webhooks.ID(header, packet.Content); id == "" {
		return rand.Text(), false // the packet may be offered more than once
	}
	parameters := slices.DeleteFunc(strings.Split(packet.Metadata[httpmeta.QueryKey], "&"), func(part string) bool {
		return part == "" || strings.HasPrefix(part, namespaceParameter+"=")
	})
	if len(parameters) == 0 {
		return id, true
	}
	return h.webhooks.Variant(id, []byte(strings.Join(parameters, "&"))), true
}

// bodyHolders is a reference count for a body. It calls release once the handler and all attempts to publish have finished with the body.
type bodyHolders struct {
	count   atomic.Int32
	release func()
}

func (b *bodyHolders) add() (done func()) {
	b.count.Add(1)
	return func() {
		if b.count.Add(-1) == 0 {
			b.release()
		}
	}
}

// checkWebhookMetadata refuses too much metadata, with a message in the sender's terms: headers and
// URL parameters.
func (h *Handler) checkWebhookMetadata(packet *wire.PacketFields) error {
	size, l := 0, h.calls.Limits()
	for k, v := range packet.Metadata {
		size += len(k) + len(v)
	}
	if len(packet.Metadata) <= l.MetadataPairs && size <= l.MetadataBytes {
		return nil
	}
	return api.TooLarge("metadata", fmt.Sprintf("the request's headers and URL parameters are stored as metadata: %d of %d bytes, at most %d of %d bytes are allowed: remove the unneeded ones with a proxy",
		len(packet.Metadata), size, l.MetadataPairs, l.MetadataBytes))
}

// offerWithRetry tries to publish a packet until the node accepts it, a refusal is permanent, or the response is due. The packet must have
// an id, so that a retry cannot store it twice.
func (h *Handler) offerWithRetry(ctx context.Context, packet wire.PacketFields, release func()) (*waystationv1.Receipt, error) {
	left := time.Until(access.FromContext(ctx).Deadline().Add(minOfferTime))
	if left < 0 { // the body arrived after the deadline, but the sender is still connected, so start a new wait
		left = h.webhookWait
	}
	ctx, cancel := context.WithTimeout(ctx, max(left, minOfferTime))
	defer cancel()
	holders := &bodyHolders{release: release}
	defer holders.add()()
	defer h.awaitOffer(ctx, &packet)()
	for {
		outcomes, err := h.offer(ctx, []wire.PacketFields{packet}, holders.add())
		if err == nil && outcomes[0].Err == nil {
			return outcomes[0].Receipt, nil
		}
		if err == nil {
			err = outcomes[0].Err
		}
		wait, retriable := retryDelay(err)
		if end, _ := ctx.Deadline(); !retriable || time.Until(end) < wait {
			return nil, err
		}
		if !cadence.Sleep(ctx, wait) {
			return nil, err
		}
	}
}

// maxOfferedBytes limits the total size of the webhooks that are being published to one repository at once. Each webhook is counted as at
// least minOfferedBytes. Without the limit, a burst would overflow the repository's queue, and the retries would slow down the node.
const maxOfferedBytes, minOfferedBytes = 2 << 20, 16 << 10

// awaitOffer waits until the repository has room for this webhook, or until the caller's deadline. Even after the deadline the caller tries
// to publish, so that any refusal gives the real cause.
func (h *Handler) awaitOffer(ctx context.Context, packet *wire.PacketFields) (done func()) {
	repo, size := namespace.FromContext(ctx).ID.Qualify(packet.RepoID), max(int64(len(packet.Content)), minOfferedBytes)
	if !h.offerLine.wait(access.FromContext(ctx).Deadline(), func() bool { return h.offeredShares.Take(repo, size, 0, maxOfferedBytes) }) {
		return func() {}
	}
	return func() {
		h.offeredShares.Release(repo, size)
		h.offerLine.serve()
	}
}

// retryDelay reports whether this node may accept the same packet later, and after what delay.
func retryDelay(err error) (wait time.Duration, retriable bool) {
	e := api.ErrorOf(err)
	if errors.Is(err, api.ErrDraining) {
		return 0, false
	}
	switch e.Code {
	case refuse.CodeResourceExhausted, refuse.CodeUnavailable, refuse.CodeUnknown:
		return max(e.RetryAfter, 10*time.Millisecond), true
	}
	return 0, false
}

// writeChallenge echoes the text with which a sender verifies the URL before it sends events.
func (h *Handler) writeChallenge(w http.ResponseWriter, text string, asJSON bool) {
	if asJSON {
		h.writeJSON(w, http.StatusOK, map[string]string{"challenge": text})
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	h.writeBody(w, http.StatusOK, []byte(text))
}
