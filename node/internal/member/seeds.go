package member

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
)

// keepJoining makes gossip look for other nodes whenever this node is alone: at the --join
// addresses, on this machine, and at the addresses recorded in meta.
func (m *Member) keepJoining(seeds []string) {
	m.seeds.Store(&seeds)
	m.gossip.KeepJoiningFrom(func(ctx context.Context) []string {
		out := slices.Clone(*m.seeds.Load())
		if m.cfg.LocalSeeds != nil {
			out = append(out, m.cfg.LocalSeeds(ctx)...)
		}
		for _, n := range m.attachedView().Members() {
			if n.ID != m.cfg.Identity.Node && n.Addresses.Gossip != "" {
				out = append(out, n.Addresses.Gossip)
			}
		}
		slices.Sort(out)
		return slices.Compact(out)
	})
	m.tasks.Go(func() { joinEachName(m.ctx, seeds, m.gossip.Join) })
}

// The first and the longest wait of joinEachName.
const (
	minNameRetry = 2 * time.Second
	maxNameRetry = time.Minute
)

// joinEachName joins every seed that has a host name, until each has answered once or ctx ends. Gossip
// stops at the first node that it finds. Where names resolve late, as in Kubernetes, four or more
// nodes could so end up in two groups that never meet.
func joinEachName(ctx context.Context, seeds []string, join func(context.Context, []string) (int, error)) {
	left := slices.DeleteFunc(slices.Clone(seeds), func(seed string) bool {
		_, err := netip.ParseAddrPort(seed)
		return err == nil
	})
	for wait := minNameRetry; len(left) > 0; wait = min(wait*3/2, maxNameRetry) {
		if !cadence.Sleep(ctx, wait) {
			return
		}
		left = slices.DeleteFunc(left, func(seed string) bool {
			ctx, cancel := context.WithTimeout(ctx, seedProbeTimeout)
			defer cancel()
			_, err := join(ctx, []string{seed})
			return err == nil || errors.Is(err, gossip.ErrSelf)
		})
	}
}

// contactAll asks every seed for its members, and waits briefly for the answers. Otherwise a new node would join the cluster that answers
// first, and never notice a second one.
func (m *Member) contactAll(ctx context.Context, seeds []string) {
	var asking sync.WaitGroup
	for _, seed := range seeds {
		asking.Go(func() { _, _ = m.probeGossip(ctx, []string{seed}) }) // joinCluster reports lasting failures
	}
	asking.Wait()
}

// joinCandidates returns the members to send a join request to. If gossip shows several clusters,
// it returns only the members at the --join addresses.
func (m *Member) joinCandidates(ctx context.Context, seeds []string) (out []gossip.Member) {
	clusters := map[meta.ClusterID]bool{}
	for _, x := range m.gossip.Members() {
		if !x.Self && !x.Cluster.IsZero() && x.Peer != "" {
			out, clusters[x.Cluster] = append(out, x), true
		}
	}
	if len(clusters) < 2 || len(seeds) == 0 {
		return out
	}
	named := resolveAll(ctx, seeds)
	return slices.DeleteFunc(out, func(x gossip.Member) bool { return !named[x.Address] })
}

// resolveAll resolves addresses, and skips those that fail.
func resolveAll(ctx context.Context, addresses []string) map[netip.AddrPort]bool {
	ctx, cancel := context.WithTimeout(ctx, rejoinTimeout) // a name server that hangs must not hold up a start
	defer cancel()
	out := map[netip.AddrPort]bool{}
	for _, a := range addresses {
		host, port, err := net.SplitHostPort(a)
		if err != nil {
			continue
		}
		number, err := net.DefaultResolver.LookupPort(ctx, "tcp", port)
		if err != nil {
			continue
		}
		ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err != nil {
			continue
		}
		for _, ip := range ips {
			out[netip.AddrPortFrom(ip.Unmap(), uint16(number))] = true
		}
	}
	return out
}

const (
	// A new node gives up after all addresses have refused it for giveUpAfter, because wrong keys
	// and names do not fix themselves. seedProbeTimeout limits one probe.
	giveUpAfter      = 3 * time.Second
	seedProbeTimeout = 3 * time.Second
)

// joinFailures tracks an uninterrupted series of permanent join failures.
type joinFailures struct {
	since, lastProbe time.Time
	lastErr          error
}

// The lasts method reports whether every probe has found a permanent failure to join, for the time giveUpAfter. It probes at most
// once a second. If the caller does not suspect a permanent failure, that time starts again without a probe.
func (v *joinFailures) lasts(suspected bool, probe func() (permanent bool, err error)) bool {
	if !suspected {
		v.since, v.lastErr = time.Now(), nil
		return false
	}
	if time.Since(v.lastProbe) < time.Second {
		return false
	}
	v.lastProbe = time.Now()
	permanent, err := probe()
	if v.lastErr = err; !permanent {
		v.since = time.Now()
	}
	return time.Since(v.since) >= giveUpAfter
}

// probeGossip tries to join the seeds. The failure is permanent if every seed is this node itself or
// refuses to gossip with it.
func (m *Member) probeGossip(ctx context.Context, seeds []string) (permanent bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, seedProbeTimeout)
	defer cancel()
	_, err = m.gossip.Join(ctx, seeds)
	return isPermanent(err), err
}

// probeTLS reports whether TLS settings prevent the connection to every candidate. The error gives the reason.
func (m *Member) probeTLS(ctx context.Context, candidates []gossip.Member) (permanent bool, why error) {
	for _, x := range candidates {
		err := m.pool.Diagnose(ctx, x.Peer)
		if err == nil {
			return false, nil
		}
		why = errors.Join(why, err)
	}
	return true, why
}

// isPermanent reports whether a retry cannot fix err. For a joined error this must hold for every
// part.
func isPermanent(err error) bool {
	if list, ok := err.(interface{ Unwrap() []error }); ok {
		all := list.Unwrap()
		return len(all) > 0 && !slices.ContainsFunc(all, func(err error) bool { return !isPermanent(err) })
	}
	return isAny(err, gossip.ErrSelf, gossip.ErrClusterName, gossip.ErrKey, gossip.ErrCopied)
}

// isAny reports whether err matches one of targets.
func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// joinRemedy returns advice for the errors that do not already name a flag.
func joinRemedy(err error) string {
	switch {
	case errors.Is(err, gossip.ErrSelf):
		return ": name another node's gossip address, or found a cluster with --join none"
	case errors.Is(err, gossip.ErrKey):
		return ": give all nodes the same --gossip-key-file"
	}
	return ""
}
