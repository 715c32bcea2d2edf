// Package apitest has the fakes that the tests of the packages api and httpapi share. Only tests import it.
package apitest

import (
	"context"
	"sync"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// Relay is an api.Relay that numbers each repository's packets in order of arrival.
type Relay struct {
	// If Hold is true, offered packets wait until Release is called.
	Hold bool
	// If Refuse is set, valid packets are refused with it. If Refusals is not 0, only that many packets are refused.
	Refuse   *refuse.Refusal
	Refusals int
	// The field Taken holds the accepted packets. The field Freed is the number of released frames.
	Taken []wire.PacketFields
	Freed int

	mu     sync.Mutex
	heads  map[string]repository.Seq
	held   []func()
	offers int
}

// Parked implements api.Relay.
func (r *Relay) Parked(repo string) bool { return repo == "parked" }

// Unpark implements api.Relay.
func (r *Relay) Unpark(_ context.Context, repo string) (bool, error) {
	return repo == "parked", nil
}

// Offer implements api.Relay.
func (r *Relay) Offer(f *actors.Frame, sink actors.Sink) {
	r.mu.Lock()
	r.offers++
	if r.Hold {
		r.held = append(r.held, func() { r.give(f, sink) })
		r.mu.Unlock()
		return
	}
	r.mu.Unlock()
	r.give(f, sink)
}

func (r *Relay) give(f *actors.Frame, sink actors.Sink) {
	results := make([]actors.PublishResult, len(f.Packets))
	r.mu.Lock()
	for i := range f.Packets {
		p := &f.Packets[i]
		results[i] = actors.PublishResult{Index: f.First + uint64(i), Repo: p.Repo, ID: p.ID}
		if err := p.Validate(new(wire.DefaultLimits())); err != nil {
			field := err.(*wire.FieldError) //nolint:errorlint // what Validate returns
			results[i].Refusal = &refuse.Refusal{Code: refuse.CodeInvalidArgument, Field: field.Field, Message: field.Message}
			continue
		}
		if results[i].Refusal = r.Refuse; r.Refuse != nil {
			if r.Refusals--; r.Refusals == 0 {
				r.Refuse = nil
			}
			continue
		}
		if r.heads == nil {
			r.heads = make(map[string]repository.Seq)
		}
		r.heads[string(p.Repo)]++
		results[i].Seq = r.heads[string(p.Repo)]
		r.Taken = append(r.Taken, Fields(p))
	}
	r.mu.Unlock()
	sink.Results(results)
	if f.Release != nil {
		f.Release()
	}
	r.mu.Lock()
	r.Freed++
	r.mu.Unlock()
}

// Release answers the held packets, and stops holding new ones.
func (r *Relay) Release() {
	r.mu.Lock()
	held := r.held
	r.held, r.Hold = nil, false
	r.mu.Unlock()
	for _, f := range held {
		f()
	}
}

// Forget drops the recorded packets, so that a test can send millions of packets without storing them.
func (r *Relay) Forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Taken, r.heads = nil, nil
}

// Offers returns the number of frames that were offered.
func (r *Relay) Offers() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.offers
}

// Fields copies the fields of a parsed packet.
func Fields(p *wire.Packet) wire.PacketFields {
	f := wire.PacketFields{
		RepoID: string(p.Repo), Content: append([]byte{}, p.Content...), PacketID: string(p.ID), Producer: string(p.Producer),
		Epoch: p.Epoch, Sequence: p.Sequence, Priority: p.Priority, Encoding: p.Encoding, Kind: string(p.Kind),
		TimeToLive: time.Duration(p.TTLMs) * time.Millisecond, DeliverAfter: time.Duration(p.DeliverAfterMs) * time.Millisecond,
		Traceparent: string(p.Traceparent), HasCRC: p.HasCRC,
	}
	if p.CreatedAtMs != 0 {
		f.CreatedAt = time.UnixMilli(p.CreatedAtMs).UTC()
	}
	p.EachMetadata(func(k, v []byte) bool {
		if f.Metadata == nil {
			f.Metadata = make(map[string]string)
		}
		f.Metadata[string(k)] = string(v)
		return true
	})
	return f
}
