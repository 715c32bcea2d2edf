package agenthook

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/waystation/waystation/internal/plaintext"
)

// ClaudeProjectVariable is the environment variable that holds the folder in which Claude Code was started.
const ClaudeProjectVariable = "CLAUDE_PROJECT_DIR"

const (
	// maxInputBytes limits how much of an event is parsed, and how much of a file is read. It is four times a packet's
	// limit, because an event repeats a written file up to four times.
	maxInputBytes = 32 << 20
	// maxSkippedBytes limits how many more bytes of an oversized event are read and discarded.
	maxSkippedBytes = 512 << 20
)

// claudeEditTools are the tools of Claude Code that change a file. Only older versions have MultiEdit.
var claudeEditTools = []string{"Edit", "Write", "MultiEdit", "NotebookEdit"}

// claudeEvent has the fields that we need from Claude Code's events PreToolUse, PostToolUse, Stop and SubagentStop.
type claudeEvent struct {
	Name      string `json:"hook_event_name"`
	Session   string `json:"session_id"`
	Prompt    string `json:"prompt_id"`
	AgentID   string `json:"agent_id"`
	AgentType string `json:"agent_type"`
	Cwd       string `json:"cwd"`
	Message   string `json:"last_assistant_message"`
	Tool      string `json:"tool_name"`
	ToolUse   string `json:"tool_use_id"`
	Input     struct {
		File     string     `json:"file_path"`
		Content  lazyString `json:"content"`
		Notebook string     `json:"notebook_path"`
		Cell     string     `json:"cell_id"`
		Source   string     `json:"new_source"`
		Mode     string     `json:"edit_mode"`
	} `json:"tool_input"`
	Response struct {
		Type          string     `json:"type"`
		Content       lazyString `json:"content"`
		Original      lazyString `json:"originalFile"`
		MultiOriginal lazyString `json:"originalFileContents"`
		Hunks         []hunk     `json:"structuredPatch"`
		Staged        bool       `json:"staged"`
		Error         string     `json:"error"`
	} `json:"tool_response"`
}

// ReadClaudeCode reads one event in the format of Claude Code's hooks. It returns at the end of the JSON object, and
// waits for the end of the input only if the event exceeds 32 MiB. If the event is neither an edit nor a finished turn,
// the error wraps ErrIgnored.
func ReadClaudeCode(in io.Reader) (*Event, error) {
	var c claudeEvent
	limited := &io.LimitedReader{R: plaintext.NewReader(in), N: maxInputBytes}
	decoder := json.NewDecoder(limited)
	err := decoder.Decode(&c)
	cut := limited.N == 0 && errors.Is(err, io.ErrUnexpectedEOF)
	if cut {
		_, _ = io.CopyN(io.Discard, in, maxSkippedBytes)                                                     // an agent reports a broken pipe if its event is not read
		head, _ := json.Marshal(leadingMembers(json.NewDecoder(io.LimitReader(decoder.Buffered(), 64<<10)))) // cannot fail, because the values are valid JSON
		err = json.Unmarshal(head, &c)
	}
	switch _, otherType := errors.AsType[*json.UnmarshalTypeError](err); {
	case errors.Is(err, io.EOF):
		return nil, errors.New("the input is empty: want the JSON of a hook event")
	case err != nil && !otherType: // ignore type errors, because other tools use the same field names with other types
		return nil, fmt.Errorf("the input is not the JSON of a hook event: %w", err)
	case c.Name == "":
		return nil, errors.New("the input has no hook_event_name: want a hook event of Claude Code")
	}
	return c.event(cut)
}

// leadingMembers parses a truncated JSON object, and returns the members that are complete. It recurses into the member "tool_input".
func leadingMembers(d *json.Decoder) map[string]any {
	members := map[string]any{}
	if open, _ := d.Token(); open != json.Delim('{') {
		return members
	}
	for {
		token, _ := d.Token() // the token is nil if the input was truncated here
		name, ok := token.(string)
		var value json.RawMessage
		switch {
		case name == "tool_input":
			members[name] = leadingMembers(d)
		case ok && d.Decode(&value) == nil:
			members[name] = value
		default:
			return members
		}
	}
}

// event converts c to an Event. Pass true if the input was too large, so that only its beginning was parsed.
func (c *claudeEvent) event(cut bool) (*Event, error) {
	e := &Event{cwd: c.Cwd, metadata: map[string]string{
		"agent": "claude-code", "conversation": c.Session, "turn": c.Prompt, "subagent": c.AgentID,
	}}
	switch {
	case c.Name == "Stop":
		e.kind, e.text = kindTurn, c.Message
	case c.Name == "SubagentStop" && c.AgentType != "": // skip Claude Code's internal agents, which have no type
		e.kind, e.text = kindSubagentTurn, c.Message
	case c.Name != "PostToolUse" && c.Name != "PreToolUse" || !slices.Contains(claudeEditTools, c.Tool):
		return nil, fmt.Errorf("%w: %.64q is no edit and no finished turn", ErrIgnored, cmp.Or(c.Tool, c.Name))
	case c.Response.Staged || c.Response.Error != "":
		return nil, fmt.Errorf("%w: the tool has not changed the file", ErrIgnored)
	default:
		if c.describeEdit(e); e.file == "" && !cut {
			return nil, fmt.Errorf("the event of the tool %s names no file", c.Tool)
		}
	}
	if c.ToolUse != "" { // the id must not hash the content, because withheld content could be guessed from its hash
		e.id = e.editKey
	} else if c.Prompt != "" && c.Tool == "" {
		e.id = digest(c.Name, c.Session, c.Prompt, c.AgentID)
	}
	if cut {
		e.omitted = omittedTooLarge
	}
	return e, nil
}

func (c *claudeEvent) describeEdit(e *Event) {
	e.kind, e.file, e.metadata["tool"] = kindEdit, c.Input.File, c.Tool
	e.editKey, e.upcoming = digest(c.Session, c.Prompt, c.AgentID, c.ToolUse, c.Input.File), c.Name == "PreToolUse"
	written, original := c.Response.Content, c.Response.Original // prefer the response, because the user may have changed the proposed edit
	if written == nil {
		written = c.Input.Content
	}
	if original == nil {
		original = c.Response.MultiOriginal
	}
	switch {
	case c.Tool == "NotebookEdit":
		e.kind, e.file, e.text = kindCellEdit, c.Input.Notebook, c.Input.Source
		e.metadata["cell"], e.metadata["mode"] = c.Input.Cell, cmp.Or(c.Input.Mode, "replace")
	case len(c.Response.Hunks) > 0, written != nil:
		e.change = &change{original: original, written: written, hunks: c.Response.Hunks, created: len(c.Response.Hunks) == 0 && c.Response.Type != "update"}
	default:
		e.omitted = omittedUnavailable
	}
}
