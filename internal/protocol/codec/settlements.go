package codec

import (
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// settlementsPerBlock is the maximum number of settlements that share one allocation.
const settlementsPerBlock = 64

// unmarshal is like proto.Unmarshal, but has a fast path for WorkRequest. A busy worker's request has hundreds of
// settlements, and proto.Unmarshal would allocate a struct and a string for each.
func unmarshal(data []byte, m proto.Message) error {
	req, ok := m.(*waystationv1.WorkRequest)
	if !ok {
		return proto.Unmarshal(data, m)
	}
	req.Reset()
	var block []waystationv1.Settlement
	repo := ""
	for {
		v, rest, ok := wire.CutPlainSettlement(data)
		if !ok {
			return proto.UnmarshalOptions{Merge: true}.Unmarshal(data, req)
		}
		if len(block) == 0 {
			block = make([]waystationv1.Settlement, min(len(data)/(len(data)-len(rest)), settlementsPerBlock))
		}
		if repo != string(v.Repo) {
			repo = string(v.Repo)
		}
		s := &block[0]
		s.RepoId, s.Sequence, s.LeaseToken, s.Outcome, s.Count = repo, v.Sequence, v.LeaseToken, waystationv1.Outcome(v.Outcome), v.Count
		req.Settlements, block, data = append(req.Settlements, s), block[1:], rest
	}
}
