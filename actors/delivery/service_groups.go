package delivery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/reponame"
)

// CheckGroup returns a *refuse.Refusal if name is not a valid plain name of a group.
func CheckGroup(name string) error {
	if name == "" || len(name) > maxGroupName || !utf8.ValidString(name) {
		return refuse.Invalid("group", "must be 1 to 128 bytes of UTF-8")
	}
	return nil
}

// CheckNewGroup is CheckGroup with the stricter rules for a new group. A line break or a trailing
// blank, as scripts leave them, would create a second group that gets all packets again.
func CheckNewGroup(name string) error {
	if err := CheckGroup(name); err != nil {
		return err
	}
	if apikey.Contains(name) { // metrics and listings show a group's name
		return refuse.Invalid("group", "contains a key: give the key with WAYSTATION_KEY or --key-file, and name the group here")
	}
	if _, err := reponame.Canonical(name); err == nil { // the same rule for blanks and control characters as for repositories
		return nil
	}
	remedy := "use only visible characters"
	if better := reponame.Nearest(name); better != "" {
		remedy = fmt.Sprintf("write %q", better)
	}
	return refuse.Invalid("group", fmt.Sprintf("%q starts or ends with a blank, or contains a control character, which is not allowed for a new group: %s", name, remedy))
}

// awaitGroup returns an existing group once it is active. If limit is not 0, it waits at most that long.
func (d *Service) awaitGroup(ctx context.Context, name string, limit time.Duration) (*consumerGroup, error) {
	if err := CheckGroup(namespace.Plain(name)); err != nil {
		return nil, err
	}
	if cfg, ok := d.groupSource.Group(name); ok {
		return d.groupFor(cfg)
	}
	waiting := ctx
	if limit > 0 {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	cfg, err := d.groupSource.AwaitGroup(waiting, name)
	if limit > 0 && errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return nil, refusedGroupTimeout
	} else if err != nil {
		return nil, err
	}
	return d.groupFor(cfg)
}

// activeGroup returns an existing, active group, or a refusal.
func (d *Service) activeGroup(name string) (*consumerGroup, error) {
	if err := CheckGroup(namespace.Plain(name)); err != nil {
		return nil, err
	}
	cfg, ok := d.groupSource.Group(name)
	if !ok {
		if why := d.groupSource.Missing(name); why != nil {
			return nil, why
		}
		return nil, refusedInactive
	}
	return d.groupFor(cfg)
}

// GroupID returns the id of an active group, or a *refuse.Refusal.
func (d *Service) GroupID(name string) (repository.GroupID, error) {
	g, err := d.activeGroup(name)
	if err != nil {
		return 0, err
	}
	return g.id, nil
}

// groupFor returns this node's state for the group, and updates the group's settings if cfg is newer. It fails once Stop has been called.
func (d *Service) groupFor(cfg repository.GroupConfig) (*consumerGroup, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil, refuse.Stopping
	}
	g := d.groupsByID[cfg.ID]
	if g == nil {
		g = newConsumerGroup(d, cfg)
		d.groupsByID[cfg.ID] = g
	}
	if old := g.cfg.Load(); old.Version < cfg.Version {
		g.setConfig(&cfg)
	}
	return g, nil
}

// knownGroup returns the group with the given id, or nil if the group has not been used on this node.
func (d *Service) knownGroup(id repository.GroupID) *consumerGroup {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.groupsByID[id]
}

// allGroups lists the groups that have state on this node.
func (d *Service) allGroups() []*consumerGroup {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.allGroupsLocked()
}

// allGroupsLocked is allGroups for a caller that holds d.mu.
func (d *Service) allGroupsLocked() []*consumerGroup {
	return slices.AppendSeq(make([]*consumerGroup, 0, len(d.groupsByID)), maps.Values(d.groupsByID))
}

// UpdateGroup applies a group's new settings at once, if the group has state on this node.
func (d *Service) UpdateGroup(cfg repository.GroupConfig) {
	d.updateSettings([]repository.GroupConfig{cfg})
	if g := d.knownGroup(cfg.ID); g != nil {
		g.variants.refresh()
	}
	for _, pl := range d.liveLeaders() {
		if pl.isLeading() {
			pl.reviewLimits([]repository.GroupConfig{cfg})
		}
	}
}

// updateSettings applies the settings in list that are newer than the known ones.
func (d *Service) updateSettings(list []repository.GroupConfig) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range list {
		if g := d.groupsByID[c.ID]; g != nil && g.cfg.Load().Version < c.Version {
			g.setConfig(&c)
		}
	}
}

// refreshVariants updates the routes of all variants, whose workers may have been absent for too
// long. It does so at most once a second.
func (d *Service) refreshVariants() {
	now, at := int64(d.mono()), d.nextVariantCheck.Load()
	if now < at || !d.nextVariantCheck.CompareAndSwap(at, now+int64(time.Second)) {
		return
	}
	for _, g := range d.allGroups() {
		if g.cfg.Load().Variant.Name != "" || g.variants.Splits() {
			g.variants.refresh()
		}
	}
}

// UnusedFor returns how long the group has had no session on this node. ok is false if it has had none
// since the start.
func (d *Service) UnusedFor(id repository.GroupID) (idle time.Duration, ok bool) {
	g := d.knownGroup(id)
	if g == nil {
		return 0, false
	}
	g.mu.Lock()
	sessions := len(g.sessions) // connected, or holding leases
	g.mu.Unlock()
	if sessions > 0 {
		return 0, true
	}
	at := g.usedMs.Load()
	return d.mono() - time.Duration(at)*time.Millisecond, at > 0
}

// ForgetGroup ends the sessions of a deleted group. Settlements of their leases are refused as stale.
// A second caller waits for the first, so that a request to delete the group returns only after its sessions have ended.
// Set recreated to true if a new group has the same name. The sessions then end with UNAVAILABLE, so workers reconnect.
func (d *Service) ForgetGroup(id repository.GroupID, recreated bool) {
	d.forgetMu.Lock()
	defer d.forgetMu.Unlock()
	d.mu.Lock()
	g := d.groupsByID[id]
	delete(d.groupsByID, id)
	d.mu.Unlock()
	if g == nil {
		return
	}
	for _, pl := range d.liveLeaders() {
		pl.mu.Lock()
		if w := pl.windows[id]; w != nil {
			pl.closeWindowLocked(w)
		}
		b := pl.borrowers[id]
		delete(pl.borrowers, id)
		delete(pl.lenders, repository.Pool{Group: id})
		pl.mu.Unlock()
		b.wake()
	}
	if recreated {
		g.endSessions(refusedRecreated)
	} else {
		g.endSessions(refusedDeleted)
	}
	g.schedule(g.scheduler.RecheckTenants) // ends its waiting claims
	d.workers.removeGroup(id)
	d.deleteSeries(g.cfg.Load().Name)
}

// deleteSeries deletes the metrics of a deleted group, unless a new group of that name has taken them over.
func (d *Service) deleteSeries(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, g := range d.groupsByID {
		if g.cfg.Load().Name == name {
			return
		}
	}
	d.metrics.deleteGroup(name)
}
