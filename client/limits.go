package client

import (
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/waystation/waystation/messages/wire"
)

// The limits of the API, which no node setting raises. The client checks them before it sends: a
// refusal by the relay would cost the following packets a round trip and a new epoch.
const (
	maxRepoID        = 512
	maxContent       = 8 << 20
	maxMetadataPairs = 64
	maxMetadataBytes = 16 << 10
	maxPacketID      = 256
	maxKind          = 64
	maxTraceparent   = 128
	maxProducer      = 128
	maxWorkerName    = 128
	maxWorkerVersion = 128
	maxWorkerPairs   = 16
	maxWorkerBytes   = 4 << 10
	maxFrameBytes    = 4 << 20
	maxError         = 4 << 10
	maxResult        = 1 << 20
	maxRetryAfter    = 24 * time.Hour
)

// check returns an *Error with CodeInvalidArgument if p exceeds a limit or has an invalid value.
func (p *Packet) check() error {
	if len(p.RepoID) == 0 {
		return invalidArgument("repo_id", "is empty")
	}
	if err := checkText("repo_id", p.RepoID, maxRepoID); err != nil {
		return err
	}
	if len(p.Content) > maxContent {
		return invalidArgument("content", fmt.Sprintf("%d bytes, at most %d", len(p.Content), maxContent))
	}
	if p.Metadata != nil {
		if err := checkMetadata(p.Metadata); err != nil {
			return err
		}
	}
	if p.PacketID != "" || p.Kind != "" || p.Traceparent != "" {
		if err := p.checkTexts(); err != nil {
			return err
		}
	}
	return p.checkScalars()
}

func (p *Packet) checkTexts() error {
	if err := checkText("packet_id", p.PacketID, maxPacketID); err != nil {
		return err
	}
	if err := checkText("kind", p.Kind, maxKind); err != nil {
		return err
	}
	return checkText("traceparent", p.Traceparent, maxTraceparent)
}

func (p *Packet) checkScalars() error {
	switch {
	case p.Priority > PriorityLow:
		return invalidArgument("priority", fmt.Sprintf("%d is not a priority: use normal, high or low", p.Priority))
	case p.ContentEncoding > EncodingZstd:
		return invalidArgument("content_encoding", fmt.Sprintf("%d is not an encoding: use identity, gzip or zstd", p.ContentEncoding))
	case p.TimeToLive < 0:
		return invalidArgument("time_to_live", "is negative")
	case lacksUnit(p.TimeToLive):
		return invalidArgument("time_to_live", fmt.Sprintf("%v is below 1ms; %s", p.TimeToLive, unitHint))
	case p.DeliverAfter < 0:
		return invalidArgument("deliver_after", "is negative")
	case p.TimeToLive > 0 && p.DeliverAfter >= p.TimeToLive.Truncate(time.Millisecond):
		return invalidArgument("deliver_after", "must be shorter than time_to_live")
	}
	return nil
}

func checkText(field, s string, limit int) error {
	if len(s) > limit {
		return invalidArgument(field, fmt.Sprintf("%d bytes, at most %d", len(s), limit))
	}
	if !utf8.ValidString(s) {
		return invalidArgument(field, "is not UTF-8")
	}
	return nil
}

func checkMetadata(m map[string]string) error {
	pairs, total := len(m), 0
	if route, ok := m[wire.RouteKey]; ok && wire.IsRoute(wire.RouteKey, route) { // a mirror's route is exempt from the limits
		pairs, total = pairs-1, -len(wire.RouteKey)-len(route)
	}
	if pairs > maxMetadataPairs {
		return invalidArgument("metadata", fmt.Sprintf("%d pairs, at most %d", pairs, maxMetadataPairs))
	}
	for k, v := range m {
		total += len(k) + len(v)
		if !utf8.ValidString(k) || !utf8.ValidString(v) {
			return invalidArgument("metadata", "is not UTF-8")
		}
	}
	if total > maxMetadataBytes {
		return invalidArgument("metadata", fmt.Sprintf("%d bytes, at most %d", total, maxMetadataBytes))
	}
	return nil
}

func invalidArgument(field, message string) error {
	return &Error{Code: CodeInvalidArgument, Field: field, Message: message}
}
