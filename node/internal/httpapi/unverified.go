package httpapi

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/api"
)

// Anybody can send a webhook or a request of SQS, so bodies with an unchecked signature have two separate memory budgets. A body takes memory from the
// first budget as its bytes arrive, so a stalled request holds little memory. But a burst can fill that budget with partial bodies,
// none of which can finish. So if the first budget is full, a body waits until its whole length fits into the second budget. One
// address may use a quarter of each budget.
const (
	// unverifiedBodyTime is how long a webhook's body may take. GitHub waits no longer for the response.
	unverifiedBodyTime = 10 * time.Second
	// firstUnverifiedBytes is the first size of the buffer, which then doubles.
	firstUnverifiedBytes = 4 << 10
	// minUnverifiedBytes is the minimum size of each budget. It must be so large that no single body can fill a budget.
	minUnverifiedBytes = 16 << 20
	// maxWaitingWebhooks limits how many webhooks from one address may wait for memory.
	maxWaitingWebhooks = 2048
)

// webhookRoute identifies a webhook's sender address and target URL. A zero URL means all URLs of that sender.
type webhookRoute struct {
	from netip.Addr
	url  string
}

// unverifiedHold is the memory that one webhook's body has reserved while its signature is unchecked.
type unverifiedHold struct {
	h     *Handler
	route webhookRoute
	bytes int64
	whole bool // true if the reservation is in wholeBudget
}

// readUnverified reads a body of at most limit bytes, whose signature is not checked yet. It waits for memory until the
// deadline of the request's caller. The returned function must be called once, even after an error.
func (h *Handler) readUnverified(w http.ResponseWriter, r *http.Request, from netip.Addr, limit int64) (body []byte, release func(), err error) {
	hold := &unverifiedHold{h: h, route: webhookRoute{from, r.RequestURI}}
	release = func() {
		hold.release()
		h.unverifiedLine.serve()
	}
	if r.ContentLength > limit {
		return nil, release, bodyTooLarge("content", limit)
	}
	size := limit + 1 // the extra byte lets the read detect the end of the body, or an oversized body
	if r.ContentLength >= 0 {
		size = r.ContentLength + 1
	}
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(unverifiedBodyTime)) // fails only if the writer has no deadlines
	for err == nil {
		if len(body) == cap(body) {
			next := min(max(2*int64(len(body)), firstUnverifiedBytes), size)
			if !hold.growTo(next) && !hold.await(access.FromContext(r.Context()).Deadline(), next, size) {
				return nil, release, h.calls.RefuseOverload(refuse.ReasonHTTPMemory, "requests that are not verified yet", h.unverifiedBudget, next)
			}
			body = append(make([]byte, 0, next), body...)
		}
		var n int
		n, err = r.Body.Read(body[len(body):cap(body)])
		if body = body[:len(body)+n]; int64(len(body)) == size {
			return nil, release, bodyTooLarge("content", limit)
		}
	}
	if !errors.Is(err, io.EOF) {
		return nil, release, bodyError(err, "content")
	}
	_ = control.SetReadDeadline(time.Time{}) // see readWithDeadlines
	return body, release, nil
}

// growTo tries to extend the reservation to n bytes without waiting, and reports whether it succeeded.
func (u *unverifiedHold) growTo(n int64) bool {
	if u.whole {
		return true
	}
	h, more := u.h, n-u.bytes
	if !h.unverifiedShares.Take(u.route.from, more, u.bytes, h.unverifiedBudget.Limit()/api.TeamShare) {
		return false
	}
	if !h.unverifiedBudget.Grow(more, u.bytes) {
		h.unverifiedShares.Release(u.route.from, more)
		return false
	}
	u.bytes = n
	return true
}

// await waits until it has reserved memory either for the whole body or for the body's next part.
func (u *unverifiedHold) await(deadline time.Time, next, size int64) bool {
	h := u.h
	if !h.waitingWebhooks.Take(u.route.from, 1, 0, maxWaitingWebhooks) {
		return false
	}
	defer h.waitingWebhooks.Release(u.route.from, 1)
	return h.unverifiedLine.wait(deadline, func() bool { return u.moveToWhole(size) || u.growTo(next) })
}

// moveToWhole reserves the body's full size in the second budget, if it fits. One URL may use only half of the sender's share. The
// reason: GitHub, for example, sends for all teams from the same addresses, and a rate-limited team must not block the others.
func (u *unverifiedHold) moveToWhole(size int64) bool {
	h, address := u.h, webhookRoute{from: u.route.from}
	share := h.wholeBudget.Limit() / api.TeamShare
	if !h.wholeShares.Take(u.route, size, 0, share/2) {
		return false
	}
	if h.wholeShares.Take(address, size, 0, share) {
		if h.wholeBudget.Reserve(size) {
			u.release()
			u.bytes, u.whole = size, true
			return true
		}
		h.wholeShares.Release(address, size)
	}
	h.wholeShares.Release(u.route, size)
	return false
}

func (u *unverifiedHold) release() {
	if h := u.h; u.whole {
		h.wholeBudget.Release(u.bytes)
		h.wholeShares.Release(webhookRoute{from: u.route.from}, u.bytes)
		h.wholeShares.Release(u.route, u.bytes)
	} else {
		h.unverifiedBudget.Release(u.bytes)
		h.unverifiedShares.Release(u.route.from, u.bytes)
	}
}

// verifiedBody is a webhook's body that was read into memory to check the signature. The memory stays reserved until release is called.
type verifiedBody struct {
	*bytes.Reader
	release func()
}

// releaseVerified releases the memory of r's body if the body is a verifiedBody. Repeated calls are safe.
func releaseVerified(r *http.Request) {
	if b, ok := r.Body.(*verifiedBody); ok && b.release != nil {
		b.Reset(nil)
		b.release()
		b.release = nil
	}
}

// Close implements io.Closer.
func (*verifiedBody) Close() error { return nil }
