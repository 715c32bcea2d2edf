package drive

import (
	"context"
	"sync"
	"sync/atomic"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// unreadStreams are streams that publish and never read an answer. What they send is refused,
// one by one, so that answers gather and nothing else does.
type unreadStreams struct {
	r      *testRun
	opened atomic.Int64
}

const (
	// unreadStreamCount is how many there are, deafPackets how much each sends, if it can: more
	// than a node takes from one that does not read.
	unreadStreamCount   = 64
	unreadStreamPackets = 32_768
	unreadFramePackets  = 1024
)

// start begins them. The function that it returns ends them.
func (d *unreadStreams) start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	for range unreadStreamCount {
		all.Go(func() { d.runStream(ctx) })
	}
	return func() {
		cancel()
		all.Wait()
	}
}

func (d *unreadStreams) runStream(ctx context.Context) {
	api, _ := d.r.raw.api()
	stream, err := api.PublishStream(ctx)
	if err != nil {
		return
	}
	d.opened.Add(1)
	frame := make([]*waystationv1.CodePacket, unreadFramePackets)
	for i := range frame {
		frame[i] = &waystationv1.CodePacket{} // without a repository
	}
	for range unreadStreamPackets / unreadFramePackets {
		if stream.Send(&waystationv1.PublishStreamRequest{Packets: frame}) != nil {
			return
		}
	}
	<-ctx.Done()
}
