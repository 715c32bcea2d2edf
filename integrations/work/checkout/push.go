package checkout

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
)

// ownSender matches the packet ids that `git install` and Waystation's CI steps generate.
var ownSender = regexp.MustCompile(`^(git-[0-9a-f]{32}|ci-[0-9a-f]{12}-[0-9a-f]{16}(-\d+)?)$`)

// push describes a packet's commit. The object ids are validated, so they are safe to pass to git.
type push struct {
	ref    string
	commit string // the id of the commit or of an annotated tag; all zeros if the ref was deleted
	base   string // the commit that the content applies to; "" if there is none
	tree   string // the expected tree id after applying the diff, or "" to skip that check
	value  string // the ref's new value, which is the commit or its annotated tag

	accepted  time.Time
	metadata  map[string]string // the packet's metadata, which are not validated
	isWebhook bool

	pack   []byte // the objects of a bundle
	diff   []byte
	isDiff bool // the content is a diff, possibly an empty one
	// withheld lists the private files that the sender has left out. The diff applies to the base without them.
	withheld []string
}

func parsePush(d *client.Delivery) (*push, error) {
	m := d.Metadata
	if m["commit"] == "" && m["new"] == "" {
		return parseWebhook(d)
	}
	for _, name := range []string{"commit", "new", "base", "old", "tree"} {
		if id := m[name]; id != "" && !IsObjectID(id) {
			return nil, fmt.Errorf("the metadata %s is %.80q: send a full object id, as `git rev-parse` prints it", name, id)
		}
	}
	p := &push{
		ref: m["ref"], commit: cmp.Or(m["commit"], m["new"]), base: m["base"], tree: m["tree"], value: cmp.Or(m["new"], m["commit"]),
		accepted: d.AcceptedAt, metadata: m,
	}
	if p.tree == "" { // fall back to "old" only if there is no tree id; otherwise an empty "base" means that there is no base commit
		p.base = cmp.Or(p.base, m["old"])
	}
	if isZero(p.base) {
		p.base = ""
	}
	// To detect an incomplete diff, p.tree is compared with the tree that the diff produces. That check can reject a correct diff, because a
	// diff cannot reproduce an empty subtree or a mode written as 040000. So skip the check for our own senders, whose diffs are always complete.
	if ownSender.MatchString(d.PacketID) {
		p.tree = ""
	}
	if list := m["withheld"]; list != "" && json.Unmarshal([]byte(list), &p.withheld) != nil {
		return nil, fmt.Errorf("the metadata withheld is %.80q: send a JSON array of paths", list)
	}
	content, err := d.Decoded()
	if err != nil {
		return nil, fmt.Errorf("decompress the content: %w", err)
	}
	// Detect the format from the content. The metadata can be wrong, because a worker's follow-up packet inherits them from another packet.
	switch {
	case bytes.HasPrefix(content, []byte("# v2 git bundle\n")), bytes.HasPrefix(content, []byte("# v3 git bundle\n")):
		_, p.pack, _ = bytes.Cut(content, []byte("\n\n"))
	case bytes.HasPrefix(content, []byte("diff --git ")), len(content) == 0 && m["format"] == "diff":
		p.diff, p.isDiff = content, true
	}
	return p, nil
}

// IsObjectID reports whether id is a full-length Git object id, in SHA-1 or SHA-256 format.
func IsObjectID(id string) bool {
	return (len(id) == 40 || len(id) == 64) && strings.Trim(id, "0123456789abcdef") == ""
}

func isZero(id string) bool { return strings.Trim(id, "0") == "" }

// tagsNoCommit reports whether the packet describes a tag that points to a blob or a tree. `git install` sends such packets.
func tagsNoCommit(d *client.Delivery) bool {
	return d.Metadata["tag"] != "" && d.Metadata["format"] == "none" && d.Metadata["commit"] == ""
}

func (p *push) objectFormat() string {
	if len(p.commit) == 64 {
		return "sha256"
	}
	return "sha1"
}
