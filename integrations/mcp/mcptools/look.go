package mcptools

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/excerpt"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	listLength         = 25
	maxListedRepos     = 1000 // the size of one page of ListRepositories
	maxListedErrorText = 200
)

type lookInput struct {
	Group    string `json:"group,omitempty" jsonschema:"with repo, needed for states, results and output if several groups take it"`
	Repo     string `json:"repo,omitempty"`
	Sequence uint64 `json:"sequence,omitempty"`
	Part     string `json:"part,omitempty" jsonschema:"content by default"`
	Offset   uint64 `json:"offset,omitempty" jsonschema:"next_offset of the last answer"`
}

type lookOutput struct {
	Groups     []*groupSummary `json:"groups,omitempty"`
	Repos      []repoSummary   `json:"repos,omitempty"`
	Untrusted  *untrusted      `json:"untrusted,omitempty"`
	NextOffset uint64          `json:"next_offset,omitempty"`
	Next       string          `json:"next"`
}

type repoSummary struct {
	Repo       string `json:"repo"`
	Unfinished uint64 `json:"unfinished"`
}

type packetSummary struct {
	Sequence  uint64 `json:"sequence"`
	State     string `json:"state"`
	Reason    string `json:"reason,omitempty"`
	Kind      string `json:"kind,omitempty"`
	Attempts  uint32 `json:"attempts,omitempty"`
	Blocks    bool   `json:"blocks_later_work,omitempty"`
	LastError string `json:"last_error,omitempty"`
}

func (t *tools) look(ctx context.Context, in lookInput) (out *lookOutput, err error) {
	switch in.Repo = t.longName(ctx, in.Repo); {
	case in.Sequence != 0 && in.Repo == "", in.Part != "" && in.Sequence == 0:
		return nil, invalid("", "give both repo and sequence to see one piece of work")
	case in.Sequence != 0:
		out, err = t.lookAtPart(ctx, in)
	case in.Repo != "":
		out, err = t.lookAtRepo(ctx, in)
	default:
		out, err = t.lookAtGroups(ctx, in)
	}
	if err != nil {
		return nil, err
	}
	if out.NextOffset != 0 {
		out.Next = strings.TrimSpace(fmt.Sprintf("There is more: repeat this call with offset %d. %s", out.NextOffset, out.Next))
	}
	return out, nil
}

// listPage returns the page that starts at the given offset. It also returns the next page's offset, which is 0 after the last page.
func listPage[T any](all []T, offset uint64) (list []T, next uint64) {
	if list = all[min(offset, uint64(len(all))):]; len(list) > listLength {
		return list[:listLength], offset + listLength
	}
	return list, 0
}

func (t *tools) lookAtGroups(ctx context.Context, in lookInput) (*lookOutput, error) {
	resp, err := call(ctx, t, t.api.ListGroups, &waystationv1.ListGroupsRequest{Counts: true})
	if hasCode(err, codeDenied) {
		resp, err = call(ctx, t, t.api.ListGroups, &waystationv1.ListGroupsRequest{})
	}
	if err != nil {
		return nil, err
	}
	out := &lookOutput{Next: "Call take with a group to get its next work, or send to add work."}
	if len(resp.GetUnanswered()) > 0 {
		out.Next = "A part of the cluster did not answer, so there may be more work. " + out.Next
		for _, g := range resp.GetGroups() {
			g.Counts = nil // omit incomplete counts, because an agent would conclude from a 0 that no work is left
		}
	}
	if in.Group != "" {
		g := groupNamed(resp.GetGroups(), in.Group)
		if g == nil {
			return nil, t.unknownGroup(ctx, in.Group, resp.GetGroups())
		}
		out.Groups = []*groupSummary{summarizeGroup(g)}
		return out, t.addRepos(ctx, in, out)
	}
	if len(resp.GetGroups()) == 0 {
		out.Next = "There is no group that you may use. Work that is sent is stored, but can only be taken from a group: " + t.askForGroup(ctx) + "."
	}
	var groups []*waystationv1.Group
	groups, out.NextOffset = listPage(resp.GetGroups(), in.Offset)
	for _, g := range groups {
		out.Groups = append(out.Groups, summarizeGroup(g))
	}
	return out, nil
}

// addRepos adds the group's repositories to the output, or those whose names begin with in.Repo. Those with the most work come first.
func (t *tools) addRepos(ctx context.Context, in lookInput, out *lookOutput) error {
	limit := min(in.Offset, maxListedRepos) + listLength + 1
	resp, err := call(ctx, t, t.api.ListRepositories, &waystationv1.ListRepositoriesRequest{Group: in.Group, Prefix: in.Repo, Limit: uint32(min(limit, maxListedRepos))})
	if hasCode(err, codeDenied) {
		out.Next = "The repositories are not listed, because your key lacks the permission monitor. " + out.Next
		return nil
	}
	var repos []*waystationv1.RepositorySummary
	repos, out.NextOffset = listPage(resp.GetRepos(), in.Offset)
	if out.NextOffset == 0 && len(resp.GetRepos()) == maxListedRepos {
		out.Next = "Only the 1000 repositories with the most work are listed. " + out.Next
	}
	for _, r := range repos {
		out.Repos = append(out.Repos, repoSummary{r.GetRepoId(), r.GetBacklog()})
	}
	t.addShownNames(ctx, out)
	return err
}

// lookAtRepo lists a repository's packets, by default from shortly before the group's next packet. An offset here is a sequence number.
func (t *tools) lookAtRepo(ctx context.Context, in lookInput) (*lookOutput, error) {
	group, err := t.existingGroup(ctx, in.Group, in.Repo, in.Sequence)
	if err != nil {
		return nil, err
	}
	lane, err := call(ctx, t, t.api.ReadLane, &waystationv1.ReadLaneRequest{Group: group, RepoId: in.Repo, From: in.Offset, Limit: listLength})
	if hasCode(err, codeNotFound) && strings.Contains(err.Error(), in.Repo+wire.UnorderedMarker) {
		out := &lookOutput{Next: "Each piece of this unordered work has a repository of its own. Call look with one of them."}
		return out, t.addRepos(ctx, lookInput{Repo: in.Repo + wire.UnorderedMarker, Offset: in.Offset}, out)
	}
	if err != nil {
		return nil, err
	}
	out := &lookOutput{Untrusted: newUntrusted(), NextOffset: lane.GetLater(), Next: "Add a sequence to read that work, or call wait for its result."}
	for _, p := range lane.GetPackets() {
		out.Untrusted.Packets = append(out.Untrusted.Packets, packetSummary{
			p.GetSequence(), p.GetState(), p.GetReason(), p.GetKind(), p.GetAttempts(), p.GetBlocks(), excerpt.Of(p.GetLastError(), maxListedErrorText),
		})
	}
	if slices.ContainsFunc(out.Untrusted.Packets, func(p packetSummary) bool { return p.State == "unknown" }) {
		out.Next += " The state unknown means that this group may never have got the work."
	}
	return out, nil
}

func (t *tools) lookAtPart(ctx context.Context, in lookInput) (*lookOutput, error) {
	in.Part = cmp.Or(in.Part, "content")
	read, u := t.readSentPart, newUntrusted()
	if in.Part == "result" || in.Part == "output" {
		read = t.readWorkersPart
	}
	p, err := read(ctx, in, u)
	if err != nil {
		return nil, err
	}
	out := &lookOutput{Untrusted: u, NextOffset: uint64(p.NextOffset)}
	if out.NextOffset == 0 {
		out.Next = "No more " + in.Part + " is stored."
	}
	return out, nil
}

// readSentPart reads a page of the packet's content or metadata, and adds it to the untrusted part of the answer.
func (t *tools) readSentPart(ctx context.Context, in lookInput, u *untrusted) (*page, error) {
	resp, err := call(ctx, t, t.api.LookupPacket, &waystationv1.LookupPacketRequest{RepoId: in.Repo, Sequence: in.Sequence, Group: in.Group})
	switch p := resp.GetPacket().GetPacket(); {
	case err != nil:
		return nil, err
	case p == nil:
		return nil, &refusal{code: codeNotFound, message: "the work is finished or withdrawn, and its " + in.Part + " is no longer stored. Call wait for its outcome"}
	case in.Part == "metadata":
		u.MetadataJSON = metadataPage(p.GetMetadata(), in.Offset)
		return u.MetadataJSON, nil
	default:
		u.Content = contentPage(p, in.Offset)
		return u.Content, nil
	}
}

// readWorkersPart reads a page of the packet's result or live output, and adds it to the untrusted part of the answer.
func (t *tools) readWorkersPart(ctx context.Context, in lookInput, u *untrusted) (*page, error) {
	group, err := t.existingGroup(ctx, in.Group, in.Repo, in.Sequence)
	if err != nil {
		return nil, err
	}
	if in.Part == "output" {
		output, err := t.readOutput(ctx, group, in.Repo, in.Sequence)
		u.Output = pageOf(output, in.Offset)
		return u.Output, err
	}
	resp, err := call(ctx, t, t.api.GetResult, &waystationv1.GetResultRequest{RepoId: in.Repo, Group: group, Sequence: in.Sequence, Empty: true})
	if err == nil && resp.GetResult().GetState() != "done" {
		err = &refusal{code: codeNotFound, message: "the work is not done, so it has no result. Call wait for its state"}
	}
	u.Result = pageOf(resp.GetResult().GetResult(), in.Offset)
	return u.Result, err
}

// readOutput returns the live output of the latest attempt, which is at most 1 MiB.
func (t *tools) readOutput(ctx context.Context, group, repo string, sequence uint64) (output []byte, err error) {
	q := &waystationv1.ReadOutputRequest{Group: group, RepoId: repo, Sequence: sequence}
	for {
		resp, err := call(ctx, t, t.api.ReadOutput, q)
		if err != nil {
			return nil, err
		}
		if resp.GetRun() != q.Run {
			output = nil
		}
		if output = append(output, resp.GetData()...); len(resp.GetData()) == 0 || resp.GetOutcome() != nil {
			return output, nil
		}
		q.Run, q.Offset = resp.GetRun(), resp.GetOffset()
	}
}

// lanePacket returns a packet's state and last error, or nil.
func (t *tools) lanePacket(ctx context.Context, group, repo string, sequence uint64) *waystationv1.LanePacket {
	lane := optional(ctx, t.api.ReadLane, &waystationv1.ReadLaneRequest{Group: group, RepoId: repo, From: sequence, Limit: 1})
	if list := lane.GetPackets(); len(list) == 1 && list[0].GetSequence() == sequence {
		return list[0]
	}
	return nil
}
