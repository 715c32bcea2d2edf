package drive

import (
	"slices"
	"testing"
	"time"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestPauseIsTheLongestWaitOfTheParentAtItsSplit(t *testing.T) {
	repos := []string{"repo-0", "repo-2"} // with the seed 7, these are in the upper and the lower half of the hashes
	s := &splitRecorder{}
	s.recordReceipt(1, 1*ms, 990*ms) // before the doubling
	s.begin(2, 1000*ms)
	s.observe(2, 7, 1500*ms, 1501*ms)
	s.observe(3, 7, 1600*ms, 1601*ms)
	s.observe(4, 7, 1700*ms, 1701*ms)
	s.end(1701 * ms)
	s.recordReceipt(1, 1000*ms, 1400*ms) // before the split
	s.recordReceipt(1, 1550*ms, 1580*ms)
	s.recordReceipt(0, 1490*ms, 1590*ms) // during the split of the other partition
	s.recordReceipt(0, 1690*ms, 1740*ms)
	s.recordReceipt(0, 1800*ms, 2800*ms) // after the doubling
	if longest, pauses := s.pauses(repos); longest != 400*ms || !slices.Equal(pauses, []time.Duration{30 * ms, 50 * ms}) {
		t.Errorf("longest wait %v, pauses %v", longest, pauses)
	}
}

func TestJudgeReplicas(t *testing.T) {
	replicas, wrong, skipped := judgeReplicas(&waystationv1.VerifyClusterResponse{Groups: []*waystationv1.VerifiedGroup{
		{Meta: true, Error: "no leader"},
		{Replicas: []*waystationv1.VerifiedReplica{{}, {Differs: true}, {Damaged: true, Error: "checksum"}, {Error: "down"}}},
	}})
	if replicas != 4 || len(wrong) != 2 || len(skipped) != 2 {
		t.Errorf("%d replicas, wrong %q, skipped %q", replicas, wrong, skipped)
	}
}
