package gossip

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/waystation/waystation/cluster/identity"
)

var (
	// recordsPattern matches the two encoded records and versions in memberlist's "Refuting an alive message".
	recordsPattern = regexp.MustCompile(` meta:\(\[[\d ]*\] VS \[[\d ]*\]\), vsn:.*`)
	bytesPattern   = regexp.MustCompile(`\[\d{1,3}( \d{1,3})+\]`)
	addressPattern = regexp.MustCompile(`(\d+(\.\d+){3}|\[[0-9a-f:]+\]):\d+`)
)

// readable rewrites a log line of memberlist so that it shows the members' names. memberlist itself logs only
// ids, addresses and encoded records.
func readable(text string, members []Member) string {
	text = recordsPattern.ReplaceAllLiteralString(text, ": it has an outdated record of this node, as after a restart")
	text = bytesPattern.ReplaceAllStringFunc(text, func(list string) string {
		return fmt.Sprintf("(%d bytes)", strings.Count(list, " ")+1)
	})
	nameOf := func(is func(Member) bool) string {
		if i := slices.IndexFunc(members, is); i >= 0 {
			return members[i].Name
		}
		return ""
	}
	named := identity.Names(func(n identity.NodeID) string { return nameOf(func(m Member) bool { return m.Node == n }) }).Text(text)
	if named != text {
		return named
	}
	return addressPattern.ReplaceAllStringFunc(text, func(address string) string {
		at, _ := netip.ParseAddrPort(address) // a parse error yields the zero address, which matches no member
		if name := nameOf(func(m Member) bool { return m.Address == at }); name != "" {
			return name + " (" + address + ")"
		}
		return address
	})
}

// knownMembers returns the live members, and then the failed ones. It does not call memberlist.
func (g *Gossip) knownMembers() []Member { return slices.Concat(g.members.list(), g.failed.list()) }
