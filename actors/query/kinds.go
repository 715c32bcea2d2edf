package query

import (
	"slices"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// The state does not store kinds. So if a packet does not wait for a group that filters by kind, only
// its payload shows whether the group has settled it or never took it.

// statePassed is the state of such a packet once its content is deleted.
const statePassed = "passed"

// deploy/ci/call.sh looks for the words "does not take this packet".
var errNotTaken = &refuse.Refusal{
	Code: refuse.CodeNotFound, Field: "group",
	Message: "the group's start or filter does not take this packet, so the group has no result for it. If the group has started after the packet, send the packet with a new id. " +
		"Otherwise compare the group's repos and kinds with the packet's, which a lookup or tail shows",
}

// resolveKinds removes the groups that do not take a packet's kind. The others count as done
// if they have passed it.
func (info *PacketInfo) resolveKinds(packet []byte, filters map[string]*repository.Filter) {
	kind := string(wire.KindOf(packet))
	info.Groups = slices.DeleteFunc(info.Groups, func(x *waystationv1.PacketState) bool { return !filters[x.Group].TakesKind(kind) })
	for _, x := range info.Groups {
		if x.State == statePassed {
			x.State, x.Reason = ResultDone, ReasonPassed
		}
	}
}

// resolvePassed changes repository.StatePassed to StateNotTaken, if the payload is still stored and has a kind that the group does not take.
func (a *resultCall) resolvePassed(at *repository.PacketStatus, filter *repository.Filter) error {
	if at.Ref == (repository.Ref{}) {
		return nil
	}
	packet, err := readPayload(a.p, at.Ref)
	if packet != nil && !filter.TakesKind(string(wire.KindOf(packet))) {
		at.State = repository.StateNotTaken
	}
	return err
}
