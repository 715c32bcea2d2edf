package view

import (
	"bytes"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// TenantRestraint returns a tenant's pause and hold. It reads nothing for a group that has never had a limit, a hold or a paused tenant.
func (m *View) TenantRestraint(id record.GroupID, tenant string) (record.Restraint, error) {
	g := m.state.Group(id)
	if g == nil || g.Account == nil || g.Cfg.FairBy == "" {
		return record.Restraint{}, nil
	}
	var t record.Tally
	_, err := m.state.GetRecord(m.state.Keys.Tally(id, g.TallyName(tenant)), t.Decode)
	return t.Restraint, err
}

// RestrainedTenant returns a lane's tenant if that is held or paused, and otherwise "". named is the lane's LaneInfo.Tenant.
func (m *View) RestrainedTenant(id record.GroupID, repo, named string, now int64) (string, error) {
	g := m.state.Group(id)
	if g == nil || g.Account == nil {
		return "", nil
	}
	tenant := g.Cfg.TenantOf(repo, named)
	if x, err := m.TenantRestraint(id, tenant); err != nil || !x.Applies(now) {
		return "", err
	}
	return tenant, nil
}

// TalliedTenants returns up to limit tenants of a group that have a tally: they use a limit, or are held or paused.
// It continues after the given tenant, unless that is "".
func (m *View) TalliedTenants(id record.GroupID, after string, limit int) (tenants []string, err error) {
	prefix := bytes.Clone(m.state.Keys.GroupPrefix(record.TableTally, id))
	from := prefix
	if g := m.state.Group(id); g != nil && after != "" {
		from = append(bytes.Clone(m.state.Keys.Tally(id, g.TallyName(after))), 0)
	}
	err = state.ScanChecked(m.state.Reader.Scan, from, storage.PrefixEnd(prefix), func(k, _ []byte) (bool, error) {
		name, _, ok := record.SplitRepo(k[len(prefix):])
		if !ok {
			return false, state.Corrupt(k, "tally")
		}
		tenants = append(tenants, namespace.Plain(string(name)))
		return len(tenants) < limit, nil
	})
	return tenants, err
}

// TenantLanes returns the repositories, of the next `limit` after the given plain name, in which a tenant has unsettled packets or dead
// letters. If tenant is "", all tenants are meant. next is where to continue, or "" at the end.
func (m *View) TenantLanes(id record.GroupID, tenant, after string, limit int) (repos []string, next string, err error) {
	g, prefix := m.state.Group(id), ""
	if g == nil {
		return nil, "", nil
	}
	if g.Cfg.FairBy == "owner" {
		prefix = tenant
	}
	page, err := m.ReposByName(g.Namespace.Cfg.ID, prefix, after, limit)
	defer m.state.Repos.Trim()
	for i := 0; i < len(page) && err == nil; i++ {
		var has bool
		if has, err = m.hasWorkOf(g, page[i].Name, tenant); has {
			repos = append(repos, page[i].Name)
		}
	}
	if len(page) == limit {
		next = namespace.Plain(page[limit-1].Name)
	}
	return repos, next, err
}

func (m *View) hasWorkOf(g *state.Group, repo, tenant string) (bool, error) {
	if !g.TakesRepo(repo) {
		return false, nil
	}
	r, l, err := m.state.LoadRepoLane(g, []byte(repo))
	if err != nil || tenant != "" && g.Cfg.TenantOf(repo, l.Tenant) != tenant {
		return false, err
	}
	if state.HasAnyWaiting(r, l) {
		return true, nil
	}
	c := m.beginCount(g, r, l)
	if !c.DeadDone() {
		err = m.countDead(&c, 1)
	}
	return c.Dead > 0, err
}

// IsPurged reports whether a lane has no packet left that the purge removes.
func (m *View) IsPurged(x *record.Mark, repo string) (bool, error) {
	g, would := m.state.Group(x.Group), false
	if g == nil {
		return true, nil
	}
	defer m.state.Repos.Trim()
	r, l, err := m.state.LoadRepoLane(g, []byte(repo))
	for priority := record.Priority(0); priority < record.Priorities && err == nil && !would; priority++ {
		would, err = m.state.PassesHead(x, g, r, l, priority)
	}
	return !would, err
}
