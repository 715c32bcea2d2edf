package apply

import (
	"context"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/check"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

const preferredZonesKey = "preferred_zones"

// wantedZones lists the file's preferred zones. An empty list removes the cluster's preference.
type wantedZones struct {
	line  int
	names []string
}

func (r *reader) zoneNames(p pair) []string {
	faults := len(r.faults.list)
	names := r.list(p)
	if err := check.Zones("preferred", names); err != nil && len(r.faults.list) == faults {
		r.fail(p.key, "%s: %v; write [] for no preference", preferredZonesKey, err)
	}
	return names
}

func (p *planner) compareZones(ctx context.Context, want *wantedZones) error {
	have, err := p.client.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	if err != nil {
		return err
	}
	var known []string
	for _, n := range have.GetNodes() {
		switch {
		case n.GetVersion() == "": // nodes hide their version from a key that is limited to a namespace
			p.faults.add(want.line, "%s belong to the whole cluster: use one of its keys, or remove them from the file", preferredZonesKey)
		case n.GetZone() != "":
			known = append(known, n.GetZone())
		}
	}
	slices.Sort(known)
	if warning := config.UnknownZones(want.names, slices.Compact(known)); warning != "" {
		p.plan.Warnings = append(p.plan.Warnings, warning)
	}
	var fields []FieldChange
	if from, to := zonesText(have.GetPreferredZones()), zonesText(want.names); from != to {
		fields = []FieldChange{{preferredZonesKey, from, to}}
	}
	o := Object{Kind: kindCluster, Name: have.GetName()}
	p.add(o, true, fields, nil, func(ctx context.Context) error {
		_, err := p.client.PreferZones(ctx, &waystationv1.PreferZonesRequest{Zones: want.names})
		return err
	})
	return nil
}

// zonesText formats the names as a YAML list, in their given order. It returns "" for an empty list.
func zonesText(names []string) string {
	if len(names) == 0 {
		return ""
	}
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = quote(name)
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}
