package naming

import (
	"context"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/reponame"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/node/internal/api"
)

// resolveTimeout limits the lookups for one publish frame. The frame's stream waits meanwhile.
const resolveTimeout = time.Second

// Relay wraps r, so that packets may use any Unicode spelling of a repository's name. The result also implements api.Resolver, which
// resolves the name in the other calls about one repository.
func (n *Names) Relay(r api.RoutedRelay) api.RoutedRelay { return &resolvingRelay{r, n} }

type resolvingRelay struct {
	api.RoutedRelay
	names *Names
}

// Resolve implements api.Resolver.
func (x *resolvingRelay) Resolve(ctx context.Context, repo string) (string, error) {
	return x.names.Resolve(ctx, repo)
}

// Offer implements api.Relay.
func (x *resolvingRelay) Offer(f *actors.Frame, sink actors.Sink) {
	for i := range f.Packets {
		if mayNeedRenaming(&f.Packets[i]) {
			x.resolveAndOffer(f, sink)
			return
		}
	}
	x.RoutedRelay.Offer(f, sink)
}

// mayNeedRenaming reports whether a packet's bytes may have to change. Malformed packets are left
// to the relay's validation.
func mayNeedRenaming(p *wire.Packet) bool {
	return p.Bad == nil && (!reponame.IsCanonical(p.Repo) || len(p.SentAs) > 0)
}

// resolveAndOffer resolves the repository names in a frame, refuses the packets whose name does not
// resolve, and offers the others.
func (x *resolvingRelay) resolveAndOffer(f *actors.Frame, sink actors.Sink) {
	ctx, cancel := context.WithTimeout(namespace.NewContext(context.Background(), namespace.Ref{ID: f.Namespace}), resolveTimeout)
	defer cancel()
	remain := api.FilterFrame(f, sink, func(p *wire.Packet) *refuse.Refusal {
		if !mayNeedRenaming(p) {
			return nil
		}
		name, err := x.names.Resolve(ctx, string(p.Repo))
		if err != nil {
			return refusalOf(err)
		}
		f.Bytes += renamePacket(p, name)
		return nil
	})
	if remain {
		x.RoutedRelay.Offer(f, sink)
	}
}

// renamePacket re-encodes a packet with the resolved name, and returns the size of the new bytes.
// It returns 0 if the packet needs no change.
func renamePacket(p *wire.Packet, name string) int {
	sentAs := ""
	if name != string(p.Repo) {
		sentAs = string(p.Repo)
	} else if len(p.SentAs) == 0 {
		return 0
	}
	raw := wire.WithRepoName(p.Raw, name, sentAs)
	_ = p.Parse(raw) // an error is also stored in p.Bad, and the relay refuses the packet
	return len(raw)
}
