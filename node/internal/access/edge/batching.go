package edge

import (
	"cmp"
	"crypto/tls"
	"io"
	"net"
	"sync"
)

// batchBytes is the most that is collected for one system call.
const batchBytes = 256 << 10

// batchingConn is the connection below TLS. crypto/tls writes each record of 16 KiB by itself, so a
// large delivery would cost a system call for each. batchingConn collects the records of one write.
type batchingConn struct {
	net.Conn
	in   io.Reader
	pool *sync.Pool // of *[]byte

	mu    sync.Mutex // orders the writes: a read may also write, to answer a TLS message
	batch *[]byte    // nil unless records are being collected
}

func (c *batchingConn) Read(b []byte) (int, error) { return c.in.Read(b) }

func (c *batchingConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.batch == nil {
		return c.Conn.Write(b)
	}
	*c.batch = append(*c.batch, b...)
	return len(b), nil
}

func (c *batchingConn) collect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.batch == nil {
		c.batch, _ = c.pool.Get().(*[]byte)
	}
}

func (c *batchingConn) flush() (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.batch != nil {
		_, err = c.Conn.Write(*c.batch)
		*c.batch = (*c.batch)[:0]
		c.pool.Put(c.batch)
		c.batch = nil
	}
	return err
}

// tlsWriter writes to a TLS connection over a batchingConn.
type tlsWriter struct{ conn *tls.Conn }

func (w tlsWriter) Write(b []byte) (written int, err error) {
	below, _ := w.conn.NetConn().(*batchingConn)
	for written < len(b) {
		below.collect()
		n, err := w.conn.Write(b[written:min(written+batchBytes, len(b))])
		if err = cmp.Or(err, below.flush()); err != nil {
			return written, err
		}
		written += n
	}
	return written, nil
}
