package gossip

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

// joinTimeout limits one attempt to join a whole list of addresses.
const joinTimeout = 30 * time.Second

// Join resolves the addresses (host or host:port), exchanges member lists with each, and returns
// how many it reached. If it reached none, the error joins the cause for each address:
// ErrClusterName, ErrKey, ErrNotGossipPort, ErrCopied, a network error, or ErrSelf (only if every
// address is this node).
func (g *Gossip) Join(ctx context.Context, addresses []string) (int, error) {
	if len(addresses) == 0 {
		return 0, errors.New("join: no address")
	}
	var errs []error
	reached, seen := 0, map[netip.AddrPort]bool{}
	for _, name := range addresses {
		found, err := g.lookup(ctx, name)
		if err != nil {
			g.metrics.countJoin(err)
			errs = append(errs, fmt.Errorf("join %s: %w", name, err))
		}
		for _, at := range found {
			if seen[at] {
				continue
			}
			seen[at] = true
			err := g.joinOne(ctx, at)
			g.metrics.countJoin(err)
			if err != nil {
				errs = append(errs, fmt.Errorf("join %s: %w", describeAddress(name, at), err))
				continue
			}
			reached++
		}
	}
	if reached > 0 {
		return reached, nil
	}
	return 0, combineJoinErrors(errs)
}

// describeAddress returns an address as the user wrote it, followed by the resolved address if that
// differs.
func describeAddress(name string, at netip.AddrPort) string {
	if at.String() == name {
		return name
	}
	return fmt.Sprintf("%s (%s)", name, at)
}

// combineJoinErrors joins errs, and omits ErrSelf unless there is no other error. A seed list that
// all nodes share naturally contains this node.
func combineJoinErrors(errs []error) error {
	others := slices.DeleteFunc(slices.Clone(errs), func(err error) bool { return errors.Is(err, ErrSelf) })
	if len(others) == 0 {
		return errors.Join(errs...)
	}
	return errors.Join(others...)
}

func (g *Gossip) lookup(ctx context.Context, name string) ([]netip.AddrPort, error) {
	host, port, err := splitPort(name)
	if err != nil {
		return nil, err
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.AddrPort{netip.AddrPortFrom(ip.Unmap(), port)}, nil
	}
	found, err := g.config.Resolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, fmt.Errorf("look up %s: %w", host, err)
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("look up %s: no address", host)
	}
	out := make([]netip.AddrPort, len(found))
	for i, ip := range found {
		out[i] = netip.AddrPortFrom(ip.Unmap(), port)
	}
	return out, nil
}

func splitPort(name string) (string, uint16, error) {
	if _, err := netip.ParseAddr(name); err == nil {
		return name, DefaultPort, nil
	}
	host, text, err := net.SplitHostPort(name)
	if err != nil {
		if bad, ok := errors.AsType[*net.AddrError](err); ok && bad.Err == "missing port in address" && name != "" {
			return name, DefaultPort, nil
		}
		return "", 0, err
	}
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 {
		return "", 0, fmt.Errorf("port %q: want 1 to 65535", text)
	}
	return host, uint16(port), nil
}

func (g *Gossip) joinOne(ctx context.Context, at netip.AddrPort) error {
	if err := g.checkPeer(ctx, at); err != nil {
		return err
	}
	done := make(chan error, 1)
	g.lifecycleMu.Lock()
	if g.stopped || g.left {
		g.lifecycleMu.Unlock()
		return ErrStopped
	}
	g.tasks.Go(func() {
		_, err := g.list.Join([]string{at.String()})
		done <- err
	})
	g.lifecycleMu.Unlock()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// checkPeer sends a hello to an address, and returns an error if this node cannot gossip with the
// process there.
func (g *Gossip) checkPeer(ctx context.Context, at netip.AddrPort) error {
	if at == g.transport.advertise {
		return ErrSelf
	}
	n := newNonce()
	there, err := g.transport.requestHello(ctx, at.String(), n)
	if err != nil {
		return err
	}
	return checkCompatible(g.ownHello(n), there)
}

// checkCompatible returns an error if the two processes cannot gossip with each other.
func checkCompatible(here, there helloResponse) error {
	switch {
	case here.node == there.node && here.instance == there.instance:
		return ErrSelf
	case here.label != there.label:
		return fmt.Errorf("%w: that node belongs to %q and this one to %q (--cluster-name)", ErrClusterName, there.label, here.label)
	case here.node == there.node:
		return fmt.Errorf("%w: both have the node id %s; run only the original, and give an additional node a new --data-dir", ErrCopied, here.node)
	case len(here.keys) == 0 && len(there.keys) > 0:
		return fmt.Errorf("%w: that node encrypts and this one has no key file", ErrKey)
	case len(here.keys) > 0 && len(there.keys) == 0:
		return fmt.Errorf("%w: this node encrypts and that one has no key file", ErrKey)
	case len(here.keys) > 0 && !slices.Contains(there.keys, here.keys[0]):
		return fmt.Errorf("%w: this node's encryption key (the first in its file) is not in that node's key file", ErrKey)
	case len(here.keys) > 0 && !slices.Contains(here.keys, there.keys[0]):
		return fmt.Errorf("%w: that node's encryption key is not in this node's key file", ErrKey)
	}
	return nil
}

// KeepJoiningFrom tries to join other nodes in the background whenever this node is the only member. Before each
// attempt, it gets the addresses from the given function and resolves their names. The function might, for example, list
// the nodes that run on this machine. It is called on a goroutine of this package, and must return when its context
// ends. If it returns no address, the attempt is skipped. A later call of KeepJoiningFrom replaces the function.
func (g *Gossip) KeepJoiningFrom(source func(context.Context) []string) {
	g.seeds.Store(&source)
	cadence.Wake(g.joinNow)
}

// jitter returns a random duration between 0.5 and 1.5 times d.
func jitter(d time.Duration) time.Duration { return d/2 + rand.N(d+1) }

// joinLoop joins the seeds while this node is alone. Otherwise it reannounces this node if other
// members still list its old address, or periodically contacts a failed member.
func (g *Gossip) joinLoop() {
	p := g.config.joinIntervals()
	changes := g.Subscribe()
	defer changes.Close()
	timer := time.NewTimer(jitter(p.retryFailed))
	defer timer.Stop()
	delay, lastFailure, alone := cadence.Backoff{Min: p.minBackoff, Max: p.maxBackoff}, "", true
	for {
		select {
		case <-g.ctx.Done():
			return
		case <-g.joinNow:
			delay.Reset()
			lastFailure = ""
		case <-changes.C:
			now := g.members.countOthers() == 0
			if now == alone {
				continue
			}
			if alone = now; alone {
				timer.Reset(jitter(p.minBackoff))
			}
			continue
		case <-timer.C:
		}
		next := p.retryFailed
		source := g.seeds.Load()
		switch {
		case g.members.countOthers() > 0 && g.reannouncesLeft.Load() > 0:
			g.reannouncesLeft.Add(-1)
			g.reannounce()
			next = p.reannounce
		case g.members.countOthers() > 0 || source == nil:
			delay.Reset()
			lastFailure = ""
			g.retryFailedMember()
		default:
			lastFailure = g.tryJoin(*source, lastFailure)
			next = delay.Next()
		}
		timer.Reset(jitter(next))
	}
}

// tryJoin makes one attempt to join the seeds. It logs a failure only if the text differs from
// lastFailure, and returns the value for the next call.
func (g *Gossip) tryJoin(source func(context.Context) []string, lastFailure string) string {
	ctx, cancel := context.WithTimeout(g.ctx, joinTimeout)
	defer cancel()
	seeds := source(ctx)
	if len(seeds) == 0 {
		return lastFailure
	}
	n, err := g.Join(ctx, seeds)
	switch {
	case err == nil:
		g.log.Info("joined gossip", "addresses", seeds, "reached", n)
		return ""
	case g.ctx.Err() != nil:
		return lastFailure
	case err.Error() != lastFailure:
		g.log.Warn("no node was reached; retrying", "error", err)
	}
	return err.Error()
}

// retryFailedMember tries to join one failed member at its last address.
func (g *Gossip) retryFailedMember() {
	at, ok := g.failed.pickAddress(rand.Uint64())
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(g.ctx, joinTimeout)
	defer cancel()
	if err := g.joinOne(ctx, at); err != nil {
		g.log.Debug("a failed member is still unreachable", "address", at, "error", err)
	}
}
