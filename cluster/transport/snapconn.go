package transport

import (
	"context"
	"net"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

// snapshotConn is either end of a snapshot connection. Both ends send keepalives, because either may
// pause for long: the sender to read its disk, the receiver to store the data.
type snapshotConn struct {
	t            *Transport
	conn         net.Conn
	writeTimeout time.Duration
	// writing has capacity 1 and guards writes, which two goroutines make. A write blocks while the
	// other end pauses, and waiting for a mutex meanwhile would stop the clock of a synctest bubble.
	writing chan struct{}
	out     []byte
}

func (t *Transport) newSnapshotConn(conn net.Conn, writeTimeout time.Duration) snapshotConn {
	return snapshotConn{t: t, conn: conn, writeTimeout: writeTimeout, writing: make(chan struct{}, 1)}
}

func (c *snapshotConn) writeFrame(kind frameKind, body []byte) error {
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	c.out = appendFrame(c.out[:0], kind, body...)
	if err := c.conn.SetWriteDeadline(time.Now().Add(c.writeTimeout)); err != nil {
		return err
	}
	_, err := c.conn.Write(c.out)
	return err
}

// keepAlive shows the other end that this one is alive, until ctx ends.
func (c *snapshotConn) keepAlive(ctx context.Context) { c.keepAliveEvery(ctx, c.t.cfg.Keepalive) }

func (c *snapshotConn) keepAliveEvery(ctx context.Context, interval time.Duration) {
	for cadence.Sleep(ctx, interval) {
		if c.writeFrame(frameKeepalive, nil) != nil {
			return // the transfer will fail too
		}
	}
}
