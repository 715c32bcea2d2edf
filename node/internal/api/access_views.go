package api

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
)

// This file has the calls whose answers depend on the caller.

// DescribeCluster returns the cluster's nodes and partitions. A key limited to one namespace gets only the data that clients need: the
// nodes, their features and the leaders. Such a key gets no information about other namespaces or about the machines.
func (c *Calls) DescribeCluster(ctx context.Context, _ *waystationv1.DescribeClusterRequest) (*waystationv1.DescribeClusterResponse, error) {
	all := c.cluster.Describe(ctx)
	if all == nil {
		return &waystationv1.DescribeClusterResponse{}, nil
	}
	if !access.FromContext(ctx).Undecided() { // clients take the namespace for their packets from this answer
		all.Namespace = namespace.FromContext(ctx).Name
	}
	if !access.FromContext(ctx).Confined() {
		return all, nil
	}
	out := &waystationv1.DescribeClusterResponse{
		ClusterId: all.GetClusterId(), Name: all.GetName(), HashSeed: all.GetHashSeed(), KeysRequired: all.GetKeysRequired(), Namespace: all.GetNamespace(),
		FeatureLevel: all.GetFeatureLevel(), SupportedFeatureLevel: all.GetSupportedFeatureLevel(),
	}
	for _, n := range all.GetNodes() {
		state := n.GetState()
		if !slices.Contains([]string{"starting", "draining", "down"}, state) { // it may describe a problem
			state = "up"
		}
		out.Nodes = append(out.Nodes, &waystationv1.Node{
			Id: n.GetId(), Name: n.GetName(), State: state, Leaders: n.GetLeaders(), Replicas: n.GetReplicas(),
			Addresses: &waystationv1.Addresses{Grpc: n.GetAddresses().GetGrpc(), Http: n.GetAddresses().GetHttp()},
		})
	}
	for _, p := range all.GetPartitions() {
		out.Partitions = append(out.Partitions, &waystationv1.Partition{Id: p.GetId(), Leader: p.GetLeader(), Voters: p.GetVoters(), DurableCopies: p.GetDurableCopies()})
	}
	return out, nil
}

// seesAllGroups reports whether a caller may see groups for which it does not work.
func seesAllGroups(caller *access.Caller, withCounts bool) bool {
	return caller.Has(access.Monitor) || !withCounts && caller.Has(access.Read)
}

// visibleGroups removes the groups that the caller may not see.
func visibleGroups(ctx context.Context, list []*waystationv1.Group, withCounts bool) []*waystationv1.Group {
	caller := access.FromContext(ctx)
	if seesAllGroups(caller, withCounts) {
		return list
	}
	return slices.DeleteFunc(list, func(g *waystationv1.Group) bool { return !caller.WorksFor(g.GetName()) })
}

// checkGroupVisible refuses a call about a group that the caller may not see.
func checkGroupVisible(ctx context.Context, group string, withCounts bool) error {
	if caller := access.FromContext(ctx); !seesAllGroups(caller, withCounts) {
		return caller.CheckGroup(group)
	}
	return nil
}

// VisibleGroup returns a group if the caller may see it. If withCounts is set, the caller must also be allowed to see its counts.
func (c *Calls) VisibleGroup(ctx context.Context, name string, withCounts bool) (*waystationv1.Group, error) {
	if err := checkGroupVisible(ctx, name, withCounts); err != nil {
		return nil, err
	}
	return c.groupNamed(ctx, name)
}

// ResolveGroup returns a group's settings to a caller that may see the group, or may publish a packet that the group takes.
func (c *Calls) ResolveGroup(ctx context.Context, q *waystationv1.ResolveGroupRequest) (*waystationv1.ResolveGroupResponse, error) {
	caller := access.FromContext(ctx)
	if seesAllGroups(caller, false) || caller.WorksFor(q.GetName()) {
		return c.cluster.ResolveGroup(ctx, q)
	}
	if !caller.Has(access.Publish) {
		return nil, caller.CheckGroup(q.GetName())
	}
	resp, err := c.cluster.ResolveGroup(ctx, q)
	if err == nil {
		err = caller.CheckReachesGroup(q.GetName(), resp.GetGroup().GetSettings().GetRepos())
	}
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// missingGroup returns err if it says that a group does not exist, and nil otherwise.
func missingGroup(err error) *refuse.Refusal {
	if r, ok := errors.AsType[*refuse.Refusal](err); ok && r.Code == refuse.CodeNotFound && r.Field == "group" {
		return r
	}
	return nil
}

// withoutErrorTexts removes what workers have written, which may quote a packet, for a caller that may not
// read contents.
func withoutErrorTexts(r *waystationv1.GetRepositoryResponse) {
	for _, g := range r.GetGroups() {
		if s := g.GetStatus(); s != nil {
			s.Text = diagnosis.WithoutErrors(diagnosis.Reason(s.GetReason()), s.GetText(), g.GetLastError() != "")
		}
		g.LastError = ""
	}
}

// GetNamespace returns a namespace's settings, and how much it stores.
func (s managedService) GetNamespace(ctx context.Context, q *waystationv1.GetNamespaceRequest) (*waystationv1.GetNamespaceResponse, error) {
	if caller := access.FromContext(ctx); caller.Confined() {
		if _, err := caller.OwnNamespace(q.GetName()); err != nil {
			return nil, err
		}
	}
	return s.management.GetNamespace(ctx, q)
}

// ListNamespaces returns the namespaces, sorted by name. A confined caller sees only those that it may use.
func (s managedService) ListNamespaces(ctx context.Context, q *waystationv1.ListNamespacesRequest) (*waystationv1.ListNamespacesResponse, error) {
	caller, out := access.FromContext(ctx), &waystationv1.ListNamespacesResponse{}
	if !caller.Confined() {
		return s.management.ListNamespaces(ctx, q)
	}
	for _, name := range caller.Namespaces() {
		if !strings.HasPrefix(name, q.GetPrefix()) {
			continue
		}
		own, err := s.management.GetNamespace(ctx, &waystationv1.GetNamespaceRequest{Name: name})
		if err != nil {
			return nil, err
		}
		out.Namespaces = append(out.Namespaces, own.GetNamespace())
	}
	return out, nil
}

// ListSignIns returns the issuers at which people can sign in.
func (c *Calls) ListSignIns(context.Context, *waystationv1.ListSignInsRequest) (_ *waystationv1.ListSignInsResponse, err error) {
	out := &waystationv1.ListSignInsResponse{}
	if c.gate != nil {
		out.Options, err = c.gate.SignInOptions()
	}
	return out, err
}

// ListAudit returns a page of audit records.
func (s managedService) ListAudit(ctx context.Context, q *waystationv1.ListAuditRequest) (*waystationv1.ListAuditResponse, error) {
	if q.GetAll() {
		if err := access.FromContext(ctx).CheckCluster(); err != nil {
			return nil, err
		}
	}
	return s.management.ListAudit(ctx, q)
}

// ListGroups lists the consumer groups. It first catches up with meta, because clients treat an unlisted group as nonexistent.
func (c *Calls) ListGroups(ctx context.Context, q *waystationv1.ListGroupsRequest) (*waystationv1.ListGroupsResponse, error) {
	if err := access.FromContext(ctx).CatchUp(ctx); err != nil {
		return nil, err
	}
	if c.management != nil && (q.GetCounts() || SelectsGroupsPage(q)) {
		if caller := access.FromContext(ctx); q.GetCounts() && !caller.Has(access.Monitor|access.Work) {
			return nil, caller.Deny("counts", "need the permission monitor, which %s lacks", caller.Key().Title())
		}
		resp, err := c.management.ListGroups(ctx, q)
		if err == nil && !SelectsGroupsPage(q) { // a paged response already contains only the visible groups
			resp.Groups = visibleGroups(ctx, resp.GetGroups(), true)
		}
		return resp, err
	}
	list, err := c.cluster.Groups(ctx, q.GetName())
	return &waystationv1.ListGroupsResponse{Groups: visibleGroups(ctx, list, false)}, err
}

// SelectsGroupsPage reports whether a request is for one page of the groups, with their counts and flow.
func SelectsGroupsPage(q *waystationv1.ListGroupsRequest) bool {
	return q.GetBy() != "" || q.GetContains() != "" || q.GetLimit() != 0 || q.GetOffset() != 0
}

// GetGroupHistory returns a group's current counts and rates, its traffic in the last hour, and a forecast.
func (s managedService) GetGroupHistory(ctx context.Context, q *waystationv1.GetGroupHistoryRequest) (*waystationv1.GetGroupHistoryResponse, error) {
	if err := checkGroupVisible(ctx, q.GetGroup(), true); err != nil {
		return nil, err
	}
	return s.management.GetGroupHistory(ctx, q)
}
