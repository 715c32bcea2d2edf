package whole

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
)

// faultLoop injects one fault at a time, and repairs it before the next.
func (u *randomUser) faultLoop(rng *rand.Rand) {
	for u.pause(rng, 90*time.Second) {
		m := pick(rng, u.cluster.machines...)
		fault := rng.IntN(8)
		select {
		case u.beforeFault <- struct{}{}:
			sleep(time.Duration(rng.Int64N(int64(splitTime))))
		default:
		}
		u.logger.Info("fault", "kind", fault, "machine", m.name)
		u.count("fault")
		end, endOutage := u.faults.begin(), func() {}
		if orderly := fault == 2 || fault == 5; !orderly {
			endOutage = u.outages.begin()
		}
		switch fault {
		case 0, 1:
			m.kill()
			sleep(time.Duration(rng.Int64N(int64(30 * time.Second))))
			m.start()
			m.awaitReady()
		case 2:
			m.restart()
		case 3:
			m.running.card.eachConn((*conn).reset)
		case 4:
			m.running.card.freeze(true)
			sleep(time.Duration(rng.Int64N(int64(15 * time.Second))))
			m.running.card.freeze(false)
		case 5:
			u.moveLeaders(rng, m)
		case 6, 7:
			u.isolate(rng)
		}
		end()
		endOutage()
	}
}

// isolate suspends all nodes except one leader, long enough for it to lose its leadership.
// Meanwhile it sends redrives and discards to that leader. When the leadership ends, one command of
// a partition is in flight and the others are queued behind it.
func (u *randomUser) isolate(rng *rand.Rand) {
	if len(u.cluster.machines) == 1 {
		return
	}
	m := u.leader()
	c, _, err := u.dialTo(m.addr(grpcPort), u.team)
	if err != nil {
		u.checkError("dial", err)
		return
	}
	defer c.Close()
	suspend := func(yes bool) {
		for _, other := range u.cluster.machines {
			if other != m {
				other.running.card.freeze(yes)
			}
		}
	}
	suspend(true)
	var calls sync.WaitGroup
	for i := range 8 {
		g, own := pick(rng, u.groups...), rand.New(rand.NewPCG(rng.Uint64(), 0))
		q := u.randomQuery(own, g)
		calls.Go(func() {
			if i == 0 {
				u.discard(c, q, g)
			} else {
				u.redrive(own, c, q, g)
			}
		})
	}
	sleep(5*time.Second + time.Duration(rng.Int64N(int64(10*time.Second))))
	suspend(false)
	calls.Wait()
}

// leader returns the machine that leads the first partition, or the first machine if that is
// unknown.
func (u *randomUser) leader() *machine {
	var info *client.ClusterInfo
	c, _, err := u.dial()
	if err == nil {
		defer c.Close()
		err = u.withTimeout("describe the cluster", func(ctx context.Context) (err error) {
			info, err = c.Cluster(ctx)
			return err
		})
	}
	if err != nil {
		u.checkError("describe the cluster", err)
		return u.cluster.machines[0]
	}
	for _, node := range info.Nodes {
		for _, m := range u.cluster.machines {
			if m.name == node.Name && node.ID == info.Partitions[0].Leader {
				return m
			}
		}
	}
	return u.cluster.machines[0]
}
