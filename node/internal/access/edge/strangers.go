package edge

import (
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// MaxStrangersPerAddress limits the connections of one address on which no call has been admitted yet.
	MaxStrangersPerAddress = 128
	// banTime is how long the new connections of an address wait after a ban.
	banTime = time.Second
	// maxBans limits the memory of bans.
	maxBans = 4096
	// A stranger's HTTP/2 connection is read in pieces, with a pause after each, and after each refusal.
	pieceBytes, piecePause, refusalPause = 2 << 10, time.Millisecond, 10 * time.Millisecond
)

// Strangers limits the connections on which no call has been admitted, so that somebody without a key
// cannot fill a port. An address that has too many loses its oldest: a client with a key, which may share
// that address, needs only a moment to show it.
type Strangers struct {
	applies func(netip.Addr) bool

	mu          sync.Mutex
	conns       map[netip.Addr][]*Conn // by Source, oldest first
	spare       map[netip.Addr][]*Conn // for each address, the connections that exceed the per-address limit
	bannedUntil map[netip.Addr]time.Time
}

// NewStrangers returns a limit for the addresses for which applies is true at the time of a connection.
func NewStrangers(applies func(netip.Addr) bool) *Strangers {
	return &Strangers{applies: applies, conns: map[netip.Addr][]*Conn{}, spare: map[netip.Addr][]*Conn{}, bannedUntil: map[netip.Addr]time.Time{}}
}

// Source returns the address under which a client is counted. One IPv6 host can use a whole /64.
func Source(addr netip.Addr) netip.Addr {
	if addr.Is6() && !addr.IsLoopback() {
		return netip.PrefixFrom(addr, 64).Masked().Addr()
	}
	return addr
}

func (s *Strangers) add(c *Conn) {
	if !c.addr.IsValid() || !s.applies(c.addr) {
		c.proven = true
		return
	}
	source := Source(c.addr)
	s.mu.Lock()
	list := append(s.conns[source], c)
	var oldest *Conn
	if len(list) > MaxStrangersPerAddress {
		oldest = s.keepAsSpare(source, list[0])
		list = slices.Delete(list, 0, 1) // now, or another port could choose the same one
	}
	s.conns[source] = list
	s.mu.Unlock()
	if oldest != nil {
		_ = oldest.Close() // its server notices at the next read
	}
}

// keepAsSpare keeps c open although its address is over its limit. If there are too many such spare connections, it returns one to close.
// It picks the oldest of the address with the most spare connections, so that a flood cannot displace other addresses. The caller holds s.mu.
func (s *Strangers) keepAsSpare(source netip.Addr, c *Conn) (displaced *Conn) {
	limit := c.listener.cfg.SpareStrangers
	if limit <= 0 {
		return c
	}
	s.spare[source] = append(s.spare[source], c)
	total, longest := 0, s.spare[source]
	for _, list := range s.spare {
		if total += len(list); len(list) > len(longest) {
			longest = list
		}
	}
	if total > limit {
		displaced = longest[0]
		removeConn(s.spare, displaced)
	}
	return displaced
}

func (s *Strangers) remove(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	removeConn(s.conns, c)
	removeConn(s.spare, c)
}

func removeConn(bySource map[netip.Addr][]*Conn, c *Conn) {
	source := Source(c.addr)
	if list := slices.DeleteFunc(bySource[source], func(x *Conn) bool { return x == c }); len(list) > 0 {
		bySource[source] = list
	} else {
		delete(bySource, source)
	}
}

// delay makes a new connection of a banned address wait, before it costs a TLS handshake.
func (s *Strangers) delay(c *Conn) {
	s.mu.Lock()
	until := s.bannedUntil[Source(c.addr)]
	s.mu.Unlock()
	if time.Now().Before(until) {
		select {
		case <-time.After(banTime):
		case <-c.closed:
		}
	}
}

// awaitRead pauses a stranger's HTTP/2 connection, and returns how many of size bytes may be read. Delaying its
// refusals is not enough: one read can begin a thousand calls. HTTP/1.1 makes one call at a time.
func (c *Conn) awaitRead(size int) int {
	if c.listener.cfg.Protocol != "h2" || c.Proven() {
		c.unpaidBytes = 0
		return size
	}
	pause := time.Duration(c.unpaidBytes/pieceBytes)*piecePause + time.Duration(c.refusals.Swap(0))*refusalPause
	if c.unpaidBytes %= pieceBytes; pause > 0 {
		select {
		case <-time.After(pause):
		case <-c.closed:
		}
	}
	return min(size, pieceBytes)
}

// CountRefusal records that a call was not admitted.
func (c *Conn) CountRefusal() { c.refusals.Add(1) }

// Prove records that a call was admitted on the connection.
func (c *Conn) Prove() {
	c.mu.Lock()
	was := c.proven
	c.proven = true
	c.mu.Unlock()
	if !was {
		c.listener.cfg.Strangers.remove(c)
	}
}

// Proven reports whether a call was admitted on the connection, or the limit does not apply to it.
func (c *Conn) Proven() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.proven
}

// Ban closes a connection that floods the node, and slows down its address's next connections. It
// must not be called for a proxy's connection, which also carries the calls of others.
func (c *Conn) Ban() {
	s, now := c.listener.cfg.Strangers, time.Now()
	s.mu.Lock()
	if len(s.bannedUntil) >= maxBans {
		clear(s.bannedUntil)
	}
	s.bannedUntil[Source(c.addr)] = now.Add(2 * banTime) // a connection that has waited renews it in time
	s.mu.Unlock()
	_ = c.Close() // its server notices at the next read
}
