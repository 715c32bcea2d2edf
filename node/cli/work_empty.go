package cli

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
)

const (
	// emptyPollInterval is how often the nodes are asked for what a group has left, once its
	// worker has nothing to do; leadersEvery how often whether they can say it.
	emptyPollInterval  = emptyExitDelay / 4
	leaderPollInterval = 5 * time.Second
	// maxMetricsFailures is how often in a row a node may not say it before it is left out.
	maxMetricsFailures = 5
)

// emptyWatcher is what a group has left while its worker has nothing to do: packets that wait
// for the end of a back-off, or are with other workers. Only the nodes know.
type emptyWatcher struct {
	client *client.Client
	group  string
	stderr io.Writer

	mu             sync.Mutex
	workerIdle     bool      // the worker has nothing to do
	emptyAt        time.Time // when a look began that found nothing to come
	blockedPackets int       // packets that it found and that nothing brings
	exitAllowed    bool      // the worker was told so

	// Of the goroutine that looks.
	metricsFailures int  // nodes in a row that did not say what they have
	outageReported  bool // that nothing can be worked on
	delayReported   bool // said that packets wait for a time
}

// emptySince says whether nothing has been left at some time after since.
func (r *emptyWatcher) emptySince(since time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.workerIdle = true
	r.exitAllowed = r.emptyAt.After(since)
	return r.exitAllowed
}

// exitError is no where packets are left that no waiting brings.
func (r *emptyWatcher) exitError() error {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.exitAllowed || r.blockedPackets == 0 {
		return nil
	}
	return fmt.Errorf("group %s has %d packets left that are blocking dead letters or wait behind them: see `dead list --group %s`, then redrive or discard them",
		printable(r.group), r.blockedPackets, printable(r.group))
}

// start looks until stop is called.
func (r *emptyWatcher) start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(emptyPollInterval)
		defer tick.Stop()
		last := time.Now()
		for {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
			r.mu.Lock()
			asked := r.workerIdle
			r.workerIdle = false
			r.mu.Unlock()
			if asked || time.Since(last) >= leaderPollInterval {
				r.poll(ctx, asked)
				last = time.Now()
			}
		}
	}()
	return func() { cancel(); <-done }
}

// poll asks the cluster whether it can say what is left and, if the worker wants to
// know, what that is.
func (r *emptyWatcher) poll(ctx context.Context, asked bool) {
	limited, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	began := time.Now()
	info, err := r.client.Cluster(limited)
	if ctx.Err() != nil {
		return
	}
	if missing := partitionsWithoutLeader(info); err != nil || missing > 0 {
		if !r.outageReported {
			r.outageReported = true
			if err == nil {
				err = fmt.Errorf("%d of %d partitions have no leader", missing, len(info.Partitions))
			}
			fmt.Fprintf(r.stderr, "waystation: nothing can be worked on for now: %v; see `status`\n", err)
		}
		return
	}
	r.outageReported = false
	if !asked {
		return
	}
	var sum remainingWork
	seen := true
	for _, n := range info.Nodes {
		if n.State == "down" {
			continue
		}
		here, err := remainingOnNode(limited, n.HTTP, r.group)
		if err != nil {
			seen = false
			if r.metricsFailures++; r.metricsFailures < maxMetricsFailures {
				return
			}
			if r.metricsFailures == maxMetricsFailures {
				fmt.Fprintf(r.stderr, "waystation: --exit-when-empty cannot read the metrics of %s and does not wait for its delayed packets: %v\n", n.Name, err)
			}
		}
		sum.add(here)
	}
	if seen {
		r.metricsFailures = 0
	}
	if sum.runnable == 0 {
		r.mu.Lock()
		r.emptyAt, r.blockedPackets = began, sum.packets
		r.mu.Unlock()
	} else if later := sum.delayNotice(began); later != "" && !r.delayReported {
		r.delayReported = true
		fmt.Fprintf(r.stderr, "waystation: --exit-when-empty: group %s: %s\n", printable(r.group), later)
	}
}

// partitionsWithoutLeader counts the partitions that have no leader.
func partitionsWithoutLeader(info *client.ClusterInfo) (n int) {
	if info == nil {
		return 0
	}
	for _, p := range info.Partitions {
		if p.Leader == "" {
			n++
		}
	}
	return n
}
