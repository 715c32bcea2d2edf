package load

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/waystation/waystation/internal/size"
)

// Compression says where packets are compressed. The empty value means no compression.
type Compression string

// These values name the places where JetStream or the application can compress packets.
const (
	// InStream makes the server rewrite each full block of a stream with S2.
	InStream Compression = "stream"
	// OnRoutes compresses the connections between servers with S2.
	OnRoutes Compression = "route"
	// OnWebSocket connects the clients by WebSocket with deflate, which is the only compression that NATS clients support.
	OnWebSocket Compression = "websocket"
	// InSender makes the sending application compress each packet with S2. The worker then decompresses it.
	InSender Compression = "sender"
)

// Settings are the choices that affect JetStream's speed.
type Settings struct {
	Method Method
	// Streams is the number of streams that share the repositories. The number of connections must be a multiple of it, so
	// that each connection uses one stream and connects to that stream's leader.
	Streams     int
	Compression Compression
	// AsyncPersist lets a stream with one replica acknowledge a message before the message is written to disk.
	AsyncPersist bool
	// If AckEvery is above 1, a worker sends one cumulative acknowledgement for that many messages.
	AckEvery int
	// BatchBytes limits the bytes that one receipt covers. PullBytes limits the bytes that a worker prefetches. For both,
	// 0 means as many as possible.
	BatchBytes, PullBytes int
}

// SettingsHelp lists the settings that Change accepts.
const SettingsHelp = "method=async|atomic|fast, streams=N, compress=none|stream|route|websocket|sender, persist=default|async, ack=N, batch=SIZE, pull=SIZE"

// Change applies a list such as "method=fast,streams=2".
func (s *Settings) Change(list string) error {
	for item := range strings.SplitSeq(list, ",") {
		if key, value, _ := strings.Cut(item, "="); !s.set(key, value) {
			return fmt.Errorf("%q: must be one of %s", item, SettingsHelp)
		}
	}
	return nil
}

func (s *Settings) set(key, value string) (ok bool) {
	count, countErr := strconv.Atoi(value)
	bytes, bytesErr := size.Parse(value)
	switch key {
	case "method":
		s.Method, ok = map[string]Method{"async": Async, "atomic": Atomic, "fast": Fast}[value]
	case "compress":
		s.Compression = Compression(strings.TrimPrefix(value, "none"))
		ok = slices.Contains([]Compression{"none", InStream, OnRoutes, OnWebSocket, InSender}, Compression(value))
	case "persist":
		s.AsyncPersist, ok = map[string]bool{"default": false, "async": true}[value]
	case "streams":
		s.Streams, ok = count, countErr == nil && count > 0
	case "ack":
		s.AckEvery, ok = count, countErr == nil && count > 0
	case "batch":
		s.BatchBytes, ok = int(bytes), bytesErr == nil
	case "pull":
		s.PullBytes, ok = int(bytes), bytesErr == nil
	}
	return ok
}

// String names the method, the streams, and each other setting that is in use.
func (s Settings) String() string {
	parts := []string{string(s.Method), "1 stream"}
	add := func(used bool, format string, args ...any) {
		if used {
			parts = append(parts, fmt.Sprintf(format, args...))
		}
	}
	if s.Streams > 1 {
		parts[1] = fmt.Sprintf("%d streams", s.Streams)
	}
	add(s.Compression != "", "%s compression", s.Compression)
	add(s.AsyncPersist, "async persist")
	add(s.AckEvery > 1, "one ack for %d", s.AckEvery)
	add(s.BatchBytes > 0, "batches of %d KiB", s.BatchBytes>>10)
	add(s.PullBytes > 0, "pulls of %d KiB", s.PullBytes>>10)
	return strings.Join(parts, ", ")
}
