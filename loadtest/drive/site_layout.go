package drive

import (
	"context"
	"fmt"
	"time"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// awaitLayout waits until each partition has up-to-date replicas in as many sites as possible. Each leader must also
// be in the most preferred site that has such a replica. It returns what is still wrong at the time limit, or "".
func (s *sitesScenario) awaitLayout(ctx context.Context, limit time.Duration) (problem string) {
	limited, cancel := context.WithTimeout(ctx, max(limit, describeTimeout))
	defer cancel()
	whole := map[uint32]bool{}
	_ = await(limited, func() bool { // problem has the reason
		if cluster, err := s.r.raw.describe(ctx); err != nil {
			problem = err.Error()
		} else {
			problem = s.checkLayout(cluster, whole)
		}
		return problem == ""
	})
	return problem
}

// checkLayout describes a problem with the leaders or the replicas, or returns "". Under load, some replica is almost always
// slightly behind. So it is enough that a partition's replicas were up to date in any earlier check. The map remembers those partitions.
func (s *sitesScenario) checkLayout(cluster *waystationv1.DescribeClusterResponse, whole map[uint32]bool) (problem string) {
	zoneOf := map[string]string{}
	for _, n := range cluster.GetNodes() {
		zoneOf[n.GetId()] = n.GetZone()
		if n.GetState() != "up" {
			problem = fmt.Sprintf("%s is %s", n.GetName(), n.GetState())
		}
	}
	for _, p := range cluster.GetPartitions() {
		zones := map[string]bool{}
		for _, voter := range p.GetVoters() {
			zones[zoneOf[voter]] = true
		}
		whole[p.GetId()] = whole[p.GetId()] || int(p.GetDurableCopies()) >= len(p.GetVoters())
		switch in, want := zoneOf[p.GetLeader()], firstIn(s.sites.Prefer, zones); {
		case p.GetLeader() == "":
			problem = fmt.Sprintf("partition %d has no leader", p.GetId())
		case want != "" && in != want:
			problem = fmt.Sprintf("partition %d is led in %s instead of %s", p.GetId(), in, want)
		case len(zones) < min(len(p.GetVoters()), len(s.sites.Names)) || len(p.GetLearners()) > 0:
			problem = fmt.Sprintf("partition %d has voters in %d sites, and %d learners", p.GetId(), len(zones), len(p.GetLearners()))
		case !whole[p.GetId()]:
			problem = fmt.Sprintf("partition %d has %d durable copies of %d", p.GetId(), p.GetDurableCopies(), len(p.GetVoters()))
		case p.GetMoving() != "":
			problem = fmt.Sprintf("partition %d is moving: %s", p.GetId(), p.GetMoving())
		}
	}
	return problem
}

// firstIn returns the first name that is in the set, or "".
func firstIn(names []string, set map[string]bool) string {
	for _, name := range names {
		if set[name] {
			return name
		}
	}
	return ""
}
