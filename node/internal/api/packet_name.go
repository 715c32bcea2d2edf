package api

import (
	"errors"

	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// PacketRequest is a request that names one packet.
type PacketRequest interface {
	GetRepoId() string
	GetSequence() uint64
	GetPacketId() string
	GetOrSequence() bool
}

func packetName(q PacketRequest) query.PacketName {
	return query.PacketName{Seq: repository.Seq(q.GetSequence()), ID: q.GetPacketId(), OrSequence: q.GetOrSequence()}
}

// UnorderedRepoOf returns where the requested packet would be stored if it were unordered: each unordered packet has a repository of its
// own, named after the given repository and the id. It returns "" if the request has no id, or already uses that derived name.
func UnorderedRepoOf(q PacketRequest) string {
	if q.GetSequence() != 0 || q.GetPacketId() == "" || q.GetRepoId() == "" || wire.IsUnorderedRepo(q.GetRepoId()) {
		return ""
	}
	return wire.UnorderedRepo(q.GetRepoId(), q.GetPacketId())
}

// FindPacket calls the callback until it finds a packet. It treats the name first as an id in the repository, then as the id of an unordered packet,
// and then, if or_sequence is set, as a sequence. No single leader can do this, because the unordered packet is usually in another partition.
func FindPacket[T any](q PacketRequest, try func(repo string, name query.PacketName) (T, error)) (T, error) {
	name, unordered := packetName(q), UnorderedRepoOf(q)
	if unordered == "" {
		return try(q.GetRepoId(), name)
	}
	id := query.PacketName{ID: name.ID}
	x, unknown := try(q.GetRepoId(), id)
	if !isUnknownID(unknown) {
		return x, unknown
	}
	if x, err := try(unordered, id); !IsNoUnordered(err) {
		return x, err
	}
	if name.OrSequence && query.ParseSequence(name.ID) != 0 {
		return try(q.GetRepoId(), name)
	}
	return x, unknown
}

// findPacket looks up a packet for a read: by id, as an unordered packet's id, then as a sequence. The sequence is tried even if the
// unordered packet's partition is down. A forwarded request tries only the given repository, because the forwarding node tries the rest.
func findPacket[T any](c *Calls, q PacketRequest, try func(repo string, name query.PacketName) (T, error)) (T, error) {
	if _, routed := c.relay.(RoutedRelay); !routed {
		return try(q.GetRepoId(), packetName(q))
	}
	var failed error // the error from looking up the id as an unordered packet
	x, err := FindPacket(q, func(repo string, name query.PacketName) (T, error) {
		x, err := try(repo, name)
		if repo != q.GetRepoId() && err != nil && ErrorOf(err).Code != refuse.CodeNotFound && !IsNoUnordered(err) {
			failed = err
		}
		return x, err
	})
	if failed != nil && q.GetOrSequence() && query.ParseSequence(q.GetPacketId()) != 0 {
		if own, err := try(q.GetRepoId(), packetName(q)); err == nil {
			return own, nil
		}
	}
	return x, err
}

func isUnknownID(err error) bool {
	r, ok := errors.AsType[*refuse.Refusal](err)
	return ok && r.Code == refuse.CodeNotFound && r.Field == "packet_id"
}

// IsNoUnordered reports whether err, from looking up an unordered packet under its derived repository name, means "no such packet". An
// invalid repo_id counts too: the derived name is longer than the original, and no packet can be stored under an invalid name.
func IsNoUnordered(err error) bool {
	r, ok := errors.AsType[*refuse.Refusal](err)
	return isUnknownID(err) || ok && r.Code == refuse.CodeInvalidArgument && r.Field == "repo_id"
}
