package state

import (
	"bytes"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/prefetch"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// LoadRepo returns a repository from the cache, and loads it first if needed. A repository without
// a record is empty.
func (st *Partition) LoadRepo(id []byte) (*Repo, error) {
	r, hash, err := st.findRepo(id)
	if r == nil && err == nil {
		r = st.Repos.Allocate(hash, id)
		st.Repos.Put(r)
	}
	return r, err
}

// findRepo returns a repository, and loads it into the cache if needed. It returns nil if the Bloom filter shows that the repository has no
// record. It also returns the name's hash for that filter.
func (st *Partition) findRepo(id []byte) (*Repo, uint64, error) {
	if r := st.Repos.get(id); r != nil {
		prefetch.Object(r) // the caller will use all of it
		return r, r.FilterHash, nil
	}
	hash := st.HashRepo(id)
	record, recently := st.Repos.Records.take(hash, id)
	if record == nil {
		if r, err := st.findFinished(id, hash); r != nil || err != nil || !st.RepoFilter.MayContain(hash) {
			return r, hash, err
		}
	}
	r := st.Repos.Allocate(hash, id)
	r.evictedRecently = recently
	if err := st.readRepo(r, record); err != nil {
		return nil, hash, err
	}
	st.Repos.Put(r)
	if p := r.Producers.Inline; p != nil {
		st.lastProducer = r.Producers.InlineName
		st.ChargeProducer(r, p)
	}
	return r, hash, nil
}

// readRepo decodes record into r. If record is nil, it reads the record from the state, and leaves
// r empty if there is none.
func (st *Partition) readRepo(r *Repo, record []byte) (err error) {
	if r.Stored = record != nil; !r.Stored {
		if !st.RepoFilter.MayContain(r.FilterHash) {
			return nil
		}
		if record, r.Stored, err = st.Reader.Get(st.Keys.Repo(r.ID)); err != nil || !r.Stored {
			return err
		}
	}
	r.Producers.InlineName = st.lastProducer
	return st.CorruptRepoError(r, r.Decode(record))
}

// CorruptRepoError wraps cause in a CorruptError with the repository's key. It returns nil if cause
// is nil.
func (st *Partition) CorruptRepoError(r *Repo, cause error) error {
	if cause == nil {
		return nil
	}
	return Corrupt(st.Keys.Repo(r.ID), cause.Error())
}

// HashRepo returns a repository's hash for the filter and the record cache.
func (st *Partition) HashRepo(id []byte) uint64 {
	return HashKeySuffix(st.Keys.RepoBytes(id)[record.RepoHashOffset:])
}

// PeekRepo reads a repository without changing the caches, for passes over many inactive repositories. The result is read-only and valid
// until the next call. A finished repository may be returned as empty.
func (st *Partition) PeekRepo(id []byte) (*Repo, error) {
	if r := st.Repos.Peek(id); r != nil {
		return r, nil
	}
	hash := st.HashRepo(id)
	st.peekedRepo = Repo{ID: string(id), FilterHash: hash, Repo: st.peekedRepo.Emptied()}
	return &st.peekedRepo, st.readRepo(&st.peekedRepo, st.Repos.Records.peek(hash, id))
}

// PeekRepoInMemory returns a read-only repository if it is in one of the caches, and otherwise nil. The result's id may be unset. It also
// returns the name's hash for the Bloom filter.
func (st *Partition) PeekRepoInMemory(id []byte) (r *Repo, hash uint64, err error) {
	if r := st.Repos.get(id); r != nil {
		return r, r.FilterHash, nil
	}
	hash = st.HashRepo(id)
	record := st.Repos.Records.peek(hash, id)
	if record == nil {
		return nil, hash, nil
	}
	st.peekedRepo = Repo{FilterHash: hash, Repo: st.peekedRepo.Emptied()}
	return &st.peekedRepo, hash, st.readRepo(&st.peekedRepo, record)
}

// LoadProducer returns nil if the producer is unknown in the repository or has expired.
func (st *Partition) LoadProducer(r *Repo, id []byte) (*record.Producer, error) {
	p, err := st.FindProducer(r, id)
	if p == nil || st.IdleExpired(p.SeenMs, st.LogTimeMs) {
		return nil, err
	}
	return p, nil
}

// FindProducer returns a producer's state in a repository, even if it has expired, or nil if it has no record.
func (st *Partition) FindProducer(r *Repo, id []byte) (*record.Producer, error) {
	if p, ok := r.Producers.Get(id); ok {
		return p, nil
	}
	key := st.Keys.Producer(r.ID, id)
	v, ok, err := st.Reader.Get(key)
	if err != nil || !ok {
		return nil, err
	}
	p := &record.Producer{}
	if err := p.Decode(v); err != nil {
		return nil, Corrupt(key, err.Error())
	}
	r.Producers.SetOther(st.ProducerName(id), p)
	st.ChargeProducer(r, p)
	return p, nil
}

// ProducerName converts id to a string. It reuses the last string, because consecutive repositories
// often have the same producer.
func (st *Partition) ProducerName(id []byte) string {
	if st.lastProducer != string(id) {
		st.lastProducer = string(id)
	}
	return st.lastProducer
}

func (st *Partition) ChargeProducer(r *Repo, p *record.Producer) {
	cost := ProducerCost + PositionCost*cap(p.Ranges)
	st.Repos.Charge(r, cost-p.Charged)
	p.Charged = cost
}

// CheckPosition recognises duplicates, gaps and fenced epochs by a packet's position. It returns
// false if the position is the producer's next one, so that the packet may be accepted.
func (st *Partition) CheckPosition(id namespace.ID, prod *record.Producer, producer []byte, epoch, position uint64) (PublishResult, bool) {
	if epoch < st.FenceOf(id, producer).Epoch {
		return PublishResult{Code: Fenced}, true
	}
	switch {
	case prod == nil && position != 1:
		return PublishResult{Code: UnknownProducer}, true
	case prod == nil:
		return PublishResult{}, false
	case epoch < prod.Epoch:
		return PublishResult{Code: Fenced}, true
	case epoch > prod.Epoch && position != 1:
		return PublishResult{Code: Gap, Expected: 1}, true
	case epoch > prod.Epoch:
		return PublishResult{}, false
	case position > prod.Last+1:
		return PublishResult{Code: Gap, Expected: prod.Last + 1}, true
	case position <= prod.Last:
		if seq, ok := prod.SeqOf(position); ok {
			return PublishResult{Seq: seq, Code: Duplicate}, true
		}
		return PublishResult{Code: TooOld, Expected: prod.Last + 1}, true
	}
	return PublishResult{}, false
}

// FenceOf returns a producer's minimum epoch in a namespace. It ignores any suffix of the name from SpellingSeparator on.
func (st *Partition) FenceOf(id namespace.ID, producer []byte) record.Fence {
	if len(st.Fences) == 0 {
		return record.Fence{}
	}
	if i := bytes.IndexByte(producer, SpellingSeparator); i >= 0 {
		producer = producer[:i]
	}
	if id != namespace.Default {
		var buf [128]byte
		return st.Fences[string(append(id.AppendPrefix(buf[:0]), producer...))]
	}
	return st.Fences[string(producer)]
}

// IdleExpired reports whether a producer or fence last seen at seenMs has expired by nowMs.
func (st *Partition) IdleExpired(seenMs, nowMs int64) bool {
	return seenMs+int64(st.Cfg.ProducerIdleMs) <= nowMs
}

// FenceByAge is an element of Partition.FencesByAge. It is obsolete if the producer has a newer
// fence.
type FenceByAge struct {
	AtMs int64
	Name string
}

// SpellingSeparator follows a producer's name if an alternative spelling of the repository's name is appended. UTF-8 never has this byte.
const SpellingSeparator = 0xff

// SeqFloor returns the value above which the entry with the given index assigns sequences. The value is 0 at first, and rises with each
// recovery or restore (see RecoveryIndexGap). So a sequence that lost replicas have assigned is never reused, even if only those replicas
// knew the repository.
func SeqFloor(index uint64) record.Seq { return record.Seq(index &^ (wire.RecoveryIndexGap - 1)) }
