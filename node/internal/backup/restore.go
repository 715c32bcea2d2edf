package backup

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/admin/keys"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/storage"
)

// Jump is added to a group's last index by a restore or a recovery. No cluster uses that many
// indexes, so no earlier lease token, sequence or index is used again.
const Jump = repository.RecoveryIndexGap

// Restored is the result of Restore.
type Restored struct {
	meta.Cluster
	Overdue
	// Keys are those that are valid in the new cluster. They may have been revoked since the backup.
	Keys []*waystationv1.Key
}

// RestoreOptions describes the first node of the new cluster.
type RestoreOptions struct {
	DataDir string
	// Node is the node's name.
	Node string
	// Cluster is the new cluster's name, and Retention its packet retention. Zero values keep the old ones.
	Cluster   string
	Retention time.Duration
	Logger    *slog.Logger
}

// Restore creates the data folder of a new single-node cluster from the backup in dir. The data folder must be absent or empty. Restore
// verifies every file of the backup before it touches the data folder.
func Restore(ctx context.Context, dir string, o RestoreOptions) (Restored, error) {
	m, err := Read(dir)
	if err == nil {
		err = inDir(dir).verify(ctx, m)
	}
	if err != nil {
		return Restored{}, fmt.Errorf("restore: %w", err)
	}
	return restoreInPlace(ctx, inDir(dir), m, o)
}

// restore builds the node's databases in the folder temp.
func restore(ctx context.Context, from location, m *Manifest, temp string, o RestoreOptions) (c Restored, err error) {
	to, err := openStores(temp, o.Logger)
	if err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, to.close()) }()
	log := to.log
	id, err := identity.Start(log, rand.Reader)
	if err != nil {
		return c, err
	}
	t := &restoreTarget{dataStores: to, from: from, clusterName: o.Cluster}
	node := meta.Node{ID: id.Node, Name: o.Node, Boot: id.Boot, Life: id.Life, Version: config.Version(), Features: meta.Supported()}
	made, err := t.restoreMeta(ctx, m.Files[0], node)
	if err != nil {
		return c, err
	}
	replicas := made.Replicas
	c.Cluster = made.Cluster
	if c.Keys, err = keys.Restored(&made); err != nil {
		return c, err
	}
	for _, f := range m.Files[1:] {
		if int(f.Group) >= len(replicas) {
			return c, fmt.Errorf("%w: %s belongs to no partition", ErrDamaged, f.Name)
		}
		old := newOverdueCounter(o.Retention)
		if err := t.restorePartition(ctx, f, replicas[f.Group], old); err != nil {
			return c, err
		}
		c.add(old)
	}
	b := member.Membership{Cluster: c.ID, Name: c.Name, Partitions: c.Partitions, HashSeed: c.HashSeed, Replica: replicas[0], Node: o.Node, Founder: true}
	return c, member.SaveMembership(log, b)
}

// restoreTarget is the data folder being built from a backup.
type restoreTarget struct {
	*dataStores
	from        location
	clusterName string // empty: as in the backup
}

// openFile opens a backup file, checks its header, and returns a reader for its records.
func (t *restoreTarget) openFile(ctx context.Context, f File) (io.Closer, *waystationv1.GroupHead, *storage.RangeReader, error) {
	path := t.from.path(f.Name)
	r, err := t.from.openChecked(ctx, f)
	if err != nil {
		return nil, nil, nil, err
	}
	in := bufio.NewReaderSize(r, 1<<20)
	head, err := readHead(in)
	if err == nil && (head.GetGroup() != f.Group || head.GetIndex() != f.Index) {
		err = fmt.Errorf("%w: it is of group %d at %d", ErrDamaged, head.GetGroup(), head.GetIndex())
	}
	known := []uint32{storage.StateFormat, storage.PackedStateFormat, storage.CombinedStateFormat, storage.FinishedStateFormat, storage.TenantsStateFormat, storage.SplitStateFormat}
	if err == nil && !slices.Contains(known, head.GetFormat()) {
		err = fmt.Errorf("%w: its records are of format %d, this program knows %v: restore with the version that wrote it",
			ErrFormat, head.GetFormat(), known)
	}
	if err != nil {
		return nil, nil, nil, errors.Join(fmt.Errorf("%s: %w", path, err), r.Close())
	}
	return r, head, storage.NewRangeReader(in), nil
}

const maxHeadBytes = 1 << 20

func readHead(r io.Reader) (*waystationv1.GroupHead, error) {
	front := make([]byte, len(headMagic)+8)
	if _, err := io.ReadFull(r, front); err != nil {
		return nil, damagedIfShort(err)
	}
	size := binary.BigEndian.Uint32(front[len(headMagic):])
	if string(front[:len(headMagic)]) != headMagic || size > maxHeadBytes {
		return nil, fmt.Errorf("%w: it begins with %q", ErrFormat, front[:len(headMagic)])
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(r, data); err != nil {
		return nil, damagedIfShort(err)
	}
	head := &waystationv1.GroupHead{}
	if crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) != binary.BigEndian.Uint32(front[len(headMagic)+4:]) || proto.Unmarshal(data, head) != nil {
		return nil, fmt.Errorf("%w: its head does not match its checksum", ErrDamaged)
	}
	return head, nil
}

// damagedIfShort reports an unexpected end of file as damage. Other read errors stay unchanged, because they may be temporary.
func damagedIfShort(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return err
}

// forEachRecord calls visit for each record of a backup file, and then checks the file's checksum.
func (t *restoreTarget) forEachRecord(ctx context.Context, f File, visit func(head *waystationv1.GroupHead, k, v []byte) error) (*waystationv1.GroupHead, error) {
	file, head, records, err := t.openFile(ctx, f)
	if err != nil {
		return nil, err
	}
	for err == nil {
		var k, v []byte
		if k, v, err = records.Next(); err == nil {
			err = visit(head, k, v)
		}
	}
	if err == io.EOF { //nolint:errorlint // only a complete stream ends with an unwrapped io.EOF
		err = nil
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return head, fmt.Errorf("%s: %w", t.from.path(f.Name), err)
	}
	return head, nil
}

func (t *restoreTarget) restoreMeta(ctx context.Context, f File, n meta.Node) (made meta.RebootstrapResult, err error) {
	var old []meta.Record
	head, err := t.forEachRecord(ctx, f, func(_ *waystationv1.GroupHead, k, v []byte) error {
		old = append(old, meta.Record{Key: bytes.Clone(k), Value: bytes.Clone(v)})
		return nil
	})
	if err != nil {
		return made, err
	}
	var id meta.ClusterID
	_, _ = rand.Read(id[:]) // documented never to fail
	made, err = meta.Rebootstrap(old, meta.RebootstrapOptions{Cluster: id, Name: t.clusterName, Node: n, Applied: head.GetIndex() + Jump, NowMs: time.Now().UnixMilli()})
	if err != nil {
		return made, err
	}
	return made, t.putMeta(made, restoredPosition(head))
}

// restoredPosition returns the index and term at which a restored group continues.
func restoredPosition(head *waystationv1.GroupHead) storage.LogPosition {
	return storage.LogPosition{Index: head.GetIndex() + Jump, Term: head.GetTerm() + 1}
}

func (t *restoreTarget) restorePartition(ctx context.Context, f File, replica storage.ReplicaID, old *repository.RetentionPreview) error {
	g := storage.RaftGroupID(f.Group)
	stage, err := t.state.NewStage(g)
	if err != nil {
		return err
	}
	head, err := t.forEachRecord(ctx, f, func(head *waystationv1.GroupHead, k, v []byte) error {
		v, keep := repository.RebaseRecord(k, v, head.GetIndex()+Jump)
		if !keep {
			return nil
		}
		if v, err = old.CountRecord(k, v); err != nil {
			return err
		}
		return stage.Add(k, v)
	})
	if err != nil {
		return errors.Join(err, stage.Discard())
	}
	return t.install(stage, storage.ReplicaRecord{Group: g, Replica: replica, Truncated: restoredPosition(head)})
}
