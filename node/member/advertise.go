package member

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/waystation/waystation/cluster/gossip"
)

const (
	// lookupTimeout is how long a start waits for a name server, lookupAgain the time between two tries after it.
	lookupTimeout       = 5 * time.Second
	lookupRetryInterval = 5 * time.Second
)

// advertiser finds the IP address of --advertise, which gossip needs. All other addresses are names that the other nodes look up
// each time they connect.
type advertiser struct {
	host     string
	resolver gossip.Resolver
	logger   *slog.Logger
}

// initialAddress returns the address that gossip starts with. Kubernetes may publish a pod's name only once the pod is ready: until the
// host is known, the address that this machine has on the network stands for it, and known is false.
func (a *advertiser) initialAddress(ctx context.Context, bind netip.Addr) (at netip.Addr, known bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, err := a.lookup(ctx)
	if err == nil {
		slices.SortStableFunc(found, func(x, y netip.Addr) int { return cmp.Compare(familyRank(x, bind), familyRank(y, bind)) })
		return found[0], true, nil
	}
	at = bind
	if bind.IsUnspecified() {
		if at, _ = gossip.PrivateAddr(); !at.IsValid() {
			return at, false, fmt.Errorf("%w, and this machine has no address on a network: name a host that there is", err)
		}
	}
	a.logger.Warn("the host of --advertise is not known yet: gossip tells the others this machine's own address until the next start",
		"advertise", a.host, "gossip", at, "err", err)
	return at, false, nil
}

// familyRank orders addresses: gossip that listens on IPv6 only can't be reached by IPv4, otherwise IPv4 comes first.
func familyRank(at, bind netip.Addr) int {
	if at.Is4() == (bind.Is4() || bind.IsUnspecified()) {
		return 0
	}
	return 1
}

func (a *advertiser) lookup(ctx context.Context) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(a.host); err == nil {
		return []netip.Addr{ip.Unmap()}, nil
	}
	found, err := a.resolver.LookupNetIP(ctx, "ip", a.host)
	if err == nil && len(found) == 0 {
		err = fmt.Errorf("lookup %s: no addresses", a.host)
	}
	for i := range found {
		found[i] = found[i].Unmap()
	}
	return found, err
}

// retryLookup looks the host up until it is known, and says so if it is another address than what the others were told.
func (a *advertiser) retryLookup(ctx context.Context, told netip.Addr) {
	tick := time.NewTicker(lookupRetryInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		found, err := a.lookup(ctx)
		switch {
		case err != nil:
		case slices.Contains(found, told):
			a.logger.Info("the host of --advertise is known now", "advertise", a.host, "address", told)
			return
		default:
			a.logger.Error("the host of --advertise has another address than gossip told the others: restart this node",
				"advertise", a.host, "addresses", found, "gossip", told)
			return
		}
	}
}
