package repository

import (
	"encoding/binary"
	"fmt"

	"github.com/waystation/waystation/internal/prefetch"
)

// rankState is what is retained of one priority of a repository.
type rankState struct {
	count   uint64 // retained packets
	first   Seq    // at or below the first retained one; what lies below it in a run is gone
	last    Seq    // the last one that was ever given
	delayed uint64 // retained packets with deliver_after
}

// repo is one repository's record, with the producers and lanes that were lately
// looked at. It is a cache of the state: dropping one loses nothing.
type repo struct {
	id         string
	filterHash uint64 // of id, as the filter has it
	tableHash  uint64 // the cache's
	lastSeq    Seq
	bytes      uint64
	ageIndexMs int64 // its entry in the age index; 0: none
	ranks      [Ranks]rankState
	inline     inlineRuns

	touched         bool
	referenced      bool // it was used since the cache last looked
	evictedRecently bool // it had not been out of the cache for long
	stored          bool // it has a record
	producers       producerSet
	lanes           []groupLane // by group
	cost            int         // bytes of memory, about
	prev, next      *repo       // in the cache's list
}

type groupLane struct {
	group GroupID
	lane  *lane
}

func (r *repo) retainedPackets() (n uint64) {
	for i := range r.ranks {
		n += r.ranks[i].count
	}
	return n
}

// Flags of a repository's record.
const (
	repoHasOtherProducers = 1 << 0 // producers have, or had, records of their own
	repoHasInlineProducer = 1 << 1 // the repository's own producer follows, at the end
	repoHasInlineRuns     = 1 << 2 // packets follow, before that
	repoHasRank           = 1 << 3 // shifted by the rank: its state follows
)

func (r *repo) flags() (f byte) {
	if r.producers.hasOthers {
		f |= repoHasOtherProducers
	}
	if r.producers.inline != nil {
		f |= repoHasInlineProducer
	}
	if r.inline.n > 0 {
		f |= repoHasInlineRuns
	}
	for i := range r.ranks {
		if r.ranks[i] != (rankState{}) {
			f |= repoHasRank << i
		}
	}
	return f
}

// hasInline says that a repository's record has packets, or that it is damaged.
func hasInline(record []byte) bool { return len(record) < 2 || record[1]&repoHasInlineRuns != 0 }

// append leaves out what is as in most repositories, and of times what they have in common: there may be millions.
func (r *repo) append(b []byte) []byte {
	flags := r.flags()
	b = append(b, version1, flags)
	b = binary.AppendUvarint(b, uint64(r.lastSeq))
	b = binary.AppendUvarint(b, r.bytes)
	b = binary.AppendUvarint(b, uint64(r.ageIndexMs))
	for i := range r.ranks {
		if s := &r.ranks[i]; flags&(repoHasRank<<i) != 0 {
			b = binary.AppendUvarint(b, s.count)
			b = binary.AppendUvarint(b, uint64(s.first))
			b = binary.AppendUvarint(b, uint64(s.last))
			b = binary.AppendUvarint(b, s.delayed)
		}
	}
	if flags&repoHasInlineRuns != 0 {
		b = r.inline.append(b, r.ageIndexMs)
	}
	if flags&repoHasInlineProducer != 0 {
		b = r.producers.inline.appendFields(appendBytes(b, r.producers.inlineName), r.ageIndexMs)
	}
	return b
}

// decode reads a record into a new repository. Its own producer's name takes no new memory if it stands there already,
// as many repositories have the same.
func (r *repo) decode(b []byte) error {
	d := decoder{b: b}
	if v := d.byte(); d.err == nil && v != version1 {
		return fmt.Errorf("unknown version %d", v)
	}
	flags := d.byte()
	r.producers.hasOthers = flags&repoHasOtherProducers != 0
	r.lastSeq, r.bytes, r.ageIndexMs = Seq(d.uvarint()), d.uvarint(), int64(d.uvarint())
	for i := range r.ranks {
		if flags&(repoHasRank<<i) != 0 {
			r.ranks[i] = rankState{count: d.uvarint(), first: Seq(d.uvarint()), last: Seq(d.uvarint()), delayed: d.uvarint()}
		}
	}
	if flags&repoHasInlineRuns != 0 {
		r.inline.decode(&d, r.ageIndexMs)
	}
	if flags&repoHasInlineProducer == 0 || d.err != nil {
		return d.err
	}
	if name := d.bytes(); r.producers.inlineName != string(name) {
		r.producers.inlineName = string(name)
	}
	r.producers.inline = &r.producers.inlineStorage
	return r.producers.inline.decodeFields(&d, r.ageIndexMs)
}

// loadRepo returns the repository's record; it is new and empty if there is none.
func (m *Machine) loadRepo(id []byte) (*repo, error) {
	r, hash, err := m.findRepo(id)
	if r == nil && err == nil {
		r = m.repos.allocate(hash, id)
		m.repos.put(r)
	}
	return r, err
}

// findRepo returns the repository's record, or nil if there surely is none, and the hash of its name.
func (m *Machine) findRepo(id []byte) (*repo, uint64, error) {
	if r := m.repos.get(id); r != nil {
		prefetch.Object(r) // all of it is needed soon
		return r, r.filterHash, nil
	}
	hash := m.hashRepo(id)
	record, recently := m.repos.records.take(hash, id)
	if record == nil && !m.repoFilter.mayContain(hash) {
		return nil, hash, nil
	}
	r := m.repos.allocate(hash, id)
	r.evictedRecently = recently
	if err := m.readRepo(r, record); err != nil {
		return nil, hash, err
	}
	m.repos.put(r)
	if p := r.producers.inline; p != nil {
		m.lastProducer = r.producers.inlineName
		m.chargeProducer(r, p)
	}
	return r, hash, nil
}

// readRepo has r be what its record says, if it has one: that from the shelf, or else the state's.
func (m *Machine) readRepo(r *repo, record []byte) (err error) {
	if r.stored = record != nil; !r.stored {
		if record, r.stored, err = m.state.Get(m.keyRepo(r.id)); err != nil || !r.stored {
			return err
		}
	}
	r.producers.inlineName = m.lastProducer
	return m.corruptRepoError(r, r.decode(record))
}

// corruptRepoError names the record that something is wrong with, if it is.
func (m *Machine) corruptRepoError(r *repo, cause error) error {
	if cause == nil {
		return nil
	}
	return &CorruptError{cloneKey(m.keyRepo(r.id)), cause.Error()}
}

// hashRepo is what the shelf and the filter know a repository by.
func (m *Machine) hashRepo(id []byte) uint64 {
	return hashKeySuffix(m.keepKeyBuf(appendRepo(m.key(tableRepo), id))[repoHashOffset:])
}

// peekRepo is loadRepo for a look at very many that nobody works on: the memory for repositories
// stays as it is. What it returns is valid until the next call, and not to be changed.
func (m *Machine) peekRepo(id []byte) (*repo, error) {
	if r := m.repos.peek(id); r != nil {
		return r, nil
	}
	hash := m.hashRepo(id)
	m.peekedRepo = repo{id: string(id), filterHash: hash, inline: m.peekedRepo.inline.emptied()}
	return &m.peekedRepo, m.readRepo(&m.peekedRepo, m.repos.records.peek(hash, id))
}

// peekRepoInMemory is peekRepo for one that is in memory, or else nil. Its name is not there. The hash is the filter's.
func (m *Machine) peekRepoInMemory(id []byte) (r *repo, hash uint64, err error) {
	if r := m.repos.get(id); r != nil {
		return r, r.filterHash, nil
	}
	hash = m.hashRepo(id)
	record := m.repos.records.peek(hash, id)
	if record == nil {
		return nil, hash, nil
	}
	m.peekedRepo = repo{filterHash: hash, inline: m.peekedRepo.inline.emptied()}
	return &m.peekedRepo, hash, m.readRepo(&m.peekedRepo, record)
}

func (m *Machine) storeRepo(r *repo) {
	r.touched = false
	m.vbuf = r.append(m.vbuf[:0])
	key := m.keyRepo(r.id)
	m.eff.set(key, m.vbuf)
	if !r.stored {
		r.stored = true
		m.addToRepoFilter(r.filterHash)
	}
}
