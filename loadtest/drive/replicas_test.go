package drive

import (
	"testing"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestJudgeReplicas(t *testing.T) {
	replicas, wrong, skipped := judgeReplicas(&waystationv1.VerifyClusterResponse{Groups: []*waystationv1.VerifiedGroup{
		{Meta: true, Error: "no leader"},
		{Replicas: []*waystationv1.VerifiedReplica{{}, {Differs: true}, {Damaged: true, Error: "checksum"}, {Error: "down"}}},
	}})
	if replicas != 4 || len(wrong) != 2 || len(skipped) != 2 {
		t.Errorf("%d replicas, wrong %q, skipped %q", replicas, wrong, skipped)
	}
}
