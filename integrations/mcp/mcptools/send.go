package mcptools

import (
	"context"
	"fmt"
	"strings"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

type sendInput struct {
	Repo     string            `json:"repo" jsonschema:"the repository's name, such as acme/api, spelt as the other senders do. Any name is accepted"`
	Content  string            `json:"content" jsonschema:"the whole task: the agent that takes it knows nothing else"`
	Kind     string            `json:"kind,omitempty" jsonschema:"needed if the group takes only some kinds"`
	Metadata map[string]string `json:"metadata,omitempty"`
	ID       string            `json:"id,omitempty" jsonschema:"give a new one to send identical work again"`
}

type sendOutput struct {
	Repo      string   `json:"repo"`
	Sequence  uint64   `json:"sequence"`
	Duplicate bool     `json:"duplicate"`
	Groups    []string `json:"groups,omitempty"` // the groups that receive the packet
	Next      string   `json:"next"`
}

func (t *tools) send(ctx context.Context, in sendInput) (*sendOutput, error) {
	resp, err := call(ctx, t, t.api.Publish, &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{
		RepoId: in.Repo, Content: []byte(in.Content), Kind: in.Kind, Metadata: in.Metadata, PacketId: in.ID, IdByContent: in.ID == "",
	}})
	if err != nil {
		return nil, err
	}
	r := resp.GetReceipt()
	out := &sendOutput{Repo: r.GetRepoId(), Sequence: r.GetSequence(), Duplicate: r.GetDuplicate()}
	found := optional(ctx, t.api.LookupPacket, &waystationv1.LookupPacketRequest{RepoId: out.Repo, Sequence: out.Sequence, Preview: 1})
	for _, g := range found.GetGroups()[:min(len(found.GetGroups()), listLength)] {
		out.Groups = append(out.Groups, g.GetGroup())
	}
	callWait := "Call wait with this repo and sequence for its result."
	if len(out.Groups) > 1 {
		callWait = "Call wait with this repo and sequence, and one of these groups, for its result."
	}
	switch {
	case r.GetWithdrawn() != "", r.GetDeadGroup() != "":
		out.Next = "Nothing new was queued: this work was sent before, and was withdrawn or is a dead letter. To have it done, send it with a new id."
	case found != nil && len(out.Groups) == 0 && out.Duplicate:
		out.Next = "Nothing new was queued: this work was sent before, and no group has it. Call look to see the groups and their filters. " +
			"If one of them matches, it has started after this work: send it with a new id."
	case found != nil && len(out.Groups) == 0:
		out.Next = "The work is stored, but no group takes it, so nobody will get it. Call look to see the groups and their filters. " +
			"A group that is created later can still get it: " + t.askForGroup(ctx) + "."
	case out.Duplicate:
		out.Next = "This work was sent before, and is not queued twice. " + callWait + " To have it done again, send it with a new id."
	default:
		out.Next = "The work is queued until an agent calls take. " + callWait
	}
	return out, nil
}

type waitInput struct {
	Repo        string `json:"repo"`
	Sequence    uint64 `json:"sequence" jsonschema:"from send"`
	Group       string `json:"group,omitempty" jsonschema:"whose result to wait for; needed if several groups take it"`
	WaitSeconds uint32 `json:"wait_seconds,omitempty" jsonschema:"20 by default, at most 40"`
}

type waitOutput struct {
	State        string     `json:"state"` // unfinished: waiting, delayed, leased. Final: done, dead, cancelled, superseded
	Reason       string     `json:"reason,omitempty"`
	Attempts     uint32     `json:"attempts,omitempty"`
	SupersededBy uint64     `json:"superseded_by,omitempty"`
	Untrusted    *untrusted `json:"untrusted,omitempty"`
	Next         string     `json:"next"`
}

func (t *tools) wait(ctx context.Context, in waitInput) (*waitOutput, error) {
	until := waitEnd(in.WaitSeconds)
	in.Repo = t.longName(ctx, in.Repo)
	group, err := t.existingGroup(ctx, in.Group, in.Repo, in.Sequence)
	if err != nil {
		return nil, err
	}
	var resp *waystationv1.GetResultResponse
	err = t.retry(ctx, func() (err error) {
		resp, err = t.api.GetResult(ctx, &waystationv1.GetResultRequest{RepoId: in.Repo, Group: group, Sequence: in.Sequence, WaitMs: millisUntil(until), Empty: true})
		return err
	})
	if err != nil {
		return nil, err
	}
	r, u := resp.GetResult(), newUntrusted()
	out := &waitOutput{State: r.GetState(), Reason: r.GetReason(), Attempts: r.GetAttempts(), SupersededBy: r.GetSupersededBy(), Untrusted: u}
	u.LastError = shortError(r.GetLastError())
	if out.State == "pending" {
		out.State = "waiting"
		if p := t.lanePacket(ctx, group, in.Repo, r.GetSequence()); p.GetState() == "leased" || p.GetState() == "delayed" || p.GetState() == "waiting" {
			out.State, out.Reason, out.Attempts, u.LastError = p.GetState(), p.GetReason(), p.GetAttempts(), shortError(p.GetLastError())
		}
	}
	if len(r.GetResult()) > 0 {
		u.Result = pageOf(r.GetResult(), 0)
	} else if output, _ := t.readOutput(ctx, group, in.Repo, in.Sequence); len(output) > 0 { // the output is optional, so ignore errors
		u.Output = pageOf(output, uint64(max(len(output)-maxNoteBytes, 0)))
	}
	if u.Result == nil && u.Output == nil && u.LastError == "" {
		out.Untrusted = nil
	}
	out.Next = strings.TrimSpace(readOn("result", u.Result) + afterWait(out, u))
	return out, nil
}

func afterWait(out *waitOutput, u *untrusted) string {
	switch out.State {
	case "waiting":
		return "No agent has this work yet. Call wait again, or call take to work on this group yourself."
	case "delayed":
		return "The work is delayed, and is offered again later. Call wait again."
	case "leased":
		return "A worker has this work. Call wait again."
	case "dead":
		return "The work has failed for good. To have it tried again, send it with better instructions or a new id."
	case "superseded":
		return fmt.Sprintf("Later work has replaced this. Call wait with sequence %d.", out.SupersededBy)
	case "cancelled":
		return "The work was withdrawn, and has no result."
	}
	if u.Result == nil {
		return "The work is done. It had no result, or the result has expired."
	}
	return "The work is done."
}
