package applied

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/storage"
)

var (
	// ErrGone means that a payload is neither in the log nor in the spill. The packet may have been
	// settled since its record was read.
	ErrGone = errors.New("payload is gone")
	// ErrDamaged means that a payload fails its checksum. Such a payload is never served.
	ErrDamaged = errors.New("payload is damaged")
	// ErrReplicaDamaged means that a payload is damaged on this replica only. The replica will be
	// replaced.
	ErrReplicaDamaged = errors.New("replica is given up")
)

// Payload appends the packet that ref refers to, in the sender's protobuf encoding, to dst. It
// reads the log, or the spill if the entry is truncated. The error wraps ErrGone, ErrDamaged,
// ErrReplicaDamaged or an error of the storage.
func (s *State) Payload(ref repository.Ref, dst []byte) ([]byte, error) {
	if ref.Saved == 0 {
		return s.StoredPayload(ref, dst)
	}
	buf := packedBuffers.Get().(*[]byte)
	defer packedBuffers.Put(buf)
	var err error
	if *buf, err = s.StoredPayload(ref, (*buf)[:0]); err != nil {
		return dst, err
	}
	return Unpack(ref, dst, *buf)
}

var packedBuffers = sync.Pool{New: func() any { return new([]byte) }}

// Unpack decompresses a packed payload and appends the packet to dst. Any error wraps ErrDamaged. The payload has
// already passed its checksum, so if Unpack fails on one replica, it fails on all replicas.
func Unpack(ref repository.Ref, dst, payload []byte) ([]byte, error) {
	packet, err := wire.Unpack(dst, payload)
	if err != nil {
		return dst, fmt.Errorf("unpack payload of index %d offset %d: %w: %w", ref.Index, ref.Offset, ErrDamaged, err)
	}
	return packet, nil
}

// StoredPayload appends a payload to dst in its stored form. That form is compressed if ref.Saved is not 0.
func (s *State) StoredPayload(ref repository.Ref, dst []byte) ([]byte, error) {
	dst, err := s.readPayload(ref, dst)
	damaged := errors.Is(err, ErrDamaged) || errors.Is(err, storage.ErrCorrupt)
	if report := s.cfg.Damaged; damaged && report != nil && report(s.Group(), err) {
		err = fmt.Errorf("%w: %s", ErrReplicaDamaged, err.Error()) // does not wrap ErrDamaged, so that the packet does not become a dead letter
	}
	return dst, err
}

// PayloadSpan reads several payloads with one read, and does not unpack them. It appends their whole byte range,
// including any gaps, to dst. refs must be in ascending order. The result is false if a payload is unreadable or
// fails its checksum. The caller can then get the reason from Payload.
func (s *State) PayloadSpan(refs []repository.Ref, dst []byte) ([]byte, bool) {
	start, all, last := len(dst), refs[0], refs[len(refs)-1]
	all.Length = last.Offset + last.Length - all.Offset
	dst, err := s.cfg.Log.ReadAt(s.Group(), all.Index, int(all.Offset), int(all.Length), dst)
	if errors.Is(err, storage.ErrCompacted) {
		dst, err = s.readSpillBesideApply(all, dst[:start])
	}
	if err != nil || len(dst)-start != int(all.Length) {
		return dst[:start], false
	}
	for _, ref := range refs {
		if at := start + int(ref.Offset-all.Offset); !isIntact(dst[at:at+int(ref.Length)], ref) {
			return dst[:start], false
		}
	}
	return dst, true
}

// CachedSpan returns the entry of several payloads, if it is in memory and all of them pass their checksums. refs must be in
// ascending order. The entry is not empty, stays valid, and must not be modified.
func (s *State) CachedSpan(refs []repository.Ref) (entry []byte, ok bool) {
	if s.cfg.CachedEntry == nil {
		return nil, false
	}
	first, last := refs[0], refs[len(refs)-1]
	entry = s.cfg.CachedEntry(s.Group(), first.Index, int(last.Offset+last.Length-first.Offset))
	for _, ref := range refs {
		if uint64(ref.Offset)+uint64(ref.Length) > uint64(len(entry)) || !isIntact(entry[ref.Offset:][:ref.Length], ref) {
			return nil, false
		}
	}
	return entry, len(entry) > 0
}

func isIntact(payload []byte, ref repository.Ref) bool {
	return len(payload) == int(ref.Length) && crc32.Checksum(payload, crc32.MakeTable(crc32.Castagnoli)) == ref.CRC
}

func (s *State) readPayload(ref repository.Ref, dst []byte) ([]byte, error) {
	start := len(dst)
	dst, err := s.cfg.Log.ReadAt(s.Group(), ref.Index, int(ref.Offset), int(ref.Length), dst)
	if errors.Is(err, storage.ErrCompacted) {
		dst, err = s.readSpill(ref, dst[:start])
	}
	if err != nil {
		return dst[:start], fmt.Errorf("read payload of partition %d index %d offset %d: %w", s.id, ref.Index, ref.Offset, err)
	}
	if !isIntact(dst[start:], ref) {
		s.lastSpill.Store(nil) // it may be the damaged copy
		return dst[:start], fmt.Errorf("read payload of partition %d index %d offset %d length %d: %w",
			s.id, ref.Index, ref.Offset, ref.Length, ErrDamaged)
	}
	return dst, nil
}

// readSpill takes the partition's lock only to confirm that a payload is gone.
func (s *State) readSpill(ref repository.Ref, dst []byte) ([]byte, error) {
	if grown, err := s.readSpillBesideApply(ref, dst); !errors.Is(err, ErrGone) {
		return grown, err
	}
	var data []byte
	var ok bool
	err := s.View(func(m *repository.View) (err error) {
		data, ok, err = m.ReadSpill(ref)
		return err
	})
	switch {
	case err != nil:
		return dst, err
	case !ok:
		return dst, ErrGone
	}
	return append(dst, data...), nil
}

// readSpillBesideApply reads spilled bytes without the partition's lock, so that Apply does not wait
// for the disk. It keeps a run's record until its last bytes are read, because the packets of a run
// are usually read one after the other. Its ErrGone is not final.
func (s *State) readSpillBesideApply(ref repository.Ref, dst []byte) ([]byte, error) {
	if r := s.lastSpill.Load(); r != nil {
		if data, last, ok := r.Payload(ref); ok {
			if last {
				s.lastSpill.CompareAndSwap(r, nil)
			}
			return append(dst, data...), nil
		}
	}
	r, ok, err := repository.FindSpillRecord(Reader(s.db), s.id, ref)
	if err != nil || !ok {
		return dst, cmp.Or(err, ErrGone)
	}
	data, last, _ := r.Payload(ref)
	if !last {
		s.lastSpill.Store(&r)
	}
	return append(dst, data...), nil
}
