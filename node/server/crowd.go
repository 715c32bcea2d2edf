package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/node/api"
)

// crowd is a port that has so many connections at most. One more is ended at once:
// who is refused goes on at another node, or comes back; who is left to wait, as
// netutil.LimitListener does, believes that it is connected.
//
// Some more may be let in for a moment, for those who only ask how the node is: who
// restarts a node that does not answer them would do so because of its clients.
type crowd struct {
	net.Listener
	most    int64
	more    int64
	open    atomic.Int64
	refused atomic.Int64
	arrives *arrivals // nil: nobody counts
}

// How many are let in for a moment, and how long that is.
const (
	momentary = 16
	moment    = 5 * time.Second
)

func newCrowd(l net.Listener, most, more int) *crowd {
	return &crowd{Listener: l, most: int64(most), more: int64(more)}
}

// Accept implements net.Listener.
func (c *crowd) Accept() (net.Conn, error) {
	for {
		conn, err := c.Listener.Accept()
		if err != nil {
			return nil, err
		}
		tcp, ok := conn.(*net.TCPConn)
		if !ok {
			return nil, errors.Join(errors.New("accept: not a TCP connection"), conn.Close())
		}
		number := c.open.Add(1)
		if number > c.most {
			c.refused.Add(1)
		}
		if number <= c.most+c.more {
			// An error here would end the server.
			if g, err := newGuest(tcp, c); err == nil {
				g.all = c.arrives
				if number > c.most {
					err = g.hurry()
				}
				if err == nil {
					return g, nil
				}
			}
		}
		c.open.Add(-1)
		_ = tcp.SetLinger(0) // nothing was said that could be lost, and nothing of it stays
		_ = tcp.Close()
	}
}

// guest is a connection that counts. It is a *net.TCPConn to whoever asks for more
// than a net.Conn.
type guest struct {
	*net.TCPConn
	ready // see crowd_linux.go
	arrival
	of    *crowd
	gone  sync.Once
	until time.Time // it may stay; zero: for as long as it likes
}

// hurry has the connection end after a moment, whatever deadlines are set.
func (g *guest) hurry() error {
	g.until = time.Now().Add(moment)
	return g.SetDeadline(g.until)
}

func (g *guest) soonest(t time.Time) time.Time {
	if !g.until.IsZero() && (t.IsZero() || t.After(g.until)) {
		return g.until
	}
	return t
}

// SetDeadline implements net.Conn.
func (g *guest) SetDeadline(t time.Time) error { return g.TCPConn.SetDeadline(g.soonest(t)) }

// SetReadDeadline implements net.Conn.
func (g *guest) SetReadDeadline(t time.Time) error { return g.TCPConn.SetReadDeadline(g.soonest(t)) }

// SetWriteDeadline implements net.Conn.
func (g *guest) SetWriteDeadline(t time.Time) error { return g.TCPConn.SetWriteDeadline(g.soonest(t)) }

// connected tells HTTP's handlers who is here for a moment only.
func connected(ctx context.Context, conn net.Conn) context.Context {
	if g, ok := conn.(*guest); ok && !g.until.IsZero() {
		return api.WithCrowd(ctx)
	}
	return ctx
}

// await returns when the connection may be read from.
func (g *guest) await() {
	if g.crowded() {
		g.readable() // else it would keep others waiting, and bring nothing
		g.queue()
	}
}

// Read implements net.Conn.
func (g *guest) Read(b []byte) (int, error) {
	g.await()
	n, err := g.TCPConn.Read(b)
	if !g.came(n) {
		err = errCrammed
	}
	return n, err
}

// RemoteAddr implements net.Conn.
func (g *guest) RemoteAddr() net.Addr {
	if g.all == nil {
		return g.TCPConn.RemoteAddr()
	}
	return arrivalAddr{g.TCPConn.RemoteAddr(), &g.arrival}
}

// Close implements net.Conn.
func (g *guest) Close() error {
	g.gone.Do(func() {
		g.of.open.Add(-1)
		g.over(true)
	})
	return g.TCPConn.Close()
}

// count has the connections of clients over gRPC counted in what arrives. It is to be called before they are served.
func (p *ports) count(a *arrivals) {
	if c, ok := p.grpc.(*crowd); ok {
		c.arrives = a
	}
}

// measure registers how many connections each port has, and how many were refused.
func (p *ports) measure(reg prometheus.Registerer) error {
	var errs []error
	for name, l := range map[string]net.Listener{"grpc": p.grpc, "http": p.http, "peer": p.peer} {
		c, ok := l.(*crowd)
		if !ok {
			continue
		}
		of := prometheus.Labels{"port": name}
		errs = append(errs, reg.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "waystation_server_connections", Help: "Open connections, by port.", ConstLabels: of,
		}, func() float64 { return float64(c.open.Load()) })), reg.Register(prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "waystation_server_refused_connections_total", ConstLabels: of,
			Help: "Connections that were ended at once, or told no more than how the node is, as the port had as many as it may, by port.",
		}, func() float64 { return float64(c.refused.Load()) })))
	}
	return errors.Join(errs...)
}

// overloads lists the ports that have refused connections.
func (p *ports) overloads() (list []actors.Overload) {
	for name, l := range map[string]net.Listener{"grpc": p.grpc, "http": p.http, "peer": p.peer} {
		if c, ok := l.(*crowd); ok && c.refused.Load() > 0 {
			list = append(list, actors.Overload{
				Reason: name + "_connections", Total: uint64(c.refused.Load()),
				Message: fmt.Sprintf("the port is at its limit of %d connections; close some, or raise --memory-limit and `ulimit -n`", c.most),
			})
		}
	}
	return list
}
