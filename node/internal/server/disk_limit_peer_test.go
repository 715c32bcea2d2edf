package server

import (
	"testing"

	"google.golang.org/grpc/codes"

	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
)

func TestStoredBytesComeFromTheLeader(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		ask := func(from, to *fixture, partition uint32) (*peerv1.StoredBytesResponse, error) {
			return testkit.Must(from.member.Client(to.stores.id.Node)).StoredBytes(from.ctx, &peerv1.StoredBytesRequest{Partition: partition})
		}
		leader, follower := nodes[0], nodes[1]
		testkit.Equal(t, "the leader's report has an index", testkit.Must(ask(follower, leader, 0)).GetIndex() > 0, true)
		wantStatus(t, testkit.ErrorOf(ask(leader, follower, 0)), codes.Unavailable, "")
		wantStatus(t, testkit.ErrorOf(ask(follower, leader, 3)), codes.Unavailable, "") // the caller may know of a split first
	})
}
