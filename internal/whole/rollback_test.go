package whole

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/node/config"
)

// The disk of a node goes back to an older state, of before a start that the cluster has counted. The first start on it is refused, and
// must change nothing in the cluster; the second one makes the node a whole copy again. This holds for the first node as well, which
// was told no address of the others: it has them from the cluster's own state only.
func TestDiskGoesBack(t *testing.T) {
	for node := range 2 {
		t.Run(fmt.Sprint("node ", node+1), func(t *testing.T) {
			withCluster(t, 3, config.Default().Seed, func(t *testing.T, c *cluster) {
				await(t, "three copies", c.fullyReplicated)
				m := c.machines[node]
				m.stop()
				before := m.copyDisk()
				m.start()
				await(t, "three copies after a restart", c.fullyReplicated)
				c.publish(3, "acme/a", "acme/b", "acme/c")
				m.stop()
				m.fs = before
				m.start()
				if err := <-m.running.ended; !errors.Is(err, meta.ErrCopy) {
					t.Errorf("the first start ended with: %v", err)
				}
				m.start()
				await(t, "three copies after the disk went back", c.fullyReplicated)
			})
		})
	}
}

// One node after another ends, or loses its power, and some find a disk that is older than what they acknowledged, again and again. The
// others are there, so nothing is lost, and all become whole copies again.
func TestDisksGoBackAtRandom(t *testing.T) {
	for seed := *first; seed < *first+uint64(*seeds); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withCluster(t, 3, config.Default().Seed, func(t *testing.T, c *cluster) { c.rollBackDisks(rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func (c *cluster) rollBackDisks(rng *rand.Rand) {
	c.t.Helper()
	repos := []string{"acme/a", "acme/b", "acme/c", "acme/d"}
	r := newHandlerLog(c.t)
	work := func(packets int) {
		w := c.startWorker(rng.IntN(3), "all", r.handler("w", time.Millisecond))
		await(c.t, "all packets are done", func() bool { return r.total() >= packets })
		w.end()
	}
	await(c.t, "three copies", c.fullyReplicated)
	c.publish(1, repos...)
	work(len(repos)) // from now on there is a group for which all packets are kept
	disks := map[*machine][]*vfs.MemFS{}
	const rounds = 12
	for range rounds {
		m := c.machines[rng.IntN(3)]
		if rng.IntN(2) == 0 {
			m.kill()
		} else {
			m.stop()
		}
		old := disks[m]
		disks[m] = append(old, m.copyDisk())
		if len(old) > 0 && rng.IntN(3) > 0 {
			m.fs = old[rng.IntN(len(old))]
			disks[m] = nil // the node writes to it from now on
		}
		m.startUntilAccepted()
		c.publish(1, repos...)
		await(c.t, "three copies", c.fullyReplicated)
	}
	work((rounds + 1) * len(repos))
	if n := r.total(); n != (rounds+1)*len(repos) {
		c.t.Errorf("%d packets were done, want %d: %v", n, (rounds+1)*len(repos), r.started)
	}
}

// startUntilAccepted starts the node again as long as it is refused for its old disk.
func (m *machine) startUntilAccepted() {
	m.t.Helper()
	for {
		m.start()
		select {
		case err := <-m.running.ended:
			if !errors.Is(err, meta.ErrCopy) {
				m.t.Fatalf("%s ended: %v", m.name, err)
			}
		case <-time.After(10 * time.Second):
			return
		}
	}
}

// stop ends the node as SIGTERM does.
func (m *machine) stop() {
	m.t.Helper()
	m.running.cancel()
	if err := <-m.running.ended; err != nil {
		m.t.Errorf("%s ended: %v", m.name, err)
	}
}

// copyDisk returns what is on the disk. No node may run on it.
func (m *machine) copyDisk() *vfs.MemFS {
	m.t.Helper()
	out := vfs.NewMem()
	err := out.MkdirAll(filepath.Dir(m.dir), 0o700)
	if err == nil {
		_, err = vfs.Clone(m.fs, out, m.dir, m.dir, vfs.CloneSync)
	}
	if err != nil {
		m.t.Fatal(err)
	}
	return out
}

// fullyReplicated says whether all nodes are up, and have copies of all partitions.
func (c *cluster) fullyReplicated() bool {
	cl := c.dial(c.net.card(clientHost), len(c.machines)-1)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	info, err := cl.Cluster(ctx)
	if err != nil {
		return false
	}
	return allUp(info, len(c.machines))
}

func allUp(info *client.ClusterInfo, nodes int) bool {
	up := 0
	for _, n := range info.Nodes {
		if n.State == "up" {
			up++
		}
	}
	for _, p := range info.Partitions {
		if p.Leader == "" || len(p.Voters) != nodes || int(p.DurableCopies) != nodes {
			return false
		}
	}
	return up == nodes
}
