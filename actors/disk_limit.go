package actors

import (
	"fmt"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

var refusedNamespaceFull = &refuse.Refusal{
	Code: refuse.CodeResourceExhausted, RetryAfter: time.Second, Reason: refuse.ReasonNamespaceDisk,
	Message: "the namespace has reached its disk limit (--disk-bytes); send again later",
}

// fullNamespaceMemory is how long a partition keeps checking packets before it proposes them, after one did not fit into its namespace.
const fullNamespaceMemory = time.Minute

func (p *Partition) hadFullNamespace() bool {
	until := p.checksDiskLimitUntil.Load()
	return until != 0 && time.Duration(until) > p.relay.now()
}

// checkDiskLimit refuses a repository's new packets if Apply would find no room for the first of them. Otherwise each
// retry would write the packets to the log again, and so take the disk space that the limit is meant to protect.
func (p *Partition) checkDiskLimit(list []queuedPacket) *refuse.Refusal {
	repo, first := list[0].repo.name, list[0].in.packet(list[0].at)
	if p.hadFullNamespace() && !first.FromWorker && repository.Read(p, func(m *repository.View) bool { return m.ExceedsDiskLimit(repo, len(first.Raw)) }) {
		return p.namespaceFullRefusal(repo)
	}
	return nil
}

// namespaceFullRefusal is refusedNamespaceFull with the figures of a repository's namespace.
func (p *Partition) namespaceFullRefusal(repo []byte) *refuse.Refusal {
	var u repository.NamespaceUsage
	var untaken bool
	p.Read(func(m *repository.View) { u, untaken = m.NamespaceUsage(namespace.Of(repo)), hasUntaken(m, repo) })
	r := *refusedNamespaceFull
	if u.Limit > 0 { // otherwise the limit has just been removed
		r.Message = fmt.Sprintf("the packet does not fit into the namespace's disk limit: its waiting packets, dead letters, states and timers take %d bytes, and it has --disk-bytes %d. "+
			"Send again when workers have caught up, discard dead letters, or raise the limit with `namespace set`", u.Stored-u.Spare+u.Elsewhere, u.Limit)
	}
	if untaken {
		r.Message += untakenFillToo
	} else {
		r.Message += ". `findings` shows whether packets wait that no group takes"
	}
	p.checksDiskLimitUntil.Store(int64(p.relay.now() + fullNamespaceMemory))
	p.relay.noteFull(repo, "", r.Reason)
	return &r
}
