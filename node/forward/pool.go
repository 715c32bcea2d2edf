package forward

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"
)

// idleConnTimeout is how long a connection beyond PoolConfig.KeepMin is kept unused.
const idleConnTimeout = 90 * time.Second

// connPool is the connections to one service. net/http bounds those that are kept
// and those that there are, but has no least number that is kept: so there are three
// sets with a bound each, and a request takes the first one with room.
type connPool struct {
	cfg   PoolConfig
	inUse chan struct{} // one a connection

	mu    sync.Mutex
	tiers [3]connTier
}

type connTier struct {
	used, limit int
	client      *http.Client
	transport   *http.Transport
}

func newConnPool(cfg PoolConfig) *connPool {
	p := &connPool{cfg: cfg, inUse: make(chan struct{}, cfg.KeepMax+cfg.Burst)}
	for i, limit := range []int{cfg.KeepMin, cfg.KeepMax - cfg.KeepMin, cfg.Burst} {
		t := http.DefaultTransport.(*http.Transport).Clone()
		t.Protocols = new(http.Protocols)
		t.Protocols.SetHTTP1(true) // a connection is one request: what the bounds mean
		t.MaxIdleConns, t.MaxIdleConnsPerHost, t.MaxConnsPerHost = limit, limit, limit
		t.IdleConnTimeout = []time.Duration{0, idleConnTimeout, 0}[i]
		t.DisableKeepAlives = i == 2
		t.DisableCompression = true // the body is passed on as it came
		p.tiers[i] = connTier{limit: limit, transport: t, client: &http.Client{
			Transport:     t,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}}
	}
	return p
}

// acquire waits for a connection, PoolConfig.Wait at most. give gives it back.
func (p *connPool) acquire(ctx context.Context) (c *http.Client, release func(), err error) {
	select {
	case p.inUse <- struct{}{}:
	default:
		timer := time.NewTimer(p.cfg.Wait)
		defer timer.Stop()
		select {
		case p.inUse <- struct{}{}:
		case <-timer.C:
			return nil, nil, fmt.Errorf("no connection within %v: all %d are busy", p.cfg.Wait, cap(p.inUse))
		case <-ctx.Done():
			return nil, nil, context.Cause(ctx)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range p.tiers {
		if s := &p.tiers[i]; s.used < s.limit {
			s.used++
			return s.client, func() { p.release(s) }, nil
		}
	}
	panic("a ticket without a connection")
}

func (p *connPool) release(s *connTier) {
	p.mu.Lock()
	s.used--
	p.mu.Unlock()
	<-p.inUse
}

func (p *connPool) close() {
	for i := range p.tiers {
		p.tiers[i].transport.CloseIdleConnections()
	}
}
