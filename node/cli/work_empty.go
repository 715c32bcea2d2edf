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
func (w *emptyWatcher) emptySince(since time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.workerIdle = true
	w.exitAllowed = w.emptyAt.After(since)
	return w.exitAllowed
}

// exitError is no where packets are left that no waiting brings.
func (w *emptyWatcher) exitError() error {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.exitAllowed || w.blockedPackets == 0 {
		return nil
	}
	return fmt.Errorf("group %s has %d packets left that are blocking dead letters or wait behind them: see `dead list --group %s`, then redrive or discard them",
		printable(w.group), w.blockedPackets, printable(w.group))
}

// start looks until stop is called.
func (w *emptyWatcher) start(ctx context.Context) (stop func()) {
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
			w.mu.Lock()
			asked := w.workerIdle
			w.workerIdle = false
			w.mu.Unlock()
			if asked || time.Since(last) >= leaderPollInterval {
				w.poll(ctx, asked)
				last = time.Now()
			}
		}
	}()
	return func() { cancel(); <-done }
}

// poll asks the cluster whether it can say what is left and, if the worker wants to
// know, what that is.
func (w *emptyWatcher) poll(ctx context.Context, asked bool) {
	limited, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	began := time.Now()
	info, err := w.client.Cluster(limited)
	if ctx.Err() != nil {
		return
	}
	if missing := partitionsWithoutLeader(info); err != nil || missing > 0 {
		if !w.outageReported {
			w.outageReported = true
			if err == nil {
				err = fmt.Errorf("%d of %d partitions have no leader", missing, len(info.Partitions))
			}
			fmt.Fprintf(w.stderr, "waystation: nothing can be worked on for now: %v; see `status`\n", err)
		}
		return
	}
	w.outageReported = false
	if !asked {
		return
	}
	var sum remainingWork
	seen := true
	for _, n := range info.Nodes {
		if n.State == "down" {
			continue
		}
		onNode, err := remainingOnNode(limited, n.HTTP, w.group)
		if err != nil {
			seen = false
			if w.metricsFailures++; w.metricsFailures < maxMetricsFailures {
				return
			}
			if w.metricsFailures == maxMetricsFailures {
				fmt.Fprintf(w.stderr, "waystation: --exit-when-empty cannot read the metrics of %s and does not wait for its delayed packets: %v\n", n.Name, err)
			}
		}
		sum.add(onNode)
	}
	if seen {
		w.metricsFailures = 0
	}
	if sum.runnable == 0 {
		w.mu.Lock()
		w.emptyAt, w.blockedPackets = began, sum.packets
		w.mu.Unlock()
	} else if later := sum.delayNotice(began); later != "" && !w.delayReported {
		w.delayReported = true
		fmt.Fprintf(w.stderr, "waystation: --exit-when-empty: group %s: %s\n", printable(w.group), later)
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
