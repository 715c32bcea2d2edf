package actors

import (
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/reponame"
	"github.com/waystation/waystation/messages/wire"
)

// Spelling says what this node's replica of the partition knows of a name that a new repository may not have. What is
// final is true even if the replica is behind, or has another leader.
func (r *Relay) Spelling(repo string) (spelling repository.Spelling, err error) {
	err = r.Partition(r.PartitionOf([]byte(repo))).View(func(m *repository.Machine) error {
		spelling, err = m.Spelling([]byte(repo))
		return err
	})
	return spelling, refuse.OrInternal(err)
}

// mustExist says whether packets of the repository are for one that exists already. It is called while an entry is
// built: none is in flight, so the settings by which that is judged are those that the entry will be applied under.
func (p *Partition) mustExist(repo []byte) (must bool) {
	if reponame.Ordinary(repo) {
		return false
	}
	_ = p.View(func(m *repository.Machine) error { // the callback has no error
		must = m.JudgesNames()
		return nil
	})
	return must
}

// producerOf is the name under which a packet's position counts.
func producerOf(p *wire.Packet) []byte {
	if len(p.SentAs) == 0 {
		return p.Producer
	}
	return repository.ProducerAs(p.Producer, p.SentAs)
}
