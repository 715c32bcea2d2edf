package drive

import (
	"cmp"
	"context"
	"fmt"
	"time"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	layoutPoll      = 200 * time.Millisecond
	describeTimeout = 3 * time.Second
)

// recovery records how long the replicas and the leaders took to recover.
type recovery struct {
	// caughtUp is the time until all replicas were up to date. leadersBack is the time until the leaders were in their
	// preferred sites. Each time is valid only if the matching flag below is true.
	caughtUp, leadersBack time.Duration
	current, led          bool
	// problem describes why the cluster had not recovered at the time limit. It is empty after a recovery.
	problem string
}

// awaitLayout waits until each partition has up-to-date replicas in as many sites as possible. Each leader must also
// be in the most preferred site that has such a replica.
func (s *sitesScenario) awaitLayout(ctx context.Context, limit time.Duration) (rest recovery) {
	begin, whole := time.Now(), map[uint32]bool{}
	for {
		asked := time.Since(begin)
		cluster, err := s.r.admin.describe(ctx)
		if err != nil {
			rest.problem = err.Error()
		} else {
			leaders, replicas := s.checkLayout(cluster, whole)
			if !rest.led {
				rest.leadersBack = asked
			}
			if !rest.current {
				rest.caughtUp = asked
			}
			rest.led, rest.current, rest.problem = leaders == "", replicas == "", cmp.Or(leaders, replicas, pendingMove(cluster))
		}
		if rest.problem == "" || time.Since(begin) > limit || !sleep(ctx, layoutPoll) {
			return rest
		}
	}
}

// checkLayout describes any problem with the leaders and with the replicas; "" means none. Under load, some replica is almost always
// slightly behind. So it is enough that a partition's replicas were up to date in any earlier check. The map remembers those partitions.
func (s *sitesScenario) checkLayout(cluster *waystationv1.DescribeClusterResponse, whole map[uint32]bool) (leaders, replicas string) {
	zoneOf := map[string]string{}
	for _, n := range cluster.GetNodes() {
		if zoneOf[n.GetId()] = n.GetZone(); n.GetState() != "up" {
			replicas = fmt.Sprintf("%s is %s", n.GetName(), n.GetState())
		}
	}
	for _, p := range cluster.GetPartitions() {
		zones := map[string]bool{}
		for _, voter := range p.GetVoters() {
			zones[zoneOf[voter]] = true
		}
		whole[p.GetId()] = whole[p.GetId()] || int(p.GetDurableCopies()) >= len(p.GetVoters())
		switch {
		case len(zones) < min(len(p.GetVoters()), len(s.sites.Names)) || len(p.GetLearners()) > 0:
			replicas = fmt.Sprintf("partition %d has voters in %d sites, and %d learners", p.GetId(), len(zones), len(p.GetLearners()))
		case !whole[p.GetId()]:
			replicas = fmt.Sprintf("partition %d has %d durable copies of %d", p.GetId(), p.GetDurableCopies(), len(p.GetVoters()))
		}
		switch in, want := zoneOf[p.GetLeader()], firstIn(s.sites.Prefer, zones); {
		case p.GetLeader() == "":
			leaders = fmt.Sprintf("partition %d has no leader", p.GetId())
		case want != "" && in != want:
			leaders = fmt.Sprintf("partition %d is led in %s instead of %s", p.GetId(), in, want)
		}
	}
	return leaders, replicas
}

// pendingMove describes a move of a replica or a leader that the cluster still plans, or returns "".
func pendingMove(cluster *waystationv1.DescribeClusterResponse) string {
	for _, p := range cluster.GetPartitions() {
		if p.GetMoving() != "" {
			return fmt.Sprintf("partition %d is moving: %s", p.GetId(), p.GetMoving())
		}
	}
	return ""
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

// describe calls DescribeCluster on one node. After an error, the next call uses another node.
func (d *rawClient) describe(ctx context.Context) (*waystationv1.DescribeClusterResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	api, at := d.api()
	cluster, err := api.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	if err != nil {
		d.failOver(at)
		return nil, fmt.Errorf("describe cluster: %w", err)
	}
	return cluster, nil
}
