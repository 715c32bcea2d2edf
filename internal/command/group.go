package command

import (
	"context"
	"fmt"
	"strings"

	"github.com/waystation/waystation/internal/option"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// FetchGroup returns the named group, or nil if it does not exist.
func FetchGroup(ctx context.Context, n *Conn, name string) (g *waystationv1.Group, err error) {
	resp, err := n.ListGroups(ctx, &waystationv1.ListGroupsRequest{Name: name})
	return FindGroup(resp.GetGroups(), name), err
}

// FindGroup returns the named group, or nil.
func FindGroup(groups []*waystationv1.Group, name string) *waystationv1.Group {
	for _, g := range groups {
		if g.GetName() == name {
			return g
		}
	}
	return nil
}

// UnknownGroup returns the error for a missing group, in a node's wording. The last argument is appended, and names the namespace.
func UnknownGroup(name string, groups []string, where string) error {
	remedy := "see `group list`"
	if near := option.Nearest(name, groups); near != "" && name != "" {
		remedy = fmt.Sprintf("did you mean %q? See `group list`", near)
	}
	return fmt.Errorf("%q: there is no such group: %s%s", name, remedy, where)
}

// GroupCommandLine returns a `group` command line that the user can copy into a shell.
func GroupCommandLine(ctx context.Context, verb, group, flags string) string {
	flags += NamespaceArg(ctx)
	if strings.HasPrefix(group, "-") {
		return "group " + verb + flags + " -- " + ShellWord(group)
	}
	return "group " + verb + " " + ShellWord(group) + flags
}

// MaxResultBytes is the node's limit for a result.
const MaxResultBytes = 1 << 20
