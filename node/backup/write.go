package backup

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"math"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/partition"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Source streams one raft group of a cluster: the header first, then the records. For a partition that has been split, it streams the
// lowest heir. For AllPartitions, it streams one partition after the other.
type Source func(ctx context.Context, group uint32, each func(*waystationv1.ExportGroupResponse) error) error

// AllPartitions stands for a raft group in a request for all partitions, as they were at one cut that no send has crossed.
const AllPartitions = math.MaxUint32

// errNeedsCut means that the files written so far must be replaced by those of AllPartitions.
var errNeedsCut = errors.New("the partitions must be copied at one cut")

// ErrRetry is returned by a Source to make Write request the group again from the start.
var ErrRetry = errors.New("ask again")

// headMagic starts each file. It is followed by the header's length u32, its CRC32C u32, and the
// header.
const headMagic = "wsbackup\x01"

// Write creates a backup in dir, which must be absent or empty. It writes the partitions first and
// meta last, so that meta knows everything that the partitions refer to. It calls onFile after each
// group, and again if it has to replace the group's file.
func Write(ctx context.Context, dir string, from Source, onFile func(File)) (*Manifest, error) {
	if err := ensureEmptyDir(dir); err != nil {
		return nil, fmt.Errorf("back up: %w", err)
	}
	m, err := inDir(dir).writeGroups(ctx, from, onFile)
	if err == nil {
		err = inDir(dir).writeManifest(ctx, m)
	}
	if err != nil {
		return nil, err
	}
	return m, nil
}

// writeGroups writes all files but the manifest, and returns the manifest. It copies each partition at its own moment, which costs
// the cluster least, unless it meets one that uses sends. Then it starts again, with all partitions at one cut.
func (l location) writeGroups(ctx context.Context, from Source, onFile func(File)) (*Manifest, error) {
	for atCut := false; ; atCut = true {
		m := &Manifest{Format: Format, CreatedAt: time.Now().UTC().Truncate(time.Second), Cut: atCut, Files: make([]File, 1)}
		w := &groupWriter{to: l, from: from, onFile: onFile, atCut: atCut, manifest: m}
		err := w.writeAll(ctx)
		if err == nil {
			return m, nil
		}
		if !errors.Is(err, errNeedsCut) || ctx.Err() != nil {
			return nil, err
		}
		var written []string
		for _, f := range m.Files[1:] {
			written = append(written, f.Name)
		}
		if err := l.store.remove(ctx, l.folder, written); err != nil {
			return nil, fmt.Errorf("back up: %w", err)
		}
	}
}

// groupWriter writes the files of one attempt, and lists them in the manifest.
type groupWriter struct {
	to       location
	from     Source
	onFile   func(File)
	atCut    bool
	manifest *Manifest
	walk     rangeWalk
}

func (w *groupWriter) writeAll(ctx context.Context) error {
	if w.atCut {
		err := w.request(ctx, AllPartitions)
		if errors.Is(err, ErrRetry) { // a cut cannot be resumed
			err = errors.Join(err, errNeedsCut)
		}
		if err == nil && !w.walk.ended {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return fmt.Errorf("back up the partitions: %w", err)
		}
	}
	for w.manifest.Files[0].Name == "" {
		group := w.walk.group()
		if err := w.request(ctx, group); err != nil && (!errors.Is(err, ErrRetry) || ctx.Err() != nil) {
			return fmt.Errorf("back up group %d: %w", group, err)
		}
	}
	return nil
}

// request writes a file for each group that the source answers with.
func (w *groupWriter) request(ctx context.Context, group uint32) error {
	var file *groupFile
	finish := func() error {
		head := file.head
		f, err := file.commit()
		if file = nil; err != nil {
			return err
		}
		return w.add(f, head)
	}
	err := w.from(ctx, group, func(r *waystationv1.ExportGroupResponse) (err error) {
		head := r.GetHead()
		switch {
		case file == nil && head == nil:
			return errors.New("the node sent no head")
		case head == nil:
			_, err = file.out.Write(r.GetData())
			return err
		case head.GetUsesSends() && !w.atCut:
			return errNeedsCut
		case file != nil:
			if err := finish(); err != nil {
				return err
			}
		}
		if file, err = w.to.createGroupFile(ctx, head); err != nil {
			return err
		}
		return writeHead(&file.out, head)
	})
	switch {
	case file == nil:
		return cmp.Or(err, io.ErrUnexpectedEOF)
	case err != nil:
		return errors.Join(err, file.file.Abort())
	}
	return finish()
}

// add lists a file in the manifest, if it is the one that must follow.
func (w *groupWriter) add(f File, head *waystationv1.GroupHead) error {
	m, group := w.manifest, w.walk.group()
	id, initial := hex.EncodeToString(head.GetClusterId()), int(head.GetPartitions())
	if m.Partitions == 0 {
		m.ClusterID, w.walk.layout.Initial = id, min(max(initial, 1), partition.MaxCount)
	}
	if initial != w.walk.layout.Initial || group == 0 && f.Group != 0 || group != 0 && !w.walk.advance(f.Group) {
		return fmt.Errorf("the node answered with group %d of %d partitions", f.Group, initial)
	}
	if id != m.ClusterID {
		return fmt.Errorf("cluster %s answered in place of cluster %s: check --addr", id, m.ClusterID)
	}
	w.onFile(f)
	if group == 0 {
		m.Files[0], m.Cluster = f, head.GetClusterName()
		return nil
	}
	m.Files, m.Partitions = append(m.Files, f), m.Partitions+1
	if int(f.Group) > initial {
		m.Format, m.Initial = splitFormat, initial
	}
	return nil
}

// hashingWriter counts and hashes the bytes that it writes.
type hashingWriter struct {
	w     io.Writer
	sum   hash.Hash
	bytes int64
}

func (s *hashingWriter) Write(b []byte) (int, error) {
	n, err := s.w.Write(b)
	_, _ = s.sum.Write(b[:n]) // a hash never fails
	s.bytes += int64(n)
	return n, err
}

// groupFile is the file of one group, while it is written.
type groupFile struct {
	head *waystationv1.GroupHead
	file fileWriter
	buf  *bufio.Writer
	out  hashingWriter
}

func (l location) createGroupFile(ctx context.Context, head *waystationv1.GroupHead) (*groupFile, error) {
	file, err := l.store.create(ctx, l.folder, fileName(head.GetGroup()))
	if err != nil {
		return nil, err
	}
	buf := bufio.NewWriterSize(file, 1<<20)
	return &groupFile{head, file, buf, hashingWriter{w: buf, sum: sha256.New()}}, nil
}

func (f *groupFile) commit() (File, error) {
	if err := f.buf.Flush(); err != nil {
		return File{}, errors.Join(err, f.file.Abort())
	}
	group := f.head.GetGroup()
	return File{Name: fileName(group), Group: group, Index: f.head.GetIndex(), Bytes: f.out.bytes, SHA256: hex.EncodeToString(f.out.sum.Sum(nil))}, f.file.Commit()
}

func writeHead(w io.Writer, head *waystationv1.GroupHead) error {
	data, err := proto.Marshal(head)
	if err != nil {
		return err
	}
	b := binary.BigEndian.AppendUint32([]byte(headMagic), uint32(len(data)))
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)))
	_, err = w.Write(append(b, data...))
	return err
}
