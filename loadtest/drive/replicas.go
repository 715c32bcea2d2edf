package drive

import (
	"context"
	"fmt"
	"time"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// verifyTries is how often the replicas are compared if some of them cannot be reached.
const verifyTries = 5

// compareReplicas does what `waystation verify` does, and returns the number of replicas and the problems among them. It tries again
// if the only problem is a replica that was not compared.
func (r *testRun) compareReplicas(ctx context.Context) (replicas int, problems []string, err error) {
	r.setPhase("comparing the replicas")
	ctx, cancel := context.WithTimeout(ctx, r.o.Drain)
	defer cancel()
	for try := 1; ; try++ {
		api, _ := r.raw.api()
		verified, err := api.VerifyCluster(ctx, &waystationv1.VerifyClusterRequest{LimitMs: uint32(min(r.o.Drain, time.Hour).Milliseconds())})
		if err != nil {
			return 0, nil, fmt.Errorf("compare the replicas: %w", err)
		}
		replicas, wrong, skipped := judgeReplicas(verified)
		if len(wrong) > 0 || len(skipped) == 0 || try == verifyTries || !sleep(ctx, time.Second) {
			return replicas, append(wrong, skipped...), nil
		}
		r.announce(r.clock.now(), skipped[0]+"; trying again")
	}
}

// judgeReplicas counts the replicas. It describes those that differ or are damaged, and those that were not compared.
func judgeReplicas(verified *waystationv1.VerifyClusterResponse) (replicas int, wrong, skipped []string) {
	for _, g := range verified.GetGroups() {
		what := fmt.Sprint("partition ", g.GetPartition())
		if g.GetMeta() {
			what = "the cluster's own state"
		}
		if g.GetError() != "" || len(g.GetReplicas()) == 0 {
			skipped = append(skipped, fmt.Sprintf("%s was not compared: %s", what, g.GetError()))
		}
		for _, x := range g.GetReplicas() {
			replicas++
			switch {
			case x.GetDamaged():
				wrong = append(wrong, fmt.Sprintf("%s is damaged on %s: %s", what, x.GetNode(), x.GetError()))
			case x.GetError() != "":
				skipped = append(skipped, fmt.Sprintf("%s was not compared on %s: %s", what, x.GetNode(), x.GetError()))
			case x.GetDiffers():
				wrong = append(wrong, fmt.Sprintf("%s differs on %s", what, x.GetNode()))
			}
		}
	}
	return replicas, wrong, skipped
}
