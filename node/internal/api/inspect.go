package api

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/codec"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
)

// ReadLane returns the states that consecutive packets of a repository have in one group, without their contents.
func (c *Calls) ReadLane(ctx context.Context, q *waystationv1.ReadLaneRequest) (*waystationv1.ReadLaneResponse, error) {
	repo, reads, err := c.resolveVisible(ctx, q.GetRepoId())
	if err != nil {
		return nil, err
	}
	out := &waystationv1.ReadLaneResponse{}
	local, err := c.callLeaderOf(ctx, repo, waystationv1.Waystation_ReadLane_FullMethodName,
		&waystationv1.ReadLaneRequest{RepoId: repo, Group: q.GetGroup(), From: q.GetFrom(), Limit: q.GetLimit()}, out)
	if local {
		out, err = c.delivery.Lane(ctx, query.LaneQuery{Repo: repo, Group: q.GetGroup(), From: repository.Seq(q.GetFrom()), Limit: q.GetLimit()})
	}
	if err != nil {
		return nil, explainUnordered(ctx, c.unorderedIndex(), repo, err)
	}
	if !reads {
		for _, p := range out.GetPackets() {
			p.PacketId, p.Kind, p.LastError = "", "", ""
		}
	}
	return out, nil
}

// SearchPackets finds a text in one repository's stored packets and dead letters, and then in the unordered packets of its name.
func (c *Calls) SearchPackets(ctx context.Context, q *waystationv1.SearchPacketsRequest) (*waystationv1.SearchPacketsResponse, error) {
	repo, err := c.resolveReadable(ctx, q.GetRepoId())
	if err != nil {
		return nil, err
	}
	text := query.TextQuery{Repo: repo, Text: q.GetText(), Limit: q.GetLimit()}
	after, unordered := strings.CutPrefix(q.GetCursor(), unorderedSearchCursor)
	if !unordered {
		text.Cursor = q.GetCursor()
	}
	if err := text.Check(); err != nil { // validate here, because a request with invalid UTF-8 cannot be forwarded
		return nil, err
	}
	if unordered {
		return c.searchUnordered(ctx, text, after)
	}
	out, err := c.searchRepository(ctx, text)
	switch {
	case isNotFound(err, "repo_id") && c.hasUnordered(ctx, repo):
		return c.searchUnordered(ctx, text, "")
	case err == nil && out.GetCursor() == "" && c.hasUnordered(ctx, repo):
		out.Cursor = unorderedSearchCursor
	}
	return out, err
}

// searchRepository does one step of a search at the repository's leader.
func (c *Calls) searchRepository(ctx context.Context, text query.TextQuery) (*waystationv1.SearchPacketsResponse, error) {
	out := &waystationv1.SearchPacketsResponse{}
	local, err := c.callLeaderOf(ctx, text.Repo, waystationv1.Waystation_SearchPackets_FullMethodName,
		&waystationv1.SearchPacketsRequest{RepoId: text.Repo, Text: text.Text, Limit: text.Limit, Cursor: text.Cursor}, out)
	if local {
		return c.delivery.SearchText(ctx, text)
	}
	return out, err
}

// shortenLookup applies q.Group and q.Preview to an encoded LookupPacketResponse.
func shortenLookup(raw *codec.Raw, q *waystationv1.LookupPacketRequest) (*codec.Raw, error) {
	if q.GetGroup() == "" && q.GetPreview() == 0 {
		return raw, nil
	}
	resp := &waystationv1.LookupPacketResponse{}
	if err := proto.Unmarshal(raw.Bytes, resp); err != nil {
		return nil, refuse.OrInternal(err)
	}
	resp.Groups = onlyGroup(resp.GetGroups(), q.GetGroup())
	if q.GetPreview() != 0 {
		query.Preview(resp, int(q.GetPreview()))
	}
	return appendRest(nil, resp)
}

// onlyGroup keeps only the elements of the given group. An empty group name keeps all elements.
func onlyGroup[T interface{ GetGroup() string }](list []T, group string) []T {
	return slices.DeleteFunc(list, func(x T) bool { return group != "" && x.GetGroup() != group })
}

// resolveVisible checks that the caller may see a repository's state, and resolves the repository's name. The bool
// reports whether the caller may also read the data that senders and workers have written.
func (c *Calls) resolveVisible(ctx context.Context, spelling string) (repo string, reads bool, err error) {
	caller := access.FromContext(ctx)
	if reads = caller.Has(access.Read) && caller.Reaches(spelling); !reads && !caller.Has(access.Monitor) {
		return "", false, caller.RefuseRepo(spelling)
	}
	repo, err = c.resolve(ctx, spelling)
	return repo, reads, err
}
