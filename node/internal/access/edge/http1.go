package edge

import (
	"errors"
	"fmt"
	"io"
	"time"
)

var errHTTP1 = errors.New("the client speaks HTTP/1")

// maxDiscardedBytes limits how much of a refused HTTP/1 request is read.
const maxDiscardedBytes = 1 << 20

// refuseHTTP1 sends an error response if a client speaks HTTP/1 to an HTTP/2 port. It must run before the server's
// first write, because gRPC begins with a binary frame, which an HTTP/1 client reports only as a malformed response.
func (c *Conn) refuseHTTP1(body string) error {
	c.peeked = make([]byte, 2)
	if _, err := io.ReadFull(c.in, c.peeked); err != nil {
		return err
	}
	switch string(c.peeked) {
	case "GE", "PO", "DE", "HE", "PU": // the first two letters of HTTP/1 methods; HTTP/2 begins with "PRI"
	default:
		return nil
	}
	_ = c.SetDeadline(time.Now().Add(refusalGrace)) // errors are ignored here and below, because they only mean that the client has disconnected
	_, _ = fmt.Fprintf(c.out, "HTTP/1.1 400 Bad Request\r\nContent-Type: application/json\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s", len(body), body)
	_, _ = io.CopyN(io.Discard, c.in, maxDiscardedBytes) // closing with unread data would reset the connection
	return errHTTP1
}

func (c *Conn) readPeeked(b []byte) int {
	n := copy(b, c.peeked)
	c.peeked = c.peeked[n:]
	return n
}
