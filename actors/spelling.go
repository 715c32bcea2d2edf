package actors

import (
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/reponame"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// Spelling looks up, in this node's replica, a name that is not allowed for a new repository. A
// final answer is valid even if the replica is behind or is a follower.
func (r *Relay) Spelling(repo string) (spelling repository.Spelling, err error) {
	err = r.Partition(r.PartitionOf([]byte(repo))).View(func(m *repository.View) error {
		spelling, err = m.Spelling([]byte(repo))
		return err
	})
	return spelling, refuse.OrInternal(err)
}

// mustExist reports whether this name is allowed only for a repository that already exists. It reads only the
// applied settings. So while the feature level is being raised, a packet may still be accepted under the old rule.
func (p *Partition) mustExist(repo []byte) (must bool) {
	if reponame.IsCanonical(namespace.Plain(repo)) {
		return false
	}
	p.Read(func(m *repository.View) { must = m.RestrictsNames() })
	return must
}

// producerOf returns the producer name for a packet's position. Each spelling of a repository's
// name has its own positions.
func producerOf(p *wire.Packet) []byte {
	if len(p.SentAs) == 0 {
		return p.Producer
	}
	return repository.ProducerForSpelling(p.Producer, p.SentAs)
}
