package client

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/waystation/waystation/messages/codec"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Client is a connection to a relay. It is safe for use from several goroutines.
type Client struct {
	cfg         config
	connSets    []*connSet
	pool        *codec.Pool
	nextConnSet atomic.Uint32 // the next link for a call or a Work
	discovering atomic.Bool
	nodeLost    chan struct{} // a node is; for discover

	// ctx ends with Close; every goroutine and stream of the client hangs on it.
	ctx    context.Context
	cancel context.CancelCauseFunc

	producer    string
	epochs      epochSource
	repoNames   repoNameCache
	window      *publishWindow
	publishers  []*publisher
	leaderMapMu sync.Mutex // guards the change of atlas
	leaderMap   atomic.Pointer[leaderMap]

	mu         sync.Mutex // guards closed and the beginning of Work calls
	closed     bool
	workers    sync.WaitGroup
	packetPool sync.Pool // of *item
}

// Dial prepares a client for the relay whose nodes are at targets, given as
// "host:port,host:port": one will do, the others are asked for, but who names
// several need not hope that the first one is there. Connections are made when they are needed, so that
// Dial does not block and a relay that is away is no error of it; WaitReady
// says whether one can be reached. With WithProducer it asks the cluster for an
// epoch, and does block until it has it, ctx ends, or three tries at each target have failed. ctx has no part in what
// comes after Dial.
func Dial(ctx context.Context, targets string, opts ...Option) (*Client, error) {
	cfg := defaultConfig()
	for _, o := range opts {
		o(&cfg)
	}
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("dial %s: %w", targets, err)
	}
	cfg.warnOfUnits()
	pool := codec.NewPool()
	connSets, err := newConnSets(targets, &cfg, pool)
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", targets, err)
	}
	c := newClient(cfg, connSets, pool)
	if cfg.producer != "" {
		if err := c.openProducer(ctx); err != nil {
			_ = c.Close()
			return nil, fmt.Errorf("dial %s: open producer %s: %w", targets, cfg.producer, err)
		}
	}
	return c, nil
}

func newClient(cfg config, connSets []*connSet, pool *codec.Pool) *Client {
	c := &Client{cfg: cfg, connSets: connSets, pool: pool, producer: cfg.producer, window: newPublishWindow(cfg.windowPackets, cfg.windowBytes)}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	c.nodeLost = make(chan struct{}, 1)
	c.packetPool.New = func() any { return new(pendingPacket) }
	c.epochs.newest.Store(1)
	if c.producer == "" && cfg.usePositions {
		c.producer = randomName()
	}
	// A publisher has a connection to each node that it needs: about as many as
	// there are targets.
	wanted := (len(connSets) + len(connSets[0].seeds) - 1) / len(connSets[0].seeds)
	for i := range min(wanted, maxPublishers(runtime.GOMAXPROCS(0))) {
		c.publishers = append(c.publishers, newPublisher(c, connSets[i], i))
	}
	return c
}

// maxPublishers is how many connections may publish on so many cores. A second one on two
// cores has both ends woken more often, for fewer packets each time, and is no faster.
func maxPublishers(cores int) int { return max(1, cores/2) }

// randomName returns 128 random bits: nobody else has them, so that what is
// sent under them needs no epoch from the cluster.
func randomName() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// Close ends the client. It does not wait for receipts: call Flush first. What
// has no receipt yet ends with ErrClosed, and with the code UNKNOWN as well
// where it may have been accepted. Work calls end; Close waits for their
// handlers and for all callbacks, so it must be called from neither. A second
// call does nothing.
func (c *Client) Close() error {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return nil
	}
	c.closed = true
	c.mu.Unlock()
	c.cancel(ErrClosed)
	c.window.close()
	for _, p := range c.publishers {
		p.close()
	}
	c.epochs.stop()
	c.workers.Wait()
	for _, cs := range c.connSets {
		cs.close()
	}
	return nil
}

// WaitReady blocks until one of the targets is connected, or ctx ends.
func (c *Client) WaitReady(ctx context.Context) error {
	return c.connSets[0].waitReady(ctx, c.cfg.retry)
}

// invoke makes one unary invoke, trying other targets where nothing was done or
// doing it again does no harm, until ctx ends or three tries a target failed.
func (c *Client) invoke(ctx context.Context, do func(context.Context, waystationv1.WaystationClient) error) error {
	cs := c.connSets[int(c.nextConnSet.Add(1))%len(c.connSets)]
	var last error
	for try := 1; ; try++ {
		conn, target, err := cs.conn()
		if err != nil {
			return err
		}
		err = fromStatus(ctx, do(ctx, waystationv1.NewWaystationClient(conn)))
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return withLastFailure(err, last)
		}
		err = explainUnreachable(cs.address(target), err)
		last = err
		if c.ctx.Err() != nil {
			return ErrClosed
		}
		var e *Error
		if !asError(err, &e) || !e.Retriable() || try >= 3*len(cs.knownTargets()) {
			return err
		}
		c.failOver(cs, target, err)
		if err := sleep(ctx, c.cfg.retry.delay(try, e.RetryAfter)); err != nil {
			return withLastFailure(err, last)
		}
	}
}
