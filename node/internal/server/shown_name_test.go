package server_test

import (
	"testing"

	"google.golang.org/grpc/codes"
)

func TestRequestsAcceptTheShownNameOfAnUnorderedPacket(t *testing.T) {
	t.Parallel()
	team := startKeyed(t).team("acme")
	for _, id := range []string{"a#1", "twin"} {
		team.must("Publish", `{"packet":{"repo_id":"img","packet_id":"`+id+`","unordered":true}}`, nil)
	}
	team.must("Publish", `{"packet":{"repo_id":"img#twin","packet_id":"ordinary"}}`, nil)
	reader := team.create("reader", `"grant":{"allow":["read"],"repos":["img"]}`)
	reader.want("GetRepository", `{"repo_id":"img#a#1"}`, codes.OK, "img~unordered-")
	reader.want("ReadPackets", `{"repo_id":"img#a#1"}`, codes.OK, "a#1")
	reader.want("GET /v1/repos/img%23a%231/packets", "", codes.OK, "a#1")
	reader.want("GetResult", `{"repo_id":"img#a#1","packet_id":"a#1","group":"ci"}`, codes.OK, "pending")
	team.want("ReadPackets", `{"repo_id":"img#twin"}`, codes.OK, "ordinary")
	team.want("ResolveRepository", `{"repo_id":"img#a#1"}`, codes.OK, "img#a#1")
	team.create("other", `"grant":{"allow":["read"],"repos":["img#*"]}`).want("GetRepository", `{"repo_id":"img#a#1"}`, codes.NotFound)
	team.want("CancelPacket", `{"repo_id":"img#a#1","packet_id":"a#1"}`, codes.OK, "cancelled")
}
