package load

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/waystation/waystation/internal/alarm"
	"github.com/waystation/waystation/loadtest/workload"
)

// dealer distributes the packets of a workload to the connections. If each connection read the workload at its
// own pace, connections with small files would run ahead, and the measured mix would have too many small files.
type dealer struct {
	run *testRun
	// connOf maps each repository to its connection. queues holds the packets that wait for each connection.
	connOf []int
	queues []chan dealt
}

// dealt is a packet that was assigned to a connection. Its due time is 0 if the load has no fixed rate.
type dealt struct {
	workload.Packet
	due time.Duration
}

// sampledPackets is how many packets are sampled to estimate each repository's share of a workload.
const sampledPackets = 16384

// newDealer assigns the repositories to the connections. Each connection gets an equal share of the packets, because
// each has an equal share of the publish window.
func (r *testRun) newDealer() (*dealer, error) {
	shares, busiestFirst := make([]int, r.Repos), make([]int, r.Repos)
	for range sampledPackets {
		p, err := r.Packets.Next(nil)
		if err != nil {
			return nil, err
		}
		shares[p.Repo]++
	}
	for repo := range busiestFirst {
		busiestFirst[repo] = repo
	}
	slices.SortFunc(busiestFirst, func(a, b int) int { return cmp.Compare(shares[b], shares[a]) })
	d := &dealer{run: r, connOf: make([]int, r.Repos)}
	loads := make([]int, r.Connections)
	for _, repo := range busiestFirst {
		d.connOf[repo] = slices.Index(loads, slices.Min(loads))
		loads[d.connOf[repo]] += shares[repo]
	}
	for range r.Connections {
		d.queues = append(d.queues, make(chan dealt, r.Window/r.Connections))
	}
	return d, nil
}

// deal fills the queues until ctx ends, and then closes them.
func (d *dealer) deal(ctx context.Context) error {
	defer func() {
		for _, queue := range d.queues {
			close(queue)
		}
	}()
	timer, err := alarm.New()
	if err != nil {
		return err
	}
	defer timer.Close()
	for n := 0; ctx.Err() == nil; n++ {
		var next dealt
		if next.Packet, err = d.run.Packets.Next(nil); err != nil {
			return err
		}
		if d.run.Rate > 0 {
			next.due = (time.Duration(n) * time.Second / time.Duration(d.run.Rate)).Truncate(workload.SendInterval)
			if wait := next.due - d.run.clock.now(); wait > 0 && timer.Set(wait) == nil {
				_ = timer.Wait() // fails only when the alarm is closed
			}
		}
		select {
		case d.queues[d.connOf[next.Repo]] <- next:
		case <-ctx.Done():
		}
	}
	return nil
}
