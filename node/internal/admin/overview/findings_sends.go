package overview

import (
	"fmt"
	"slices"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/shell"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// refusedSendsMs is how long a target must refuse a source's sends before that is reported. An election takes less time.
const refusedSendsMs = 10_000

// sendFindings returns a finding for each repository in this node's partitions whose sends a target keeps refusing.
func (o *Overview) sendFindings() (list []*waystationv1.Finding) {
	sinceMs := o.cfg.NowMs() - refusedSendsMs
	for _, p := range o.cfg.Relay.Partitions() {
		if _, leads := p.Leading(); !leads {
			continue
		}
		sources := repository.Read(p, func(m *repository.View) (sources []string) {
			queues, _ := m.RefusedSends(sinceMs) // a damaged replica has its own finding
			for _, q := range queues {
				sources = append(sources, string(q.Source))
			}
			return sources
		})
		slices.Sort(sources)
		for _, source := range slices.Compact(sources) {
			if len(list) == maxOfAKind {
				return list
			}
			x := repository.Read(p, func(m *repository.View) repository.WaitingSends { x, _ := m.WaitingSends(source); return x })
			if ns := o.cfg.NamespaceName(namespace.Of(source)); ns != "" && x.Refused.Target != nil {
				list = append(list, sendFinding(ns, &x))
			}
		}
	}
	return list
}

func sendFinding(ns string, x *repository.WaitingSends) *waystationv1.Finding {
	target := string(namespace.Plain(x.Refused.Target))
	reason := fmt.Sprintf("the repository has %s. Its target %q refuses them: %s", diagnosis.Plural(x.Packets, "waiting send", "waiting sends"), target, x.Refused.Refusal)
	if x.Full {
		reason += ". The waiting sends have reached the limits of a backlog, so none of this repository's packets is delivered"
	}
	f := NewFinding(sendsRefused, reason, inNamespace("repo "+shell.Quote(target), ns))
	f.Namespace, f.RepoId, f.Since = ns, string(namespace.Plain(x.Refused.Source)), wire.TimestampOf(x.Refused.SinceMs)
	return f
}
