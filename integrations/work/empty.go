package work

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/command"
)

const (
	// emptyPollInterval is how often an idle worker asks the nodes for its group's remaining work.
	// leaderPollInterval is how often a busy worker checks that all partitions have leaders.
	emptyPollInterval  = EmptyExitDelay / 4
	leaderPollInterval = 5 * time.Second
	// maxMetricsFailures is how many consecutive reads of metrics may fail before the failing nodes
	// are ignored.
	maxMetricsFailures = 5
)

// EmptyWatcher decides when --exit-when-empty may exit. An idle worker is not enough: packets may
// be in a back-off or leased to other workers, and only the nodes know that.
type EmptyWatcher struct {
	Client       *client.Client
	Group        string
	NamespaceArg string // the --namespace flag to append to suggested commands, or ""
	Stderr       io.Writer
	// IsQuiet reports whether no packet is on its way into the group. It is asked before the packets are counted, and may be nil.
	IsQuiet func(context.Context) bool

	mu             sync.Mutex
	workerIdle     bool      // EmptySince was called since the last poll
	emptyAt        time.Time // start of the latest poll that found no runnable repository
	blockedPackets int       // packets that remained in that poll
	exitAllowed    bool      // the latest result of EmptySince

	// Used only by the polling goroutine.
	metricsFailures int  // consecutive failures
	outageReported  bool // the lack of a leader was printed
	delayReported   bool // the notice about delayed packets was printed
	pauseReported   bool // the current pause was printed
}

// EmptySince reports whether the nodes have no packet that the group could process. Only a check that began after the given time
// counts. The client calls EmptySince while the worker is idle.
func (w *EmptyWatcher) EmptySince(since time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.workerIdle = true
	w.exitAllowed = w.emptyAt.After(since)
	return w.exitAllowed
}

// Exited reports whether the watcher has let the worker exit.
func (w *EmptyWatcher) Exited() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.exitAllowed
}

// ExitError returns an error if the worker exited although blocked packets remain.
func (w *EmptyWatcher) ExitError() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.exitAllowed || w.blockedPackets == 0 {
		return nil
	}
	return fmt.Errorf("group %s has %d packets left that are blocking dead letters or wait behind them: see `dead list --group %s%s`, then redrive or discard them",
		command.Printable(w.Group), w.blockedPackets, command.ShellWord(w.Group), w.NamespaceArg)
}

// Watch polls until ctx ends.
func (w *EmptyWatcher) Watch(ctx context.Context) {
	for last := time.Now(); cadence.Sleep(ctx, emptyPollInterval); {
		w.mu.Lock()
		asked := w.workerIdle
		w.workerIdle = false
		w.mu.Unlock()
		if asked || time.Since(last) >= leaderPollInterval {
			w.poll(ctx, asked)
			last = time.Now()
		}
	}
}

// poll checks that all partitions have leaders. If asked is set, it also reads the group's
// remaining work.
func (w *EmptyWatcher) poll(ctx context.Context, asked bool) {
	limited, cancel := context.WithTimeout(ctx, command.ProbeTimeout)
	defer cancel()
	began := time.Now()
	info, err := w.Client.Cluster(limited)
	if ctx.Err() != nil {
		return
	}
	if missing := partitionsWithoutLeader(info); err != nil || missing > 0 {
		if !w.outageReported {
			w.outageReported = true
			if err == nil {
				err = fmt.Errorf("%d of %d partitions have no leader", missing, len(info.DistinctPartitions()))
			}
			fmt.Fprintf(w.Stderr, "waystation: the worker cannot get packets at the moment: %v; see `status`\n", err)
		}
		return
	}
	w.outageReported = false
	if !asked || w.IsQuiet != nil && !w.IsQuiet(ctx) {
		return
	}
	sum, known := w.remaining(ctx, info.Nodes)
	if !known || w.waitsForResume(ctx, &sum) {
		return
	}
	if sum.Runnable == 0 {
		w.mu.Lock()
		w.emptyAt, w.blockedPackets = began, sum.Packets
		w.mu.Unlock()
	} else if later := sum.DelayNotice(began); later != "" && !w.delayReported {
		w.delayReported = true
		fmt.Fprintf(w.Stderr, "waystation: --exit-when-empty: group %s: %s\n", command.Printable(w.Group), later)
	}
}

// remaining reads the group's remaining work. After maxMetricsFailures attempts, it leaves out the
// nodes that fail.
func (w *EmptyWatcher) remaining(ctx context.Context, nodes []client.NodeInfo) (sum Remaining, known bool) {
	sum, failedNode, err := remainingOnNodes(ctx, w.Client, nodes, w.Group)
	if err == nil {
		w.metricsFailures = 0
		return sum, true
	}
	if w.metricsFailures++; w.metricsFailures == maxMetricsFailures {
		fmt.Fprintf(w.Stderr, "waystation: --exit-when-empty cannot read the metrics of %s and does not wait for its delayed packets: %v\n", failedNode, err)
	}
	return sum, w.metricsFailures >= maxMetricsFailures
}

// waitsForResume reports whether the group is paused and has packets left, and says so once.
func (w *EmptyWatcher) waitsForResume(ctx context.Context, sum *Remaining) bool {
	waits := sum.Paused && sum.Packets > 0
	if waits && !w.pauseReported {
		fmt.Fprintf(w.Stderr, "waystation: --exit-when-empty: group %s is paused with %d packets left: waiting for `%s`\n",
			command.Printable(w.Group), sum.Packets, command.GroupCommandLine(ctx, "resume", w.Group, ""))
	}
	w.pauseReported = waits
	return waits
}

func partitionsWithoutLeader(info *client.ClusterInfo) (n int) {
	if info == nil {
		return 0
	}
	for _, p := range info.DistinctPartitions() {
		if p.Leader == "" {
			n++
		}
	}
	return n
}
