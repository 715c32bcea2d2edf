package transport

import (
	"context"
	"net"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

// snapshotConn is either end of a snapshot connection. Both ends send keepalives, because either end may pause for a
// long time. The sender pauses to read its disk, and the receiver pauses to store the data.
type snapshotConn struct {
	t            *Transport
	conn         net.Conn
	writeTimeout time.Duration
	// writing is a lock (capacity 1) for the two goroutines that write. It is a channel because a write can block for
	// long, and a goroutine that waits for a mutex would stop synctest's fake clock.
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

// keepAlive sends keepalive frames until ctx ends.
func (c *snapshotConn) keepAlive(ctx context.Context) { c.keepAliveEvery(ctx, c.t.cfg.Keepalive) }

func (c *snapshotConn) keepAliveEvery(ctx context.Context, interval time.Duration) {
	for cadence.Sleep(ctx, interval) {
		if c.writeFrame(frameKeepalive, nil) != nil {
			return // no need to report the error, because the transfer will fail too
		}
	}
}
