package client

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc/credentials"
)

func TestBadFieldIsRefusedAmongGoodOnes(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		for field, spoil := range map[string]func(*Packet){
			"repo_id":          func(p *Packet) { p.RepoID = "" },
			"metadata":         func(p *Packet) { p.Metadata = pairs(65) },
			"packet_id":        func(p *Packet) { p.PacketID = "\xff" },
			"kind":             func(p *Packet) { p.Kind = "\xff" },
			"traceparent":      func(p *Packet) { p.Traceparent = "\xff" },
			"priority":         func(p *Packet) { p.Priority = 3 },
			"content_encoding": func(p *Packet) { p.ContentEncoding = 3 },
			"time_to_live":     func(p *Packet) { p.TimeToLive = -1 },
			"deliver_after":    func(p *Packet) { p.DeliverAfter = p.TimeToLive },
		} {
			for _, p := range []*Packet{fullPacket(), {RepoID: "r", TimeToLive: 1e9}} {
				spoil(p)
				_, err := s.Call(within(t), p, "g")
				for _, err := range []error{err, s.PublishAsync(within(t), p, nil)} {
					if e := new(Error); !errors.As(err, &e) || e.Field != field {
						t.Errorf("%s: %v", field, err)
					}
				}
			}
		}
	})
}

func TestWindowBytesBlockPublishing(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		for i := range 3 {
			err := s.PublishAsync(within(t), &Packet{RepoID: "r", Content: make([]byte, 4000)}, nil)
			equal(t, "blocked", errors.Is(err, context.DeadlineExceeded), i == 2)
		}
	}, WithWindowBytes(10_000))
}

func TestClientWithTLSDoesNotSpeakPlainText(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		equal(t, "code", ErrorCode(s.DrainNode(within(t), "n")), CodeUnavailable)
		s.calls.expect(t, "calls in plain text")
	}, WithTransportCredentials(credentials.NewTLS(nil)))
}

func TestCallsAreSpreadOverConnections(t *testing.T) {
	for n, want := range map[int]map[string]int{0: {"a:1": 3, "b:1": 3}, 1: {"a:1": 6}, 3: {"a:1": 4, "b:1": 2}} {
		withScript(t, " a:1,, b:1", func(t *testing.T, s *scriptedClient) {
			got := map[string]int{}
			for range 6 {
				go s.DrainNode(t.Context(), "n")
				got[s.calls.one(t).addr]++
			}
			equal(t, "calls by node", got, want)
		}, WithConnections(n))
	}
}
