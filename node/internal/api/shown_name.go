package api

import (
	"context"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
)

// useLongName lets a request name an unordered packet as listings show it: NAME#ID. It runs before the call's access checks, which
// therefore apply to the packet's own repository.
func (c *Calls) useLongName(ctx context.Context, request proto.Message) error {
	switch q := request.(type) {
	case *waystationv1.ResolveRepositoryRequest, *waystationv1.GetPositionRequest, *waystationv1.WriteOutputRequest: // senders and workers mean the name itself
	case interface{ GetRepoId() string }:
		long, err := c.longName(ctx, q.GetRepoId())
		if m := request.ProtoReflect(); long != q.GetRepoId() {
			m.Set(m.Descriptor().Fields().ByName("repo_id"), protoreflect.ValueOfString(long))
		}
		return err
	}
	return nil
}

// longName turns NAME#ID into the long name of that unordered packet, if it exists, the caller reaches it, and nothing was sent under
// the whole name. It returns any other name unchanged.
func (c *Calls) longName(ctx context.Context, shown string) (string, error) {
	if !strings.Contains(shown, "#") || c.unorderedIndex() == nil {
		return shown, nil
	}
	if _, missing, _ := c.lookUpRepo(ctx, shown); !missing {
		return shown, nil
	}
	for at := 1; at < min(len(shown), c.limits.RepoID); at++ {
		if shown[at] != '#' || !access.FromContext(ctx).Reaches(shown[:at]) {
			continue
		}
		switch long, missing, err := c.lookUpRepo(ctx, wire.UnorderedRepo(shown[:at], shown[at+1:])); {
		case err != nil:
			return shown, err
		case !missing && !c.hasUnordered(ctx, shown):
			return long, nil
		}
	}
	return shown, nil
}

// lookUpRepo resolves a name, and reports whether it is certain that no repository has it.
func (c *Calls) lookUpRepo(ctx context.Context, spelling string) (repo string, missing bool, err error) {
	if repo, err = c.resolve(ctx, spelling); err == nil {
		_, err = c.describeRepository(ctx, &waystationv1.GetRepositoryRequest{RepoId: repo, IdOnly: true})
	}
	if isNotFound(err, "repo_id") || err != nil && ErrorOf(err).Code == refuse.CodeInvalidArgument {
		return repo, true, nil
	}
	return repo, false, err
}
