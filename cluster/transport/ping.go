package transport

import (
	"encoding/binary"
	"fmt"
	"time"
)

// pingBody is what a ping and a pong say: the monotonic clock of who pings, which
// the pong sends back, then the wall clock and the disk headroom of who writes
// the frame. i64 each, nanoseconds and bytes.
type pingBody struct {
	mono     time.Duration
	wall     int64
	headroom int64
}

const pingBodySize = 24

func appendPing(b []byte, kind frameKind, p pingBody) []byte {
	var body [pingBodySize]byte
	binary.BigEndian.PutUint64(body[:], uint64(p.mono))
	binary.BigEndian.PutUint64(body[8:], uint64(p.wall))
	binary.BigEndian.PutUint64(body[16:], uint64(p.headroom))
	return appendFrame(b, kind, body[:]...)
}

func parsePing(b []byte) (pingBody, error) {
	if len(b) != pingBodySize {
		return pingBody{}, fmt.Errorf("%w: pulse of %d bytes", errFrame, len(b))
	}
	return pingBody{
		mono: time.Duration(binary.BigEndian.Uint64(b)), wall: int64(binary.BigEndian.Uint64(b[8:])),
		headroom: int64(binary.BigEndian.Uint64(b[16:])),
	}, nil
}

// ownPing is this node's, at this moment.
func (t *Transport) ownPing(mono time.Duration) pingBody {
	return pingBody{mono: mono, wall: t.cfg.Wall(), headroom: t.cfg.Headroom()}
}
