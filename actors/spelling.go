package actors

import (
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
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

// producerOf returns the producer name for a packet's position. Each spelling of a repository's
// name has its own positions.
func producerOf(p *wire.Packet) []byte {
	if len(p.SentAs) == 0 {
		return p.Producer
	}
	return repository.ProducerForSpelling(p.Producer, p.SentAs)
}
