package api

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/access/quota"
)

// A caller above its rate is first slowed down, and refused only if that would take too long. While a stream
// waits, the node does not read it, so flow control stops the sender and the excess costs the node nothing.
// Refusing it would cost the parsing, and a refused position makes the packets after it useless.
const (
	// maxStreamWait is the longest wait for a stream's next packets. It is enough for the largest packet in the
	// smallest tier.
	maxStreamWait = 10 * time.Second
	// keepAliveInterval is how often a waiting stream sends the state of its limit. The Go client takes a node
	// for dead if it sends nothing for two seconds.
	keepAliveInterval = 500 * time.Millisecond
	// refusalPause is how long a stream is not read after a refusal.
	refusalPause = 500 * time.Millisecond
	// maxFrameWait limits the time for one frame. The server closes a connection whose next message stays
	// unread for a minute.
	maxFrameWait = 30 * time.Second
	// maxRequestWait is the longest wait of a single request. It lets such requests take turns with streams.
	maxRequestWait = 250 * time.Millisecond
	// maxWaitingBytes limits the frames that wait on one node. One namespace may have half of that.
	// Further ones are refused.
	maxWaitingBytes = 64 << 20
)

// checkFrame answers the packets that the caller may not publish, and removes them from f. If none remains,
// it releases f and returns false.
func checkFrame(caller *access.Caller, f *actors.Frame, sink actors.Sink) bool {
	f.Key = caller.KeyID()
	if err := caller.Err(); err != nil {
		refuseFrame(f, sink, err)
		return false
	}
	if !caller.LimitsRepos() {
		return true
	}
	for i := range f.Packets {
		if !reaches(caller, &f.Packets[i]) {
			return removeUnreached(caller, f, sink)
		}
	}
	return true
}

// reaches leaves a packet that cannot be parsed to the relay, which refuses it.
func reaches(caller *access.Caller, p *wire.Packet) bool {
	return p.Bad != nil || len(p.Repo) == 0 || caller.Reaches(unsafe.String(&p.Repo[0], len(p.Repo))) // Reaches does not keep the name
}

// FilterFrame calls the check function for each packet. That function may modify the packet. FilterFrame answers the
// refused packets and removes them from f. If no packet remains, it releases f and returns false.
func FilterFrame(f *actors.Frame, sink actors.Sink, check func(*wire.Packet) *refuse.Refusal) bool {
	var refused []actors.PublishResult
	kept, indexes := f.Packets[:0], make([]uint64, 0, len(f.Packets))
	for i := range f.Packets {
		p := &f.Packets[i]
		if why := check(p); why != nil {
			refused = append(refused, actors.PublishResult{Index: f.Index(i), Repo: p.Repo, ID: p.ID, Refusal: why})
		} else {
			kept, indexes = append(kept, *p), append(indexes, f.Index(i))
		}
	}
	if len(refused) > 0 {
		sink.Results(refused) // before the frame is released, because the results alias it
	}
	if f.Packets, f.Indexes = kept, indexes; len(kept) == 0 && f.Release != nil {
		f.Release()
	}
	return len(kept) > 0
}

func removeUnreached(caller *access.Caller, f *actors.Frame, sink actors.Sink) bool {
	var refusedRepo []byte
	var refusal *refuse.Refusal // reused for adjacent packets of one repository, so that the refusal is counted once
	return FilterFrame(f, sink, func(p *wire.Packet) *refuse.Refusal {
		if reaches(caller, p) {
			return nil
		}
		if string(p.Repo) != string(refusedRepo) {
			refusedRepo, refusal = p.Repo, caller.RefuseRepo(string(p.Repo))
		}
		return refusal
	})
}

// refuseFrame answers all packets of f with err, and releases f.
func refuseFrame(f *actors.Frame, sink actors.Sink, err error) {
	why, ok := errors.AsType[*refuse.Refusal](err)
	if !ok || why == ErrDraining {
		why = refuse.Stopping // the node drains, or the call has ended
	}
	results := make([]actors.PublishResult, len(f.Packets))
	for i := range results {
		results[i] = actors.PublishResult{Index: f.Index(i), Repo: f.Packets[i].Repo, ID: f.Packets[i].ID, Refusal: why}
	}
	sink.Results(results)
	f.Release()
}

// offerRequest offers the packets of a single request: all that the caller may publish, or none of them.
func (c *Calls) offerRequest(ctx context.Context, f *actors.Frame, sink actors.Sink) error {
	caller := access.FromContext(ctx)
	if !checkFrame(caller, f, sink) || !c.completeFrame(ctx, f, sink) {
		return nil
	}
	if caller.Share().Rated() {
		bytes := 0
		for i := range f.Packets {
			bytes += len(f.Packets[i].Raw)
		}
		if err := c.awaitRate(ctx, caller, len(f.Packets), bytes, f.Bytes, maxRequestWait, nil); err != nil {
			f.Release()
			return err
		}
	}
	c.relay.Offer(f, sink)
	return nil
}

// offerFrame publishes those packets of a frame that the caller may publish. It blocks while the caller is above its rate limit, and
// refuses packets that would wait for more than maxWait. While it waits, it regularly calls keepAlive, if that is not nil.
func (c *Calls) offerFrame(ctx context.Context, caller *access.Caller, f *actors.Frame, sink actors.Sink, maxWait time.Duration, keepAlive func()) {
	switch {
	case !checkFrame(caller, f, sink), !c.completeFrame(ctx, f, sink):
	case caller.Share().Rated():
		c.offerPaced(ctx, caller, f, sink, maxWait, keepAlive)
	default:
		c.relay.Offer(f, sink)
	}
}

// offerPaced splits a frame into pieces, and offers each piece as soon as the caller's rate limit allows.
func (c *Calls) offerPaced(ctx context.Context, caller *access.Caller, f *actors.Frame, sink actors.Sink, maxWait time.Duration, keepAlive func()) {
	var holders atomic.Int32
	holders.Store(1)
	release, frameBytes, begin := f.Release, f.Bytes, time.Now()
	f.Release = func() {
		if holders.Add(-1) == 0 {
			release()
		}
	}
	for len(f.Packets) > 0 {
		n, bytes := nextPiece(caller.Share(), f.Packets)
		if err := c.awaitRate(ctx, caller, n, bytes, frameBytes, min(maxStreamWait, maxWait-time.Since(begin)), keepAlive); err != nil {
			refuseFrame(f, sink, err)
			_ = c.pause(ctx, caller, refusalPause) // the next read reports why it has ended
			return
		}
		holders.Add(1)
		c.relay.Offer(cutPiece(f, n), sink)
	}
	f.Release()
}

// keepAlive sends a message without answers, unless another message is waiting.
func (p *publishStream) keepAlive() {
	p.Lock()
	if !p.closed && len(p.fullMessages) == 0 && len(p.openMessage) == 0 {
		p.fullMessages = append(p.fullMessages, p.newBuffer())
	}
	p.Unlock()
	cadence.Wake(p.Wake)
}

// nextPiece returns the number and size of the packets that are offered next: at least one.
func nextPiece(share quota.Share, packets []wire.Packet) (n, bytes int) {
	maxPackets, maxBytes := share.Piece()
	for n < len(packets) && (n == 0 || n < maxPackets && bytes+len(packets[n].Raw) <= maxBytes) {
		n, bytes = n+1, bytes+len(packets[n].Raw)
	}
	return n, bytes
}

// cutPiece removes the first n packets from f, and returns them as a frame with the same Release.
func cutPiece(f *actors.Frame, n int) *actors.Frame {
	piece := *f
	piece.Packets, piece.Bytes = f.Packets[:n:n], f.Bytes*n/len(f.Packets)
	f.Packets, f.Bytes, f.First = f.Packets[n:], f.Bytes-piece.Bytes, f.First+uint64(n)
	if f.Indexes != nil {
		piece.Indexes, f.Indexes = f.Indexes[:n:n], f.Indexes[n:]
	}
	return &piece
}

// awaitRate waits until the caller's rate allows packets of so many bytes, or refuses them if that would take
// more than maxWait. heldBytes is the memory that waits with them. keepAlive, unless nil, is called during a
// long wait.
func (c *Calls) awaitRate(ctx context.Context, caller *access.Caller, packets, bytes, heldBytes int, maxWait time.Duration, keepAlive func()) error {
	team, held := caller.Namespace(), int64(heldBytes)
	if c.waitingShares.Take(team, held, 0, maxWaitingBytes/2) {
		defer c.waitingShares.Release(team, held)
		defer c.waitingBytes.Add(-held)
		if c.waitingBytes.Add(held) > maxWaitingBytes {
			maxWait = 0
		}
	} else {
		maxWait = 0
	}
	wait, cause, ok := caller.Share().Reserve(packets, bytes, max(maxWait, 0))
	switch {
	case !ok:
		return caller.OverRate(cause, wait)
	case wait == 0:
		return nil
	}
	caller.CountLimited(cause.Unit)
	for ; keepAlive != nil && wait > keepAliveInterval; wait -= keepAliveInterval {
		if err := c.pause(ctx, caller, keepAliveInterval); err != nil {
			return err
		}
		keepAlive()
	}
	return c.pause(ctx, caller, wait)
}

// pause waits for d. It fails if the call ends, its key becomes invalid, or the node starts to drain. The *access.Caller may be nil.
func (c *Calls) pause(ctx context.Context, caller *access.Caller, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-caller.Ended():
		return caller.Err()
	case <-c.health.Draining():
		return ErrDraining
	case <-ctx.Done():
		return ctx.Err()
	}
}
