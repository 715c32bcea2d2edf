package conformance

import (
	"context"
	"encoding/json"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	pb "github.com/waystation/waystation/messages/waystation/v1"
)

// saveCheckpoint logs a checkpoint, and returns the refusal of the rule that matches it, or nil.
func (c *cluster) saveCheckpoint(r *pb.SaveCheckpointRequest) *pb.Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.observe("save %s token=%d group=%s data=%s", c.nameOf(r.GetRepoId(), r.GetSequence()), r.GetLeaseToken(), r.GetGroup(), r.GetData()).refusal
}

func (n *node) SaveCheckpoint(_ context.Context, r *pb.SaveCheckpointRequest) (*pb.SaveCheckpointResponse, error) {
	refusal := n.cluster.saveCheckpoint(r)
	if refusal == nil {
		return &pb.SaveCheckpointResponse{}, nil
	}
	code := codes.FailedPrecondition
	if refusal.GetCode() == "UNAVAILABLE" {
		code = codes.Unavailable
	}
	s, _ := status.New(code, "refused by the scripted node").WithDetails(refusal)
	return nil, s.Err()
}

func (n *node) serveCheckpoint(w http.ResponseWriter, r *http.Request) {
	var body json.RawMessage
	request := new(pb.SaveCheckpointRequest)
	if json.NewDecoder(r.Body).Decode(&body) != nil || protojson.Unmarshal(body, request) != nil {
		refuse(w, http.StatusBadRequest, "INVALID_ARGUMENT")
		return
	}
	request.Group = r.PathValue("group")
	switch code := n.cluster.saveCheckpoint(request).GetCode(); code {
	case "":
		writeJSON(w, http.StatusOK, struct{}{})
	case "UNAVAILABLE":
		refuse(w, http.StatusServiceUnavailable, code)
	default:
		refuse(w, http.StatusConflict, code)
	}
}
