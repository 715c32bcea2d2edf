package gossip

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/waystation/waystation/cluster/identity"
)

const (
	// maxStreams limits the open inbound streams. memberlist starts a goroutine for each stream and
	// has no limit of its own.
	maxStreams = 256
	// firstByteTimeout limits the wait for the first byte of an inbound stream.
	firstByteTimeout = 5 * time.Second
	// bindTries is the number of attempts to find a port that is free for both UDP and TCP.
	bindTries = 10
)

// transport wraps memberlist's network transport. It adds a limit on inbound streams, closes all
// connections at shutdown, and answers hellos.
type transport struct {
	listener     Port
	port         int
	advertise    netip.AddrPort
	streams      chan net.Conn
	answerHello  func(net.Conn)
	countRefusal func(reason string)
	isFar        func(identity.NodeID) bool // may be nil
	dialer       func(ctx context.Context, network, address string) (net.Conn, error)

	ctx    context.Context
	cancel context.CancelFunc
	tasks  sync.WaitGroup // the accept loop and the dispatch goroutines

	mu      sync.Mutex
	conns   map[*trackedConn]struct{}
	inbound int
	stopped bool
}

var _ memberlist.NodeAwareTransport = (*transport)(nil)

// newTransport opens the port. No stream is accepted before start.
func newTransport(c Config, logger *log.Logger, refused func(string)) (*transport, error) {
	open := c.Listen
	if open == nil {
		open = func(at netip.AddrPort) (Port, error) { return listen(at, logger) }
	}
	c.Bind = netip.AddrPortFrom(c.Bind.Addr().Unmap().WithZone(""), c.Bind.Port())
	nt, err := open(c.Bind)
	if err != nil {
		return nil, fmt.Errorf("listen for gossip on %s: %w", c.Bind, err)
	}
	t := &transport{
		listener: nt, port: nt.GetAutoBindPort(), streams: make(chan net.Conn),
		countRefusal: refused, isFar: c.IsFar, conns: map[*trackedConn]struct{}{},
	}
	if t.dialer = c.Dial; t.dialer == nil {
		t.dialer = (&net.Dialer{}).DialContext
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	if t.advertise, err = advertiseAddress(c, t.port); err != nil {
		t.cancel()
		return nil, errors.Join(err, nt.Shutdown())
	}
	return t, nil
}

func listen(at netip.AddrPort, logger *log.Logger) (*memberlist.NetTransport, error) {
	config := &memberlist.NetTransportConfig{BindAddrs: []string{at.Addr().String()}, BindPort: int(at.Port()), Logger: logger}
	for try := 1; ; try++ {
		nt, err := memberlist.NewNetTransport(config)
		if err == nil || at.Port() != 0 || try == bindTries || !strings.Contains(err.Error(), "in use") {
			return nt, err
		}
	}
}

// advertiseAddress returns the address at which other nodes reach this node.
func advertiseAddress(c Config, port int) (netip.AddrPort, error) {
	addr, p := c.Advertise.Addr(), cmp.Or(c.Advertise.Port(), uint16(port))
	if !addr.IsValid() || addr.IsUnspecified() {
		addr = c.Bind.Addr()
	}
	if addr.IsUnspecified() {
		var err error
		if addr, err = PrivateAddr(); err != nil {
			return netip.AddrPort{}, err
		}
	}
	return netip.AddrPortFrom(addr.Unmap(), p), nil
}

// PrivateAddr returns the address to advertise for a wildcard bind address. It prefers the
// machine's private addresses to its public ones, and then IPv4 to IPv6.
func PrivateAddr() (netip.Addr, error) {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return netip.Addr{}, fmt.Errorf("find an address to advertise: %w", err)
	}
	if at := bestAddr(all); at.IsValid() {
		return at, nil
	}
	return netip.Addr{}, errors.New("find an address to advertise: no interface has one that other machines could reach; set --advertise")
}

func bestAddr(all []net.Addr) (best netip.Addr) {
	bestRank := 4
	for _, a := range all {
		prefix, err := netip.ParsePrefix(a.String())
		if err != nil || !prefix.Addr().IsGlobalUnicast() {
			continue
		}
		rank := 0
		if !prefix.Addr().IsPrivate() {
			rank += 2
		}
		if !prefix.Addr().Is4() {
			rank++
		}
		if rank < bestRank {
			best, bestRank = prefix.Addr(), rank
		}
	}
	return best
}

// start begins to accept inbound streams. It calls answer for each hello, and closes the connection
// afterwards.
func (t *transport) start(answer func(net.Conn)) {
	t.answerHello = answer
	t.tasks.Go(func() {
		for {
			select {
			case c := <-t.listener.StreamCh():
				t.accept(c)
			case <-t.ctx.Done():
				return
			}
		}
	})
}

func (t *transport) accept(raw net.Conn) {
	c := t.track(raw, true)
	if c == nil {
		t.countRefusal("streams")
		_ = raw.Close()
		return
	}
	t.tasks.Go(func() { t.dispatch(c) })
}

// dispatch peeks at the first byte of a stream. It answers a hello itself, and passes any other
// stream to memberlist.
func (t *transport) dispatch(c *trackedConn) {
	_ = c.SetReadDeadline(time.Now().Add(firstByteTimeout))
	first, err := c.reader.Peek(1)
	if err != nil {
		_ = c.Close()
		return
	}
	if first[0] == helloMagic[0] {
		t.answerHello(c)
		_ = c.Close()
		return
	}
	_ = c.SetReadDeadline(time.Time{})
	select {
	case t.streams <- c:
	case <-t.ctx.Done():
		_ = c.Close()
	}
}

// track registers a connection. It returns nil after Shutdown, or if there are too many inbound
// streams.
func (t *transport) track(raw net.Conn, inbound bool) *trackedConn {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped || inbound && t.inbound >= maxStreams {
		return nil
	}
	c := &trackedConn{Conn: raw, transport: t, inbound: inbound, reader: bufio.NewReader(raw)}
	t.conns[c] = struct{}{}
	if inbound {
		t.inbound++
	}
	return c
}

func (t *transport) untrack(c *trackedConn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, ok := t.conns[c]; !ok {
		return
	}
	delete(t.conns, c)
	if c.inbound {
		t.inbound--
	}
}

// Shutdown closes the listeners and all streams, and cancels dials. A second call does nothing.
func (t *transport) Shutdown() error {
	t.mu.Lock()
	alreadyStopped := t.stopped
	t.stopped = true
	t.mu.Unlock()
	if alreadyStopped {
		return nil
	}
	drained := make(chan struct{})
	var drain sync.WaitGroup
	// The listeners block until their input is read, and there is no reader if memberlist failed to
	// start.
	drain.Go(func() { t.drain(drained) })
	err := t.listener.Shutdown()
	close(drained)
	drain.Wait()
	t.cancel()
	t.mu.Lock()
	for c := range t.conns {
		_ = c.Conn.Close()
	}
	t.mu.Unlock()
	t.tasks.Wait()
	return err
}

func (t *transport) drain(until <-chan struct{}) {
	for {
		select {
		case <-t.listener.PacketCh():
		case c := <-t.listener.StreamCh():
			_ = c.Close()
		case <-until:
			return
		}
	}
}

// FinalAdvertiseAddr returns the address that newTransport determined.
func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IP(t.advertise.Addr().AsSlice()), int(t.advertise.Port()), nil
}

// WriteTo sends a packet; see memberlist.Transport.
func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	return t.WriteToAddress(b, memberlist.Address{Addr: addr})
}

// WriteToAddress sends a packet. It sends the packet twice to a far node, because a long round trip leaves
// memberlist too little time to retry a lost probe. Longer timeouts are not an option, because they cannot change
// while memberlist runs. The protocol ignores duplicates.
func (t *transport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	if n, err := identity.ParseNodeID(a.Name); err == nil && t.isFar != nil && t.isFar(n) {
		_, _ = t.listener.WriteToAddress(b, a) // ignore the error, because the second write would report it too
	}
	return t.listener.WriteToAddress(b, a)
}

// PacketCh delivers the incoming packets.
func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.listener.PacketCh() }

// StreamCh delivers the incoming streams, except hellos.
func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

// DialTimeout opens a stream; see memberlist.Transport.
func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

// DialAddressTimeout opens a stream.
func (t *transport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	return t.dial(ctx, a.Addr)
}

func (t *transport) dial(ctx context.Context, addr string) (net.Conn, error) {
	raw, err := t.dialer(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	c := t.track(raw, false)
	if c == nil {
		_ = raw.Close()
		return nil, ErrStopped
	}
	return c, nil
}

// trackedConn is a stream that the transport closes at Shutdown.
type trackedConn struct {
	net.Conn
	transport *transport
	inbound   bool
	reader    *bufio.Reader
}

// Read reads through the buffer that dispatch peeked into.
func (c *trackedConn) Read(b []byte) (int, error) { return c.reader.Read(b) }

// Close closes the stream. It may be called twice.
func (c *trackedConn) Close() error {
	c.transport.untrack(c)
	return c.Conn.Close()
}
