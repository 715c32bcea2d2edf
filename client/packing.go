package client

import (
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/internal/protocol/codec"
)

// A node's first response says whether the node accepts packed (compressed) packets. If the first frame has at least
// largeFrameBytes, the sender waits up to maxPackingWait for that response. Otherwise a program that sends one large
// file would never compress it. The wait costs little, because so much data needs several round trips anyway.
const (
	largeFrameBytes = 64 << 10
	maxPackingWait  = 250 * time.Millisecond
)

// packingSupport records whether a node accepts compressed packets. A stream's receiver sets it,
// and its sender reads it.
type packingSupport struct {
	once    sync.Once
	known   chan struct{} // closed once packingSupport.accepts is set
	accepts bool
	waited  bool // the sender has already waited for the first response; only the sender uses this field
}

// learn records whether the stream's node accepts compressed packets. It is called after each response.
func (p *packingSupport) learn(stream grpc.ClientStream) {
	p.once.Do(func() {
		p.accepts = codec.ServerAcceptsPacked(stream)
		close(p.known)
	})
}

// accepted reports whether to compress a frame. For the first large frame, it waits briefly for the node's answer.
func (p *packingSupport) accepted(frameBytes int, broken <-chan struct{}) bool {
	if frameBytes >= largeFrameBytes && !p.waited {
		p.waited = true
		select {
		case <-p.known:
		case <-broken:
		case <-time.After(maxPackingWait):
		}
	}
	select {
	case <-p.known:
		return p.accepts
	default:
		return false
	}
}
