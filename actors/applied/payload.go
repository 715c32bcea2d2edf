package applied

import (
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/waystation/waystation/actors/repository"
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
	dst, err := s.readPayload(ref, dst)
	damaged := errors.Is(err, ErrDamaged) || errors.Is(err, storage.ErrCorrupt)
	if report := s.cfg.Damaged; damaged && report != nil && report(s.Group(), err) {
		err = fmt.Errorf("%w: %s", ErrReplicaDamaged, err.Error()) // does not wrap ErrDamaged, so that the packet does not become a dead letter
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
