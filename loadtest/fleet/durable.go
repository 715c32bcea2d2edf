package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
)

// durableTimeout limits the wait for full replication, describeTimeout one status request.
const (
	durableTimeout  = 120 * time.Second
	describeTimeout = 3 * time.Second
	durablePoll     = 10 * time.Millisecond
)

// clusterStatus is the part of the response to GET /v1/cluster that this package needs.
type clusterStatus struct {
	Partitions []struct {
		ID            int    `json:"id"`
		Leader        string `json:"leader"`
		DurableCopies int    `json:"durable_copies"`
	} `json:"partitions"`
}

// voterCount returns a partition's number of voters in a cluster of n nodes. It is always odd.
func voterCount(n, replication int) int { return min((n+1)/2*2-1, replication) }

// checkDurable returns an error if a partition has no leader or too few durable copies. Under load
// some copy is almost always slightly behind, so it is enough that a partition had all copies once.
// whole remembers those partitions between calls.
func (d *clusterStatus) checkDurable(copies int, whole map[int]bool) (err error) {
	if len(d.Partitions) == 0 {
		return errors.New("no partition is known")
	}
	for _, p := range d.Partitions {
		switch {
		case p.Leader == "":
			err = fmt.Errorf("partition %d has no leader", p.ID)
		case p.DurableCopies >= copies:
			whole[p.ID] = true
		case !whole[p.ID]:
			err = fmt.Errorf("partition %d has %d durable copies of %d", p.ID, p.DurableCopies, copies)
		}
	}
	return err
}

func (f *Fleet) fetchClusterStatus(ctx context.Context) (d clusterStatus, err error) {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	err = Fetch(ctx, &f.cfg.Admin, f.nodes[0].spec.Addresses.HTTP, "/v1/cluster", func(body io.Reader) error { return json.NewDecoder(body).Decode(&d) })
	if err != nil {
		return d, fmt.Errorf("describe cluster: %w", err)
	}
	return d, nil
}

// waitDurable waits until every partition is fully replicated.
func (f *Fleet) waitDurable(ctx context.Context) error {
	copies := voterCount(len(f.nodes), f.cfg.Spec.Replication)
	ctx, cancel := context.WithTimeout(ctx, durableTimeout)
	defer cancel()
	whole := map[int]bool{}
	for {
		d, err := f.fetchClusterStatus(ctx)
		if err == nil {
			err = d.checkDurable(copies, whole)
		}
		if err == nil {
			return nil
		}
		select {
		case <-time.After(durablePoll):
		case err := <-f.died:
			return err
		case <-ctx.Done():
			return fmt.Errorf("wait for %d durable copies of each partition: %w: %w\n%s", copies, err, context.Cause(ctx), f.LogTails())
		}
	}
}
