package command

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"

	"github.com/waystation/waystation/internal/parallel"
	"github.com/waystation/waystation/internal/protocol/nsmeta"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// The API names an unordered packet by a long name with a hash of its id. People read and type NAME#ID instead. That is
// one word like the long name, so a table keeps its columns, and every command that takes a repository accepts it.

const (
	idSeparator = "#"
	// The ids for one answer are looked up idLookups at a time, for at most idLookupTime. The other packets keep their long names.
	idLookups, idLookupTime = 16, 3 * time.Second
)

// ShownName returns NAME#ID for an unordered packet, and the repository's name for any other. The long name stays
// if it was not made from this id, or if the id could not be copied into a command between single quotes.
func ShownName(repo, id string) string {
	if base := wire.BaseRepo(repo); wire.UnorderedRepo(base, id) == repo && Printable(id) == id && !strings.Contains(id, "'") {
		return base + idSeparator + id
	}
	return repo
}

// PacketLabel names a packet in a message: by its repository and sequence, or as NAME#ID if it is unordered.
func PacketLabel(repo, id string, sequence uint64) string {
	if name := ShownName(repo, id); name != repo {
		return Printable(name)
	}
	return fmt.Sprintf("%s #%d", Printable(repo), sequence)
}

// ShownNames returns a replacer that turns the long names in an answer into NAME#ID, also within a quoted command. It asks the
// node for the ids that the answer lacks.
func (cmd *Invocation) ShownNames(ctx context.Context, answer proto.Message) *strings.Replacer {
	packets := unorderedIn(answer)
	ctx, cancel := context.WithTimeout(ctx, idLookupTime)
	defer cancel()
	_ = parallel.Pool(ctx, len(packets), idLookups, func(ctx context.Context, i int) error {
		if p := &packets[i]; p.id == "" {
			if p.namespace != "" {
				ctx = nsmeta.NewContext(ctx, p.namespace)
			}
			resp, _ := cmd.Node.GetRepository(ctx, &waystationv1.GetRepositoryRequest{RepoId: p.repo, IdOnly: true})
			p.id = resp.GetPacketId()
		}
		return nil
	})
	var pairs []string
	for _, p := range packets {
		if ShownName(p.repo, p.id) != p.repo {
			pairs = append(pairs, p.repo[len(wire.BaseRepo(p.repo)):], idSeparator+p.id)
		}
	}
	return strings.NewReplacer(pairs...)
}

type unorderedPacket struct{ namespace, repo, id string }

// unorderedIn finds the long names in all fields of a message, with the namespace and the id that stand beside them.
func unorderedIn(answer proto.Message) (list []unorderedPacket) {
	_ = protorange.Range(answer.ProtoReflect(), func(path protopath.Values) error {
		repo, _ := path.Index(-1).Value.Interface().(string)
		if !wire.IsUnorderedRepo(repo) {
			return nil
		}
		p := unorderedPacket{repo: repo}
		if parent, ok := path.Index(-2).Value.Interface().(interface{ Interface() proto.Message }); ok {
			if x, ok := parent.Interface().(interface{ GetNamespace() string }); ok {
				p.namespace = x.GetNamespace()
			}
			if x, ok := parent.Interface().(interface{ GetPacketId() string }); ok {
				p.id = x.GetPacketId()
			}
		}
		list = append(list, p)
		return nil
	})
	return list
}

// PrintNamed is PrintTable for an answer that may name unordered packets. The table shows them as NAME#ID.
func (cmd *Invocation) PrintNamed(ctx context.Context, answer proto.Message, fill func(w io.Writer)) error {
	return cmd.PrintTable(answer, func(w io.Writer) {
		var text bytes.Buffer
		fill(&text)
		fmt.Fprint(w, cmd.ShownNames(ctx, answer).Replace(text.String()))
	})
}

// FindUnordered is SplitShown for the command's cluster.
func (cmd *Invocation) FindUnordered(ctx context.Context, shown string) (name, id string, ok bool) {
	return SplitShown(shown, func(q *waystationv1.GetRepositoryRequest) (string, codes.Code) {
		found := &waystationv1.GetRepositoryResponse{}
		code, _ := cmd.Node.InvokeWithCode(ctx, waystationv1.Waystation_GetRepository_FullMethodName, q, found, nil)
		return found.GetRepoId(), code
	})
}

// SplitShown splits NAME#ID. ok is false unless the cluster knows that unordered packet, and has no repository with the whole name.
// The callback returns the name in the node's answer, which is the long name if the node has read the request as NAME#ID.
func SplitShown(shown string, get func(*waystationv1.GetRepositoryRequest) (string, codes.Code)) (name, id string, ok bool) {
	ask := func(q *waystationv1.GetRepositoryRequest) codes.Code {
		repo, code := get(q)
		if code == codes.OK && repo != q.GetRepoId() && wire.IsUnorderedRepo(repo) {
			return codes.NotFound
		}
		return code
	}
	for at := 1; at < len(shown); at++ {
		if id, ok = strings.CutPrefix(shown[at:], idSeparator); ok && ask(&waystationv1.GetRepositoryRequest{RepoId: wire.UnorderedRepo(shown[:at], id), IdOnly: true}) == codes.OK {
			code := ask(&waystationv1.GetRepositoryRequest{RepoId: shown})
			return shown[:at], id, code == codes.NotFound || code == codes.PermissionDenied || code == codes.InvalidArgument
		}
	}
	return "", "", false
}

// LongName turns NAME#ID into the unordered packet's long name. It returns any other name unchanged.
func (cmd *Invocation) LongName(ctx context.Context, shown string) string {
	if name, id, ok := cmd.FindUnordered(ctx, shown); ok {
		return wire.UnorderedRepo(name, id)
	}
	return shown
}
