package delivery

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// A worker that takes one packet at a time must get lanes of every priority and every partition. Its heartbeats make the session look for
// lanes while it has no credit. That must not advance the round-robin, or some lanes would always be skipped.
func TestNoPriorityOrPartitionStarves(t *testing.T) {
	for _, variant := range []string{"", "canary"} {
		for _, partitions := range []int{1, 2, 3, 4} {
			for heartbeats := range 4 {
				t.Run(fmt.Sprintf("variant=%s,partitions=%d,heartbeats=%d", variant, partitions, heartbeats), func(t *testing.T) {
					withDelivery(t, func(s *harnessSettings) { s.relay.Partitions = partitions }, func(t *testing.T, d *deliveryHarness) {
						checkNoLaneStarves(t, d, variant, partitions, heartbeats)
					})
				})
			}
		}
	}
}

func checkNoLaneStarves(t *testing.T, d *deliveryHarness, variant string, partitions, heartbeats int) {
	if variant != "" {
		d.vary(all)
	}
	w := d.open(SessionConfig{Worker: "w", Variant: variant, Credit: 1, MaxBatch: 1})
	deliveries := 2 * 21 * partitions

	// Create one lane for each priority and partition, with enough packets for the whole test.
	var starving []string
	for priority := range uint8(repository.Priorities) {
		for id := range repository.PartitionID(partitions) {
			repo := fmt.Sprint(repository.PriorityOf(priority), "-", id)
			for d.partition(repo).ID() != id {
				repo += "+"
			}
			raw := actorstest.Packet(wire.PacketFields{RepoID: repo, Content: []byte("x"), Priority: priority})
			d.publish(slices.Repeat([][]byte{raw}, deliveries)...)
			starving = append(starving, repo)
		}
	}
	for i := range deliveries {
		x := w.take(1)
		if i > 0 { // skip the first delivery, because it was granted before the other lanes were ready
			starving = slices.DeleteFunc(starving, func(repo string) bool { return repo == x[0].Repo })
		}
		for range heartbeats {
			w.SetCredit(0)
			actorstest.Pass(time.Millisecond)
		}
		w.allDone(x)
		actorstest.Pass(time.Millisecond)
	}
	if len(starving) > 0 {
		t.Errorf("none of %d deliveries was for %v", deliveries, starving)
	}
}
