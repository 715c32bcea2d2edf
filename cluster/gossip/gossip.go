package gossip

import (
	"context"
	"crypto/fips140"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/waystation/waystation/internal/cadence"
)

// Gossip runs the gossip protocol on this node. It is safe for concurrent use.
type Gossip struct {
	config     Config
	log        *slog.Logger
	metrics    *metrics
	instance   [8]byte
	logAdapter *logAdapter
	transport  *transport
	list       *memberlist.Memberlist
	delegate   *delegate
	members    *memberTable
	failed     *failedMembers

	keyring   *memberlist.Keyring // nil without a key file
	keyringMu sync.Mutex          // serialises key reloads

	ctx    context.Context // cancelled by Stop
	cancel context.CancelFunc
	tasks  sync.WaitGroup

	seeds           atomic.Pointer[func(context.Context) []string]
	reannouncesLeft atomic.Int32  // remaining announcements; see startReannouncing
	joinNow         chan struct{} // wakes joinLoop: the seeds or reannouncesLeft changed
	metaChanged     chan struct{} // wakes metaUpdateLoop
	updateSem       chan struct{} // a semaphore that serialises broadcastMeta

	lifecycleMu sync.Mutex // guards left and stopped; never held while blocking
	left        bool
	stopped     bool
	leaving     sync.WaitGroup
	stopDone    chan struct{} // closed when Stop has finished
	stopErr     error         // valid once stopDone is closed
}

// noWait is the timeout for memberlist calls that should not wait. Zero would mean forever.
const noWait = time.Nanosecond

// Start opens the gossip port. This node is the only member until it joins another node, or another
// node joins it.
func Start(c Config) (*Gossip, error) {
	if err := c.Validate(); err != nil {
		return nil, fmt.Errorf("start gossip: %w", err)
	}
	g := &Gossip{
		config: c, log: c.Logger, failed: &failedMembers{},
		joinNow: make(chan struct{}, 1), metaChanged: make(chan struct{}, 1), updateSem: make(chan struct{}, 1),
		stopDone: make(chan struct{}),
	}
	_, _ = rand.Read(g.instance[:]) // never fails
	if c.KeyFile != "" {
		if fips140.Enforced() { // memberlist would drop every message
			return nil, errors.New("start gossip: GODEBUG=fips140=only forbids the way in which gossip is encrypted: use fips140=on, and see docs/operate/security.md")
		}
		keys, err := LoadKeys(c.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("start gossip: %w", err)
		}
		if g.keyring, err = memberlist.NewKeyring(keys, keys[0]); err != nil {
			return nil, fmt.Errorf("start gossip: %w", err)
		}
	}
	var err error
	if g.metrics, err = newMetrics(c.Registerer); err != nil {
		return nil, fmt.Errorf("start gossip: %w", err)
	}
	if err := g.startMemberlist(); err != nil {
		g.metrics.Unregister()
		return nil, fmt.Errorf("start gossip: %w", err)
	}
	g.tasks.Go(g.metaUpdateLoop)
	g.tasks.Go(g.conflictLoop)
	g.tasks.Go(g.joinLoop)
	if g.keyring != nil {
		g.tasks.Go(g.keyReloadLoop)
	}
	return g, nil
}

// startMemberlist creates the transport and starts memberlist on it.
func (g *Gossip) startMemberlist() error {
	g.logAdapter = newLogAdapter(g.log, g.metrics.countRefusal)
	logger := g.logAdapter.logger()
	g.members = newMemberTable(g.config.Meta.Node, g.metrics)
	g.logAdapter.members = g.knownMembers
	g.delegate = &delegate{members: g.members, metrics: g.metrics, failed: g.failed, conflicts: make(chan addressConflict, conflictQueueSize)}
	record, err := g.config.Meta.Encode()
	if err != nil {
		return err
	}
	g.delegate.record.Store(&record)
	if g.transport, err = newTransport(g.config, logger, g.metrics.countRefusal); err != nil {
		return err
	}
	config := g.config.memberlistConfig(g.transport, g.delegate, g.keyring)
	config.Logger = logger
	g.transport.start(g.answerHello)
	if g.list, err = memberlist.Create(config); err != nil {
		return errors.Join(err, g.transport.Shutdown())
	}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	return nil
}

// Address returns the advertised gossip address, with the actual port.
func (g *Gossip) Address() netip.AddrPort { return g.transport.advertise }

// Port returns the listening port.
func (g *Gossip) Port() int { return g.transport.port }

// Members returns the live members, including this node, sorted by node id. The slice is shared and
// immutable.
func (g *Gossip) Members() []Member { return g.members.list() }

// Subscribe returns a subscription to member changes. A slow subscriber never blocks gossip.
func (g *Gossip) Subscribe() *Subscription { return g.members.subscribe() }

// UpdateMeta replaces this node's record and broadcasts it in the background. It returns ErrMeta if
// the node id differs or the record is too large.
func (g *Gossip) UpdateMeta(m Meta) error {
	if m.Node != g.config.Meta.Node {
		return fmt.Errorf("update member record: %w: the node id cannot change", ErrMeta)
	}
	record, err := m.Encode()
	if err != nil {
		return fmt.Errorf("update member record: %w", err)
	}
	g.delegate.record.Store(&record)
	cadence.Wake(g.metaChanged)
	return nil
}

// metaUpdateLoop passes new records to memberlist, so that UpdateMeta does not wait for
// memberlist's locks.
func (g *Gossip) metaUpdateLoop() {
	for {
		select {
		case <-g.metaChanged:
			_ = g.broadcastMeta(noWait) // the only possible error is the timeout
		case <-g.ctx.Done():
			return
		}
	}
}

// broadcastMeta broadcasts this node's record, and waits until it is sent or until timeout. Calls
// are serialised because memberlist's UpdateNode reads the local node's state without a lock, while
// a concurrent update writes it.
func (g *Gossip) broadcastMeta(timeout time.Duration) error {
	g.updateSem <- struct{}{} // not a mutex: the holder waits for the network
	defer func() { <-g.updateSem }()
	return g.list.UpdateNode(timeout)
}

// Leave announces that this node is leaving, so that other nodes do not treat it as failed. It
// blocks until the announcement is sent, until timeout, or until ctx ends. The port stays open
// until Stop. A second call does nothing.
func (g *Gossip) Leave(ctx context.Context, timeout time.Duration) error {
	done := make(chan error, 1)
	g.lifecycleMu.Lock()
	if g.stopped || g.left {
		g.lifecycleMu.Unlock()
		return nil
	}
	g.left = true
	g.leaving.Go(func() { done <- g.leave(timeout) })
	g.lifecycleMu.Unlock()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("leave gossip: %w", ctx.Err())
	}
}

func (g *Gossip) leave(timeout time.Duration) error {
	m, err := DecodeMeta(*g.delegate.record.Load())
	if err != nil {
		return fmt.Errorf("leave gossip: %w", err)
	}
	m.State = Leaving
	if record, err := m.Encode(); err == nil {
		g.delegate.record.Store(&record)
	}
	begun := time.Now()
	// Other nodes distinguish a leave from a failure by the state in the record. Send the record
	// first, because memberlist's leave message removes it from the broadcast queue.
	if err := g.broadcastMeta(max(timeout/2, time.Millisecond)); err != nil {
		g.log.Debug("other nodes may treat this node's leave as a failure", "error", err)
	}
	if err := g.list.Leave(max(timeout-time.Since(begun), time.Millisecond)); err != nil {
		return fmt.Errorf("leave gossip: %w", err)
	}
	return nil
}

// Stop ends gossip without notifying other nodes; call Leave first to notify them. It waits for
// this package's goroutines. memberlist's own timers end within one probe interval. A second call
// waits for the first.
func (g *Gossip) Stop() error {
	g.lifecycleMu.Lock()
	again := g.stopped
	g.stopped = true
	g.lifecycleMu.Unlock()
	if again {
		<-g.stopDone
		return g.stopErr
	}
	g.cancel()
	g.leaving.Wait() // memberlist panics if Leave runs after Shutdown
	if err := g.list.Shutdown(); err != nil {
		g.stopErr = fmt.Errorf("stop gossip: %w", err)
	}
	g.logAdapter.close()
	g.tasks.Wait()
	g.metrics.Unregister()
	close(g.stopDone)
	return g.stopErr
}
