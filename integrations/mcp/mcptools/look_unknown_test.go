package mcptools_test

import (
	"context"
	"testing"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// leaderless is a fake client that lists a group whose partition did not answer.
type leaderless struct{ waystationv1.WaystationClient }

func (leaderless) ListGroups(context.Context, *waystationv1.ListGroupsRequest, ...grpc.CallOption) (*waystationv1.ListGroupsResponse, error) {
	return &waystationv1.ListGroupsResponse{Groups: []*waystationv1.Group{{Name: "agents", Counts: &waystationv1.GroupCounts{}}}, Unanswered: []uint32{0}}, nil
}

func TestLookOmitsCountsThatAreUnknown(t *testing.T) {
	withRelay(t, func(t *testing.T, r *relay) {
		r.WaystationClient = leaderless{r.WaystationClient}
		r.agent().call("look", args{}).want(t, "groups", "[map[name:agents]]").advises(t, "did not answer")
	})
}

func TestLookListsTheUnorderedWorkOfAName(t *testing.T) {
	withRelay(t, func(t *testing.T, r *relay) {
		r.publish(&waystationv1.CodePacket{RepoId: "q", PacketId: "a", Content: []byte("work"), Unordered: true})
		r.agent().call("look", args{"repo": "q"}).advises(t, "unordered work").want(t, "repos", "[map[repo:"+wire.UnorderedRepo("q", "a")+" unfinished:1]]")
		r.agent().call("look", args{"group": "agents"}).want(t, "untrusted.unordered", "[q#a]")
		r.agent().refused("wait", args{"repo": "q", "sequence": 1}, "give repo as NAME#ID")
		r.agent().call("wait", args{"repo": "q#a", "sequence": 1, "wait_seconds": 1}).want(t, "state", "waiting")
		r.agent().call("look", args{"repo": "q#a", "sequence": 1}).want(t, "untrusted.content.text", "work")
	})
}
