package actors

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
)

// All faults of a configuration are named at once.
func TestConfigValidate(t *testing.T) {
	ok := DefaultConfig()
	if err := ok.Validate(); err != nil {
		t.Errorf("the defaults: %v", err)
	}
	err := (&Config{Partitions: 1 << 17, Beat: time.Second, RestartMin: 2, RestartMax: 1}).Validate()
	if err == nil {
		t.Fatal("nothing was wrong")
	}
	for _, fault := range []string{"mailbox packets", "at most 65,536", "beat", "restart delay: largest", "content limit", "intake bytes"} {
		if !strings.Contains(err.Error(), fault) {
			t.Errorf("%q is not named in: %v", fault, err)
		}
	}
}

// A repository's partition is part of the storage format, and must never change.
func TestPartitionOfIsFixed(t *testing.T) {
	// With the seeds 0 and 42.
	for repo, want := range map[string]string{"acme/api": "2 6", "r": "4 13", "日本/コード": "8 13"} {
		if got := fmt.Sprint(PartitionOf(0, 16, []byte(repo)), PartitionOf(42, 16, []byte(repo))); got != want {
			t.Errorf("%s: partitions %s, want %s", repo, got, want)
		}
	}
	var counts [16]int
	for i := range 16_000 {
		counts[PartitionOf(7, 16, fmt.Appendf(nil, "org/repository-%d", i))]++
	}
	for p, n := range counts {
		if n < 850 || n > 1150 {
			t.Errorf("partition %d has %d of 16,000 repositories", p, n)
		}
	}
}

func TestSettingsRefuseZero(t *testing.T) {
	cfg := DefaultConfig()
	beat := map[int64]bool{-1: false, 0: true, 100e6: true, 100e6 + 1: false}
	need := int64(cfg.Limits.MessageBytes())
	actorstest.CheckSettings(t, &cfg, map[string]map[int64]bool{
		"HashSeed": nil,
		"Beat":     beat, "SoleLeaderBeat": beat, "NoFollowerBeat": beat, "FarBeat": beat,
		"Partitions":  {0: false, 65_536: true, 65_537: false},
		"Splits":      {-1: false, 0: true, 1018: true, 1019: false},
		"RestartMax":  {0: false, int64(cfg.RestartMin): true},
		"IntakeBytes": {0: false, need: true, need - 1: false},
	})
}
