package applied

import (
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

var (
	// ErrGone says that a payload is neither in the log nor spilled: look its record
	// up again, it may have been settled meanwhile.
	ErrGone = errors.New("payload is gone")
	// ErrDamaged says that a payload's bytes are not those that were accepted. It is
	// never served.
	ErrDamaged = errors.New("payload is damaged")
	// ErrGivenUp says that this replica's copy of a payload is damaged, and that the
	// replica is to be replaced: others have it.
	ErrGivenUp = errors.New("replica is given up")
)

// Payload appends the packet that ref refers to, as its sender's protobuf bytes,
// to dst: from the log, or from the spill once that prefix is truncated. The
// error wraps ErrGone or ErrDamaged, or is the storage's.
func (s *State) Payload(ref repository.Ref, dst []byte) ([]byte, error) {
	dst, err := s.readPayload(ref, dst)
	damaged := errors.Is(err, ErrDamaged) || errors.Is(err, storage.ErrCorrupt)
	if report := s.cfg.Damaged; damaged && report != nil && report(s.Group(), err) {
		err = fmt.Errorf("%w: %s", ErrGivenUp, err.Error()) // no kind of damage: others have it
	}
	return dst, err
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
	got := dst[start:]
	if len(got) != int(ref.Length) || crc32.Checksum(got, crc32.MakeTable(crc32.Castagnoli)) != ref.CRC {
		return dst[:start], fmt.Errorf("read payload of partition %d index %d offset %d length %d: %w",
			s.id, ref.Index, ref.Offset, ref.Length, ErrDamaged)
	}
	return dst, nil
}

func (s *State) readSpill(ref repository.Ref, dst []byte) ([]byte, error) {
	var data []byte
	var ok bool
	err := s.View(func(m *repository.Machine) (err error) {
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
