package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/loadtest/report"
)

// startTimeout limits a node's start, recovery included. stopTimeout limits its exit after it was
// asked to drain.
const (
	startTimeout = 5 * time.Minute
	stopTimeout  = 30 * time.Second
)

// Node is one node of the fleet, across all its restarts. It is safe for concurrent use; faults on
// one node run one after the other.
type Node struct {
	spec Spec
	log  *os.File

	mu      sync.Mutex // held for the whole duration of a fault
	process *process   // nil between a kill and the restart, and after Stop
	died    chan error // receives the reason for an unexpected exit, unless the channel is full

	usageMu    sync.Mutex   // guards the fields below; separate from mu, so that Usage works during a fault
	usage      report.Usage // the total resource use of this node's earlier processes, which have exited
	runningPID int          // the process not yet included in usage, or 0
}

// startNode starts a node in its own folder under dir and waits until it serves. It fills in the
// spec's data folder.
func startNode(ctx context.Context, dir string, spec Spec, died chan error) (*Node, error) {
	log, err := os.Create(filepath.Join(dir, spec.Name+".log"))
	if err != nil {
		return nil, fmt.Errorf("start node: %w", err)
	}
	spec.DataDir = filepath.Join(dir, spec.Name)
	n := &Node{spec: spec, log: log, died: died}
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.start(ctx); err != nil {
		_ = n.log.Close()
		return nil, err
	}
	return n, nil
}

// Name returns the node's name.
func (n *Node) Name() string { return n.spec.Name }

// Address returns the node's gRPC address, which stays the same across restarts.
func (n *Node) Address() string { return n.spec.Addresses.GRPC }

// start starts the process and waits until it is ready. The caller holds mu.
func (n *Node) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, startTimeout, fmt.Errorf("not ready after %v", startTimeout))
	defer cancel()
	// An outgoing connection may briefly occupy a port that was free a moment ago, so retry.
	const tries = 3
	for try := 1; ; try++ {
		err := n.tryStart(ctx)
		if err == nil {
			return nil
		}
		if try == tries || !errors.Is(err, errExitedEarly) {
			return fmt.Errorf("start node %s: %w\n%s", n.spec.Name, err, n.LogTail())
		}
	}
}

func (n *Node) tryStart(ctx context.Context) error {
	p, err := spawn(n.spec, n.log)
	if err != nil {
		return err
	}
	addresses, err := p.waitReady(ctx, n.spec.DataDir)
	if err != nil {
		p.kill()
		return err
	}
	// After a restart the node must use the same addresses.
	n.spec.Addresses.update(addresses)
	n.process = p
	n.usageMu.Lock()
	n.runningPID = p.pid()
	n.usageMu.Unlock()
	go n.watchExit(p)
	return nil
}

// watchExit reports an unexpected exit of p.
func (n *Node) watchExit(p *process) {
	<-p.done
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.process != p {
		return
	}
	select {
	case n.died <- fmt.Errorf("node %s ended by itself (%w):\n%s", n.spec.Name, cmp.Or(p.err, errors.New("exit status 0")), n.LogTail()):
	default:
	}
}

// isDown reports whether the node has no running process. The caller holds mu.
func (n *Node) isDown() bool { return n.process == nil || n.process.exited() }

// ifUp runs a function with mu held, unless the node is down.
func (n *Node) ifUp(do func() error) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.isDown() {
		return nil
	}
	return do()
}

// kill kills the process and waits for its exit. The caller holds mu.
func (n *Node) kill() {
	n.recordUsage()
	n.process.kill()
	n.process = nil
}

// KillAndRestart kills the node, waits for the given time, and restarts it with the same data and addresses. It
// returns when the node serves again.
func (n *Node) KillAndRestart(ctx context.Context, away time.Duration) error {
	return n.ifUp(func() error {
		n.kill()
		cadence.Sleep(ctx, away)
		return n.start(ctx)
	})
}

// WhileStopped shuts the node down cleanly, passes its data folder to the optional callback, and restarts the
// node with the same data and addresses. It returns the time from the restart until the node served again.
func (n *Node) WhileStopped(ctx context.Context, while func(dataDir string) error) (time.Duration, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.isDown() {
		return 0, nil
	}
	err := n.drain()
	if err == nil && while != nil {
		err = while(n.spec.DataDir)
	}
	if err != nil {
		return 0, err
	}
	begin := time.Now()
	err = n.start(ctx)
	return time.Since(begin), err
}

// drain asks the process to exit, and kills it after stopTimeout. The caller holds mu.
func (n *Node) drain() error {
	n.recordUsage()
	p := n.process
	n.process = nil
	defer func() { _ = p.stdin.Close() }()
	if err := terminate(p); err != nil && !p.exited() && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("drain node %s: %w", n.spec.Name, err)
	}
	select {
	case <-p.done:
	case <-time.After(stopTimeout):
		p.kill()
		return fmt.Errorf("drain node %s: it did not end within %v\n%s", n.spec.Name, stopTimeout, n.LogTail())
	}
	if p.err != nil {
		return fmt.Errorf("drain node %s: %w\n%s", n.spec.Name, p.err, n.LogTail())
	}
	return nil
}

// Pause suspends the node's process, and resumes it after d or when ctx ends.
func (n *Node) Pause(ctx context.Context, d time.Duration) error {
	return n.ifUp(func() error {
		if err := suspend(n.process.cmd.Process); err != nil {
			return fmt.Errorf("pause node %s: %w", n.spec.Name, err)
		}
		cadence.Sleep(ctx, d)
		if err := resume(n.process.cmd.Process); err != nil {
			return fmt.Errorf("resume node %s: %w", n.spec.Name, err)
		}
		return nil
	})
}

// Stop kills the node and waits for its exit. A second call does nothing. It does not drain the
// node, because the test no longer needs its data.
func (n *Node) Stop() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.process != nil {
		n.kill()
	}
	_ = n.log.Close()
}

// LogTail returns the last lines that the node has written.
func (n *Node) LogTail() string {
	const most = 4096
	info, err := n.log.Stat()
	if err != nil {
		return ""
	}
	from := max(0, info.Size()-most)
	b := make([]byte, info.Size()-from)
	read, _ := n.log.ReadAt(b, from)
	return string(b[:read])
}
