package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/metric"
	"github.com/waystation/waystation/node/config"
)

// ports are the node's TCP ports. Gossip opens its own.
type ports struct {
	grpc, http, peer net.Listener
}

// close closes the ports. Their servers may have closed them already.
func (p *ports) close() {
	for _, l := range []net.Listener{p.grpc, p.http, p.peer} {
		if l != nil {
			_ = l.Close() // the port is unused or already closed
		}
	}
}

// openPorts opens the node's ports. If a port is in use, the error names the node that has it,
// where known. A second node on this machine picks free ports unless its flags name some.
func openPorts(ctx context.Context, cfg *config.Config, s resourcePlan, f *bootstrapper, n *Network) (p *ports, err error) {
	p = &ports{}
	defer func() {
		if err != nil {
			p.close()
		}
	}()
	last := local.LastAddresses(cfg.DataDir)
	for _, x := range []struct {
		flag, addr, last string
		limit, more      int // connections
		to               *net.Listener
	}{
		{"listen", cfg.Listen, last.GRPC, s.grpcConnections(), 0, &p.grpc},
		{"http", cfg.HTTP, last.HTTP, s.httpConnections(), probeConnections, &p.http},
		{"peer", cfg.Peer, last.Peer, s.peerConnections(), 0, &p.peer},
	} {
		var l net.Listener
		if l, err = f.listen(ctx, x.addr, x.last, cfg.Given(x.flag), n.listenFor(x.limit, x.more)); err != nil {
			return p, portError(cfg, x.flag, x.addr, err)
		}
		*x.to = l
	}
	if n != nil && n.ListenGossip != nil {
		return p, nil
	}
	if err = pickGossipPort(ctx, cfg, last.Gossip, f); err != nil {
		return p, err
	}
	return p, f.claimPorts(p.grpc.Addr(), p.http.Addr(), p.peer.Addr())
}

// pickGossipPort chooses the port that gossip will open later. If another node on this machine has
// the configured port, it takes the port of the last start or a free one.
func pickGossipPort(ctx context.Context, cfg *config.Config, last string, f *bootstrapper) error {
	l, err := f.listen(ctx, cfg.Gossip, last, cfg.Given("gossip"), listenGossip)
	if err != nil {
		return portError(cfg, "gossip", cfg.Gossip, err)
	}
	host, port, err := net.SplitHostPort(cfg.Gossip)
	f.gossipPortFlexible = port == "0" || f.home != nil && !cfg.Given("gossip")
	if _, taken, _ := net.SplitHostPort(l.Addr().String()); err == nil && taken != port {
		cfg.Gossip = net.JoinHostPort(host, taken)
	}
	return errors.Join(err, l.Close())
}

func listenTCP(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }

// gossipPortTries limits the search for a port that is free for both TCP and UDP.
const gossipPortTries = 10

// listenGossip opens a TCP port whose UDP port is also free, because gossip needs both.
func listenGossip(addr string) (net.Listener, error) {
	for try := 1; ; try++ {
		l, err := listenTCP(addr)
		if err != nil {
			return nil, err
		}
		packets, err := net.ListenPacket("udp", l.Addr().String())
		if err == nil {
			return l, packets.Close()
		}
		if err = errors.Join(err, l.Close()); !strings.HasSuffix(addr, ":0") || try == gossipPortTries {
			return nil, err
		}
	}
}

func portError(cfg *config.Config, flag, addr string, err error) error {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		err = fmt.Errorf("the address is in use%s; stop the program that uses it, or choose another port (0 takes a free one)", portOwner(addr))
	case errors.Is(err, syscall.EACCES):
		err = errors.New("not permitted; choose a port above 1023")
	default:
		err = fmt.Errorf("%w: name an address of this machine, such as 127.0.0.1, or 0.0.0.0 for all", err)
	}
	return cfg.SettingError(flag, addr, err)
}

// portOwner names the node that listens on addr, if its data folder is the current folder or
// directly below it.
func portOwner(addr string) string {
	for _, e := range local.FindEndpoints(".") {
		a := e.Addresses
		if a.GRPC == addr || a.HTTP == addr || a.Peer == addr || a.Gossip == addr {
			return fmt.Sprintf(" by the node with PID %d on %s, unless that node was killed", e.PID, e.DataDir)
		}
	}
	return ""
}

// setReceiveBudget makes gRPC client connections count against a. It must be called before the port
// is served.
func (p *ports) setReceiveBudget(a *receiveBudget) {
	if c, ok := p.grpc.(*limitListener); ok {
		c.budget = a
	}
}

// registerMetrics registers each port's open and refused connections.
func (p *ports) registerMetrics(reg prometheus.Registerer) error {
	var s metric.Set
	for name, l := range map[string]net.Listener{"grpc": p.grpc, "http": p.http, "peer": p.peer} {
		c, ok := l.(*limitListener)
		if !ok {
			continue
		}
		s.GaugeFunc("waystation_server_connections", "Open connections, by port.", func() float64 { return float64(c.open.Load()) }, "port", name)
		s.CounterFunc("waystation_server_refused_connections_total",
			"Connections that were closed at once or limited to health checks because the port was at its limit, by port.",
			func() float64 { return float64(c.refused.Load()) }, "port", name)
	}
	return s.Register(reg)
}

// overloads lists the ports that have refused connections.
func (p *ports) overloads() (list []actors.Overload) {
	for name, l := range map[string]net.Listener{"grpc": p.grpc, "http": p.http, "peer": p.peer} {
		if c, ok := l.(*limitListener); ok && c.refused.Load() > 0 {
			list = append(list, actors.Overload{
				Reason: name + "_connections", Total: uint64(c.refused.Load()),
				Message: fmt.Sprintf("the port is at its limit of %d connections; close some, or raise --memory-limit and `ulimit -n`", c.limit),
			})
		}
	}
	return list
}
