package conformance

import (
	"context"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/waystation/waystation/messages/waystation/v1"
)

// read logs a call, or a request for a result. It returns nil if a rule refuses the request. Otherwise the packet counts as done,
// unless the cluster is about to be replaced.
func (c *cluster) read(repo, group string) *pb.PacketResult {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.observe("read %s stored=%d", repo, len(c.sequences[repo])).refusal != nil {
		return nil
	}
	x := &pb.PacketResult{RepoId: repo, Sequence: 1, Group: group, State: "done", Numbering: "new"}
	if c.replaced {
		x.State, x.Numbering, c.replaced = "pending", "old", false
	}
	return x
}

func (n *node) result(repo, group string) (*pb.PacketResult, error) {
	if x := n.cluster.read(repo, group); x != nil {
		return x, nil
	}
	return nil, status.Error(codes.Unavailable, "refused by the scripted node")
}

func (n *node) Call(_ context.Context, r *pb.CallRequest) (*pb.CallResponse, error) {
	result, err := n.result(r.GetPacket().GetRepoId(), r.GetGroup())
	return &pb.CallResponse{Result: result}, err
}

func (n *node) GetResult(_ context.Context, r *pb.GetResultRequest) (*pb.GetResultResponse, error) {
	result, err := n.result(r.GetRepoId(), r.GetGroup())
	return &pb.GetResultResponse{Result: result}, err
}

func (n *node) serveResult(w http.ResponseWriter, r *http.Request) {
	x := n.cluster.read(r.PathValue("repo"), r.FormValue("group"))
	if x == nil {
		refuse(w, http.StatusServiceUnavailable, "UNAVAILABLE")
		return
	}
	writeJSON(w, http.StatusOK, map[string]string{"repo_id": x.GetRepoId(), "sequence": "1", "group": x.GetGroup(), "state": x.GetState(), "numbering": x.GetNumbering()})
}
