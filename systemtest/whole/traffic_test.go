package whole

import (
	"bytes"
	"encoding/binary"
	"maps"
	"path"
	"sync"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// traffic counts the messages that nodes send each other, by reading the bytes on the network. It cannot read TLS.
type traffic struct {
	mu      sync.Mutex
	sent    map[sender]int
	streams map[*tap]map[uint32]string // the method of each open gRPC stream
}

// sender is a host and one kind of its messages.
type sender struct{ host, kind string }

func newTraffic() *traffic {
	return &traffic{sent: map[sender]int{}, streams: map[*tap]map[uint32]string{}}
}

// take returns the messages since the last call, and the number of open gRPC streams of each method.
func (t *traffic) take() (sent map[sender]int, open map[string]int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	sent, open = maps.Clone(t.sent), map[string]int{}
	clear(t.sent)
	for _, streams := range t.streams {
		for _, method := range streams {
			open[method]++
		}
	}
	return sent, open
}

// countGossip counts a datagram, or a write to a gossip stream.
func (t *traffic) countGossip(host string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sent[sender{host, "gossip"}]++
}

// watch counts the messages of a new connection between two nodes.
func (t *traffic) watch(dialler, acceptor *conn, port int) {
	x := &tap{traffic: t}
	for _, end := range []*conn{dialler, acceptor} {
		var unread []byte
		end.written = func(b []byte) {
			if port == gossipPort {
				t.countGossip(end.card.host)
			} else {
				unread = x.read(end.card.host, end == dialler, append(unread, b...))
			}
		}
	}
}

// tap reads one connection to a peer port.
type tap struct {
	*traffic
	headers *hpack.Decoder // nil unless the connection is for gRPC
}

// read counts the messages in b, and returns the bytes of an incomplete frame.
func (x *tap) read(host string, dialler bool, b []byte) []byte {
	x.mu.Lock()
	defer x.mu.Unlock()
	if rest, ok := bytes.CutPrefix(b, []byte(http2.ClientPreface)); ok {
		b, x.headers, x.streams[x] = rest, hpack.NewDecoder(4096, nil), map[uint32]string{}
	}
	if x.headers == nil {
		x.readTransport(host, b)
		return nil
	}
	const header = 9
	for len(b) >= header {
		end := header + int(binary.BigEndian.Uint32(b)>>8)
		if len(b) < end {
			break
		}
		x.readGRPC(host, dialler, http2.FrameType(b[3]), http2.Flags(b[4]), binary.BigEndian.Uint32(b[5:]), b[header:end])
		b = b[end:]
	}
	return b
}

// readGRPC counts a data frame as one request or response.
func (x *tap) readGRPC(host string, dialler bool, kind http2.FrameType, flags http2.Flags, stream uint32, body []byte) {
	methods := x.streams[x]
	switch {
	case kind == http2.FrameHeaders && dialler:
		fields, _ := x.headers.DecodeFull(body) // after an error the messages have no method's name
		for _, f := range fields {
			if f.Name == ":path" {
				methods[stream] = path.Base(f.Value)
			}
		}
	case kind == http2.FrameRSTStream, kind == http2.FrameHeaders && flags.Has(http2.FlagHeadersEndStream):
		delete(methods, stream)
	case kind == http2.FrameData && len(body) > 0:
		x.sent[sender{host, "gRPC " + methods[stream]}]++
	case kind == http2.FramePing:
		x.sent[sender{host, "gRPC keepalive"}]++
	}
}

// readTransport reads the frames of cluster/transport. A raft connection has whole frames in each write. Hellos and snapshots are skipped.
func (x *tap) readTransport(host string, b []byte) {
	const header, messages, ping, pong, restPing = 12, 1, 2, 3, 11
	for len(b) >= header {
		end := header + int(binary.BigEndian.Uint32(b))
		if len(b) < end {
			return
		}
		switch b[4] {
		case messages:
			x.readRaft(host, b[header+4:end])
		case ping, pong, restPing:
			x.sent[sender{host, "pings and pongs"}]++
		}
		b = b[end:]
	}
}

// readRaft reads a list of raft messages. Each begins with its group and its size.
func (x *tap) readRaft(host string, b []byte) {
	for ; len(b) > 0; b = b[8+binary.BigEndian.Uint32(b[4:]):] {
		if binary.BigEndian.Uint32(b) == 0 {
			x.sent[sender{host, "raft, meta"}]++
		} else {
			x.sent[sender{host, "raft, partitions"}]++
		}
	}
}
