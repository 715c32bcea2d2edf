package overview

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/waystation/waystation/actors/census"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/shell"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// untakenGraceMs is how long a packet may be untaken before it is reported. Programs often start in any order, and create their groups.
	untakenGraceMs = 60_000
	// The pause between two counts is untakenRestFactor times the duration of a count, within limits that let the alert fire in five minutes.
	minUntakenRest, maxUntakenRest, untakenRestFactor = 15 * time.Second, 2 * time.Minute, 20
)

// untakenPackets describes a namespace's untaken packets in all partitions that this node leads.
type untakenPackets struct {
	repository.Untaken
	kind string // of the oldest, in words
}

// watchUntaken keeps o.untaken current until ctx ends. It runs in the background, because a count may read all repositories.
func (o *Overview) watchUntaken(ctx context.Context) {
	var counts map[repository.PartitionID]census.UntakenCount
	for rest := minUntakenRest; cadence.Sleep(ctx, rest); {
		began := time.Now()
		counts = o.cfg.Census.CountUntaken(ctx, counts)
		o.untaken.Store(new(o.sumUntaken(counts)))
		rest = min(max(untakenRestFactor*time.Since(began), minUntakenRest), maxUntakenRest)
	}
}

func (o *Overview) sumUntaken(counts map[repository.PartitionID]census.UntakenCount) map[namespace.ID]untakenPackets {
	sums := map[namespace.ID]untakenPackets{}
	for _, p := range o.cfg.Relay.Partitions() {
		for id, x := range counts[p.ID()].ByNamespace {
			if x.Packets == 0 {
				continue
			}
			sum := sums[id]
			total := sum.Packets + x.Packets
			if sum.Packets == 0 || x.Oldest.AcceptedMs < sum.Oldest.AcceptedMs {
				sum = untakenPackets{x, describeKind(p.Payload(x.Oldest.Ref, nil))}
			}
			sum.Packets = total
			sums[id] = sum
		}
	}
	return sums
}

func describeKind(packet []byte, err error) string {
	switch kind := wire.KindOf(packet); {
	case err != nil:
		return "whose kind could not be read"
	case len(kind) == 0:
		return "which has no kind"
	default:
		return fmt.Sprintf("whose kind is %q", kind)
	}
}

// reportedUntaken returns the last count of each namespace that has untaken packets to report, by the namespace's name.
func (o *Overview) reportedUntaken() map[string]untakenPackets {
	reported := map[string]untakenPackets{}
	if sums := o.untaken.Load(); sums != nil {
		for id, x := range *sums {
			graceMs := min(untakenGraceMs, (x.UntilMs-x.Oldest.AcceptedMs)/2)
			if ns := o.cfg.NamespaceName(id); ns != "" && o.cfg.NowMs() >= x.Oldest.AcceptedMs+graceMs {
				reported[ns] = x
			}
		}
	}
	return reported
}

func (o *Overview) untakenFindings() (list []*waystationv1.Finding) {
	for ns, x := range o.reportedUntaken() {
		repo := namespace.Plain(x.Repo)
		reason := fmt.Sprintf("no group takes packet %d, %s. It will be deleted at %s", x.Oldest.Seq, x.kind, time.UnixMilli(x.UntilMs).UTC().Format(time.RFC3339))
		if x.Packets > 1 {
			reason += fmt.Sprintf(". The namespace has at least %d such packets", x.Packets)
		}
		f := NewFinding(packetsUntaken, reason, inNamespace("repo "+shell.Quote(repo), ns))
		f.Namespace, f.RepoId, f.Since = ns, repo, wire.TimestampOf(x.Oldest.AcceptedMs)
		f.Remedy = strings.Replace(f.GetRemedy(), "NAME", ns, 1)
		list = append(list, f)
	}
	return list
}
