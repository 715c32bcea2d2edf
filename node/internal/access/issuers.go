package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access/trust"
)

// Every node fetches the signing keys of every issuer by itself: regularly, and for a token with an unknown key. It uses them at once, and
// stores a change in meta. So a node that starts while the issuer is down has the keys too.
const (
	// IssuerPrefix begins the name of an issuer's access record.
	IssuerPrefix = meta.ClusterAccessPrefix + "issuer "
	// refetchInterval is also about the time for which a node accepts a key that its issuer has withdrawn.
	// Every outageInterval, an issuer that has failed is tried again if its back-off allows that.
	refetchInterval, outageInterval = time.Minute, 5 * time.Second
	// fetchPause limits the requests to an issuer, because anybody can cause one with an invented token.
	fetchPause = 2 * time.Second
)

// issuer is shared by all tables in which its settings are the same.
type issuer struct {
	*trust.Issuer
	name    string
	fetches *Rounds
}

// IssuerOutage describes an issuer whose documents this node cannot fetch.
type IssuerOutage struct {
	Name string
	*trust.Outage
}

// DecodeIssuer returns the issuer in an access record with its name, or nil if the record is of another kind.
func DecodeIssuer(r *meta.AccessRecord) (name string, _ *peerv1.StoredIssuer, _ error) {
	name, isIssuer := strings.CutPrefix(r.Name, IssuerPrefix)
	if !isIssuer {
		return "", nil, nil
	}
	stored := &peerv1.StoredIssuer{}
	if err := proto.Unmarshal(r.Data, stored); err != nil {
		return "", nil, fmt.Errorf("decode issuer %s: %w", name, err)
	}
	return name, stored, nil
}

func (b *builder) addIssuer(r *meta.AccessRecord) error {
	name, stored, err := DecodeIssuer(r)
	if err != nil {
		return err
	}
	url := stored.GetSettings().GetUrl()
	x := b.old.issuers[url]
	if x == nil || x.name != name || !proto.Equal(x.Settings, stored.GetSettings()) {
		x = &issuer{name: name}
		x.fetches = NewRounds(func() error { return x.Fetch(context.Background()) }, func() time.Duration { return fetchPause })
		if x.Issuer, err = trust.NewIssuer(stored.GetSettings()); err != nil {
			return err
		}
	}
	b.issuers[url] = x
	return x.Adopt(stored.GetDocuments())
}

func (t *table) issuersByName() []*issuer {
	return slices.SortedFunc(maps.Values(t.issuers), func(a, b *issuer) int { return cmp.Compare(a.name, b.name) })
}

// IssuerOutages lists the issuers that this node cannot reach, by name.
func (g *Gate) IssuerOutages() (list []*IssuerOutage) {
	for _, x := range g.current().issuersByName() {
		if o := x.Outage(); o != nil {
			list = append(list, &IssuerOutage{x.name, o})
		}
	}
	return list
}

// SignInOptions lists the issuers at which people can sign in. The error is a *refuse.Refusal.
func (g *Gate) SignInOptions() (list []*waystationv1.SignInOption, _ error) {
	if g.cfg.Cluster.View() == nil {
		return nil, errStarting
	}
	for _, x := range g.current().issuersByName() {
		if o := x.SignInOption(x.name); o != nil {
			list = append(list, o)
		}
	}
	return list, nil
}

// followIssuers fetches the issuers' documents regularly, until ctx ends.
func (g *Gate) followIssuers(ctx context.Context) {
	for next := time.Now(); ; {
		var fetches sync.WaitGroup
		due := !time.Now().Before(next) // by the clock, because an issuer that hangs makes the rounds longer
		if due {
			next = time.Now().Add(refetchInterval)
		}
		for _, x := range g.current().issuers {
			if wasDown := x.Outage() != nil; wasDown || due {
				fetches.Go(func() {
					if err := x.Fetch(ctx); err != nil && !wasDown && ctx.Err() == nil {
						g.cfg.Logger.Warn("an issuer cannot be reached, so its stored signing keys stay in use", slog.String("issuer", x.name), slog.Any("error", err))
					}
					g.Notify() // the maintainer stores what has changed
				})
			}
		}
		if fetches.Wait(); !cadence.Sleep(ctx, outageInterval) {
			return
		}
	}
}

// storeSigningKeys stores the documents that are newer than those in meta. After a failure, the maintainer's next round tries again.
func (m *maintainer) storeSigningKeys(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	for _, x := range m.current().issuers {
		r := m.cfg.Cluster.View().Access.Named(IssuerPrefix + x.name)
		if r == nil {
			continue
		}
		_, stored, err := DecodeIssuer(r)
		newest := x.Keys().Documents
		if err != nil || newest.GetFetchedMs() <= stored.GetDocuments().GetFetchedMs() || !proto.Equal(x.Settings, stored.GetSettings()) {
			continue
		}
		p := meta.PutAccess{Name: r.Name, ID: r.ID, Version: r.Version}
		if p.Data, err = proto.Marshal(&peerv1.StoredIssuer{Settings: x.Settings, Documents: newest}); err == nil {
			_, err = m.cfg.Cluster.PutAccess(ctx, p)
		}
		if err != nil && !errors.Is(err, meta.ErrAccessChanged) {
			m.cfg.Logger.Debug("an issuer's new signing keys are not stored yet", slog.String("issuer", x.name), slog.Any("error", err))
		}
	}
}
