package repository

import "bytes"

// From the corrected rules on, no new repository gets a name that package messages/reponame does not allow. The leader
// judges names, since Unicode's data depends on the version of Go, and marks such packets: they go to a repository that
// exists, or nowhere. So the set of these repositories can only be read, never grow, once the partition's level is
// applied: whoever finds that there is none under a spelling may use the composed name from then on.

// Spelling is what a partition knows of a name that a new repository may not have.
type Spelling uint8

// The answers. Only Taken and Closed are final.
const (
	SpellingOpen   Spelling = iota // nothing was accepted under it, but may be
	SpellingTaken                  // a repository has the name, and keeps it
	SpellingClosed                 // no repository has it, and none will
)

// Spelling looks for a repository under a name that a new one may not have. A replica that is behind, or does not lead,
// may answer too: what is final stays true.
func (m *Machine) Spelling(repo []byte) (Spelling, error) {
	r, err := m.peekRepo(repo)
	switch {
	case err != nil:
		return SpellingOpen, err
	case r.lastSeq > 0:
		return SpellingTaken, nil
	case m.JudgesNames():
		return SpellingClosed, nil
	}
	return SpellingOpen, nil
}

// JudgesNames says whether packets for names that new repositories may not have are to be marked as Existing. A
// partition without settings does not know its level yet.
func (m *Machine) JudgesNames() bool { return m.levelCorrected() && m.cfg.Version > 0 }

// spellingSeparator stands between a producer's name and a spelling. It is in no UTF-8.
const spellingSeparator = 0xff

// ProducerAs is the name under which a repository counts the positions of packets that were sent under another spelling
// of its own name. A producer numbers its packets for each spelling apart, from 1: counted together, the packets of the
// second spelling would be taken for resends of the first.
func ProducerAs(producer, spelling []byte) []byte {
	b := make([]byte, 0, len(producer)+1+len(spelling))
	return append(append(append(b, producer...), spellingSeparator), spelling...)
}

// fenceOf finds the fence of a producer, under whatever spelling it sends.
func (m *Machine) fenceOf(producer []byte) fence {
	if len(m.fences) == 0 {
		return fence{}
	}
	if i := bytes.IndexByte(producer, spellingSeparator); i >= 0 {
		producer = producer[:i]
	}
	return m.fences[string(producer)]
}
