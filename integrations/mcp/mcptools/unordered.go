package mcptools

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// longName turns NAME#ID into the unordered packet's long name. It returns any other name unchanged.
func (t *tools) longName(ctx context.Context, shown string) string {
	name, id, ok := command.SplitShown(shown, func(q *waystationv1.GetRepositoryRequest) (string, codes.Code) {
		found, err := t.api.GetRepository(ctx, q)
		return found.GetRepoId(), status.Code(err)
	})
	if !ok {
		return shown
	}
	return wire.UnorderedRepo(name, id)
}

// addShownNames adds NAME#ID for each listed unordered packet. An id is a sender's text, so it belongs to the untrusted part.
func (t *tools) addShownNames(ctx context.Context, out *lookOutput) {
	ctx, cancel := context.WithTimeout(ctx, optionalLimit)
	defer cancel()
	u := newUntrusted()
	for _, r := range out.Repos {
		if wire.IsUnorderedRepo(r.Repo) {
			found, _ := t.api.GetRepository(ctx, &waystationv1.GetRepositoryRequest{RepoId: r.Repo, IdOnly: true}) // without the id, the long name stays
			u.Unordered, out.Untrusted = append(u.Unordered, command.ShownName(r.Repo, found.GetPacketId())), u
		}
	}
	if out.Untrusted != nil {
		out.Next += " People know unordered work by the names in untrusted.unordered, which look and wait also accept as repo."
	}
}
