package member

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/feature"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/version"
	"github.com/waystation/waystation/storage"
)

// ErrRefused means that the cluster refuses this node as it is configured. Retrying does not help.
var ErrRefused = errors.New("the cluster refuses this node")

// ErrNotReplaceable means that --replace would remove a member that runs, or whose data is still needed.
var ErrNotReplaceable = errors.New("--replace is not safe")

const (
	// joinRetryInterval is the time between two rounds of join requests. joinTimeout limits one
	// request.
	joinRetryInterval = 250 * time.Millisecond
	joinTimeout       = 10 * time.Second
	// joinLogInterval is how often a node logs that it is still waiting to join.
	joinLogInterval = 10 * time.Second
)

// JoinOrCreate returns this node's cluster membership. A new data folder has none yet. If found is
// true, this node then becomes the founder of a new cluster. Otherwise it tries to join one through
// seeds, until it succeeds or ctx ends. With --bootstrap-expect, the nodes decide together and
// found is ignored. With --replace, this node never founds a cluster. ErrRefused is permanent.
func (m *Member) JoinOrCreate(ctx context.Context, seeds []string, found bool) (Membership, error) {
	if b := m.membership.Load(); b != nil {
		if err := m.probeSeeds(ctx, seeds); err != nil {
			return *b, err
		}
		m.keepJoining(seeds)
		return *b, nil
	}
	b := Membership{}
	var err error
	m.keepJoining(seeds)
	switch s := m.cfg.Settings; {
	case s.Replace && found:
		return b, fmt.Errorf("%w: --replace: no other node was found: start the others first, and name them with --join", ErrRefused)
	case s.BootstrapExpect > 1 && !s.Replace:
		m.serveBootstrap()
		if b, found, err = m.bootstrapWithPeers(ctx); err != nil {
			return b, err
		}
	case found:
		b = m.newClusterMembership()
	}
	if !found {
		if b, err = m.joinCluster(ctx, seeds); err != nil {
			return b, err
		}
	}
	b.Node = m.cfg.Settings.Name
	if err := SaveMembership(m.cfg.Log, b); err != nil {
		return b, err
	}
	m.membership.Store(&b)
	if err := m.transport.SetCluster(b.Cluster); err != nil {
		return b, err
	}
	return b, m.gossip.UpdateMeta(m.gossipMeta())
}

// newClusterMembership returns the founder's membership in a new cluster with a random id and hash
// seed.
func (m *Member) newClusterMembership() Membership {
	var random [24]byte
	_, _ = rand.Read(random[:]) // documented never to fail
	b := Membership{
		Name: m.cfg.Settings.ClusterName, Partitions: uint16(m.cfg.Settings.Partitions),
		HashSeed: binary.BigEndian.Uint64(random[16:]), Replica: meta.FirstReplica, Founder: true,
	}
	copy(b.Cluster[:], random[:16])
	return b
}

// joinCluster sends join requests to the members that gossip shows, in turn, until one accepts.
func (m *Member) joinCluster(ctx context.Context, seeds []string) (Membership, error) {
	loggedAt, last := time.Time{}, error(nil)
	seedFailures := joinFailures{since: time.Now()}
	tlsFailures := seedFailures
	m.contactAll(ctx, seeds)
	for {
		if seedFailures.lasts(len(seeds) > 0 && len(m.gossip.Members()) <= 1, func() (bool, error) { return m.probeGossip(ctx, seeds) }) {
			return Membership{}, fmt.Errorf("%w: --join: %w%s", ErrRefused, seedFailures.lastErr, joinRemedy(seedFailures.lastErr))
		}
		all := m.joinCandidates(ctx, seeds)
		if slices.ContainsFunc(all, func(x gossip.Member) bool { return x.Cluster != all[0].Cluster }) {
			all, last = nil, fmt.Errorf("--join names several clusters: %s: stop the nodes of the wrong cluster, or leave them out of --join", describeClusters(all))
		}
		for _, member := range all {
			b, err := m.requestJoin(ctx, member)
			if errors.Is(err, errNameTaken) && m.cfg.Settings.Replace {
				err = fmt.Errorf("its version does not know --replace: run `waystation remove %s`, and this node joins", m.cfg.Settings.Name)
			}
			if errors.Is(err, errNameTaken) && m.useNextDefaultName() {
				b, err = m.requestJoin(ctx, member)
			}
			if err == nil || errors.Is(err, ErrRefused) && !errors.Is(err, errNameTaken) {
				return b, err
			}
			if errors.Is(err, errNameTaken) && m.cfg.Settings.Given("name") {
				return b, err
			}
			last = fmt.Errorf("%s at %s: %w", member.Name, member.Peer, err)
		}
		if tlsFailures.lasts(len(all) > 0 && last != nil, func() (bool, error) { return m.probeTLS(ctx, all) }) {
			return Membership{}, fmt.Errorf("%w: %w", ErrRefused, tlsFailures.lastErr)
		}
		if time.Since(loggedAt) > joinLogInterval {
			loggedAt = time.Now()
			m.log.Info("waiting to join a cluster", "join", seeds, "last", errors.Join(last, seedFailures.lastErr, tlsFailures.lastErr))
		}
		if !cadence.Sleep(ctx, joinRetryInterval) {
			if last == nil {
				last = errors.Join(errors.New("no node that is part of a cluster was seen"), seedFailures.lastErr)
			}
			return Membership{}, fmt.Errorf("join %v: %w (%w)", seeds, ctx.Err(), errors.Join(last, tlsFailures.lastErr))
		}
	}
}

func (m *Member) requestJoin(ctx context.Context, member gossip.Member) (Membership, error) {
	peer, err := m.pool.Peer(member.Node.String(), member.Peer)
	if err != nil {
		return Membership{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	self := m.nodeProto()
	self.FeatureMin = feature.Oldest // a cluster below it refuses the node, instead of gaining a member that cannot serve
	response, err := peer.Join(ctx, &peerv1.JoinRequest{
		Node: self, ClusterName: m.cfg.Settings.ClusterName, Replace: m.cfg.Settings.Replace, AdminKeyProof: m.adminKeyProof(),
	})
	if err != nil {
		switch status.Code(err) {
		case codes.AlreadyExists:
			return Membership{}, fmt.Errorf("%w: %w: %s", ErrRefused, errNameTaken, status.Convert(err).Message())
		case codes.FailedPrecondition, codes.PermissionDenied, codes.InvalidArgument, codes.ResourceExhausted:
			return Membership{}, fmt.Errorf("%w: %s", ErrRefused, status.Convert(err).Message())
		}
		return Membership{}, err
	}
	b := Membership{
		Name: response.GetClusterName(), Partitions: uint16(response.GetPartitions()), HashSeed: response.GetHashSeed(),
		Replica: storage.ReplicaID(response.GetMetaReplica()),
	}
	if copy(b.Cluster[:], response.GetClusterId()) != len(b.Cluster) || b.Cluster.IsZero() || b.Replica == 0 || b.Partitions == 0 {
		return Membership{}, fmt.Errorf("%s answered without a cluster", member.Name)
	}
	m.log.Info("joined the cluster", "cluster", b.Cluster, "name", b.Name, "by", member.Name)
	return b, nil
}

var errNameTaken = errors.New("name taken")

// useNextDefaultName gives the node the next default name: the second node on a machine is host-2.
// It returns false if the user set --name.
func (m *Member) useNextDefaultName() bool {
	if m.cfg.Settings.Given("name") {
		return false
	}
	m.renameCount++
	if m.renameCount == 1 {
		m.baseName = m.cfg.Settings.Name
	}
	m.cfg.Settings.Name = fmt.Sprintf("%s-%d", m.baseName, m.renameCount+1)
	return true
}

// Self returns the record that meta should store for this node.
func (m *Member) Self() meta.Node {
	s := m.cfg.Settings
	return meta.Node{
		ID: m.cfg.Identity.Node, Name: s.Name, Boot: m.cfg.Identity.Boot, Life: m.cfg.Identity.Life,
		Addresses: m.cfg.Addresses, Zone: s.Zone, Version: version.String(), Features: meta.Supported(),
	}
}

func (m *Member) nodeProto() *peerv1.Node {
	n := m.Self()
	return &peerv1.Node{
		NodeId: slices.Clone(n.ID[:]), Name: n.Name, Boot: n.Boot, Life: n.Life,
		GrpcAddress: n.Addresses.GRPC, HttpAddress: n.Addresses.HTTP, PeerAddress: n.Addresses.Peer, GossipAddress: n.Addresses.Gossip,
		Zone: n.Zone, Version: n.Version, Format: m.cfg.Format, FeatureMin: n.Features.Min, FeatureMax: n.Features.Max,
	}
}

func nodeFromProto(p *peerv1.Node) (meta.Node, error) {
	n := meta.Node{
		Name: p.GetName(), Boot: p.GetBoot(), Life: p.GetLife(), Zone: p.GetZone(), Version: p.GetVersion(),
		Addresses: meta.Addresses{GRPC: p.GetGrpcAddress(), HTTP: p.GetHttpAddress(), Peer: p.GetPeerAddress(), Gossip: p.GetGossipAddress()},
		Features:  meta.Features{Min: p.GetFeatureMin(), Max: p.GetFeatureMax()},
	}
	if len(p.GetNodeId()) != len(identity.NodeID{}) {
		return n, errors.New("node_id: must be 16 bytes")
	}
	copy(n.ID[:], p.GetNodeId())
	return n, nil
}
