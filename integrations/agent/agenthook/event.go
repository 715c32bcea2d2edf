// Package agenthook turns the events of a coding agent's hooks into packets, and edits the agent's settings.
//
// ReadClaudeCode parses one event, and Event.Packet decides which data is sent. The type Settings adds and removes the
// hooks. Only the files claude_*.go depend on an agent's formats. To support another agent, add a function that returns
// an Event. docs/reference/agents.md describes the packets. Their format is released, so it must stay compatible.
package agenthook

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/secretfilter"
)

// The kinds of packets.
const (
	kindEdit         = "edit"
	kindCellEdit     = "cell-edit"
	kindTurn         = "turn"
	kindSubagentTurn = "subagent-turn"
)

// The values of the metadata "omitted", which says why a packet has no content.
const (
	omittedTooLarge    = "too-large"
	omittedPrivate     = "private"
	omittedIgnored     = "ignored"
	omittedUnchecked   = "unchecked"
	omittedCredential  = "credential"
	omittedUnavailable = "unavailable"
)

// maxValueBytes limits each value of the metadata except the path, so that the metadata fit into a packet.
const maxValueBytes = 512

// ErrIgnored means that an event is intentionally not turned into a packet.
var ErrIgnored = errors.New("ignored")

// Event is an edit or a finished turn of an agent.
type Event struct {
	kind     string
	metadata map[string]string // empty values are left out
	cwd      string            // the agent's current folder
	file     string            // the edited file, if it is known
	text     string            // the packet's content; unused if the change field is set
	change   *change
	omitted  string
	id       string // identifies the event across all installed hooks; may be empty
	editKey  string // links the event before an edit to the event after it
	upcoming bool   // the edit has not been made yet
}

// Options are the user's choices for Event.Packet.
type Options struct {
	Repo string
	// Projects are the folders whose files may be sent. Empty names are skipped. The default is the agent's
	// current folder.
	Projects []string
	// Private lists file patterns in addition to the built-in patterns. The content of a matching file is not sent.
	Private []string
	// Allowed lists patterns of files to send even if they look private. The list Private overrides it. "*" also allows the agent's messages.
	Allowed []string
	// If AllowIgnored is true, a file's content is sent even if Git ignores the file.
	AllowIgnored bool
	// The hook may be installed several times. Shared lists the project folders of all copies that send this event to Repo, outermost first.
	// Paths and names in the packet are derived from this list, so that all copies build the same packet.
	Shared []string
	Notes  Notes
	// If Warn is set, it is called when an error forces the hook to omit a packet's content.
	Warn func(error)
}

func (o Options) warn(err error) {
	if o.Warn != nil {
		o.Warn(err)
	}
}

// TooLarge returns the metadata for a packet whose content the node has refused because of its size.
func TooLarge() map[string]string { return map[string]string{"omitted": omittedTooLarge} }

// Packet builds the event's packet. It reads the edited file, and runs Git. The error wraps ErrIgnored if the file is
// outside the projects, or if the edit has not been made yet.
func (e *Event) Packet(o Options) (client.Packet, error) {
	if max(len(e.file), len(e.cwd)) > maxPathBytes {
		return client.Packet{}, fmt.Errorf("the event has a path of more than %d bytes", maxPathBytes)
	}
	at, inside := locate(o.Projects, e.cwd, e.file)
	if !inside && e.file != "" {
		return client.Packet{}, fmt.Errorf("%w: %s is outside the project %s", ErrIgnored, e.file, at.root)
	}
	if e.upcoming {
		return client.Packet{}, cmp.Or(o.Notes.saveShape(e.editKey, at.target), fmt.Errorf("%w: the edit is sent once it is made", ErrIgnored))
	}
	if inside {
		at, _ = locate(slices.Concat(o.Shared, at.projects), e.cwd, e.file)
	}
	metadata := maps.Clone(e.metadata)
	var content string
	content, metadata["omitted"], metadata["credential"] = e.content(at, o)
	metadata["project"], metadata["branch"] = filepath.Base(at.project), branchOf(at.root)
	for name, value := range metadata {
		metadata[name] = strings.ToValidUTF8(value[:min(len(value), maxValueBytes)], "")
	}
	metadata["path"] = strings.ToValidUTF8(at.path, "\ufffd")
	maps.DeleteFunc(metadata, func(_, value string) bool { return value == "" })
	return client.Packet{
		RepoID: o.Repo, PacketID: e.packetID(o.Notes), Kind: e.kind, Metadata: metadata, Content: []byte(content), CreatedAt: time.Now(),
		FirstWins: true, // each copy of the hook reads the file at its own moment
	}, nil
}

// packetID returns an id that is the same in every installed copy of the hook, so that the node stores the event only once. Every copy must
// send every event, because the agent might load only some copies. Also, events would lose their order if they were split between outboxes.
func (e *Event) packetID(notes Notes) string {
	if e.kind == kindTurn {
		notes.removeOld()
	}
	if e.id == "" {
		return ""
	}
	return notes.numbered(e.id) // append a counter, because the agent can repeat an id, for example when another hook makes a turn end twice
}

// content returns the packet's content, or the reason for omitting it. If the reason is a credential, its format is returned too.
func (e *Event) content(at location, o Options) (content, omitted, credential string) {
	var shape fileShape
	if e.file != "" {
		shape, omitted = o.Notes.takeShape(e.editKey), o.withholds(at)
	}
	if omitted = cmp.Or(omitted, e.omitted); omitted != "" {
		return "", omitted, ""
	}
	var onDisk []byte
	if content = e.text; e.change != nil {
		onDisk, _ = readFile(at.target, maxInputBytes) // after an error, added lines stay as the agent reported them
		if content = e.change.diff(at.path, shape, onDisk); content == "" {
			return "", omittedUnavailable, ""
		}
	}
	if len(content) > wire.DefaultLimits().Content {
		return "", omittedTooLarge, ""
	}
	if redacted := apikey.Redact(content); redacted != content {
		content, credential = redacted, "waystation-key"
	}
	// Also search the whole file for a private key. The diff may show a part of the key without the BEGIN line by which keys are recognized.
	if found := cmp.Or(secretfilter.FindCredential(content), secretfilter.FindPrivateKey(string(onDisk))); found != "" && !o.allows(at) {
		return "", omittedCredential, found
	}
	return content, "", credential
}
