package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/waystation/waystation/internal/protocol/partition"
)

var (
	// ErrIncomplete means that a folder is not a backup, or that the backup was not finished.
	ErrIncomplete = errors.New("not a complete backup")
	// ErrDamaged means that a file has changed since it was written.
	ErrDamaged = errors.New("backup is damaged")
	// ErrFormat means that the backup has a format that this version cannot read.
	ErrFormat = errors.New("backup has another format")
	// ErrNotEmpty means that a target folder is not empty.
	ErrNotEmpty = errors.New("folder is not empty")
)

// Format is the version of a backup's layout.
const Format = 1

// splitFormat replaces Format in a backup that has a partition from a split, so that older versions do not call it damaged.
const splitFormat = 2

const manifestName = "manifest.json"

// Manifest describes a backup. It is stored as manifest.json.
type Manifest struct {
	Format     int    `json:"format"`
	ClusterID  string `json:"cluster_id"`
	Cluster    string `json:"cluster"`
	Partitions int    `json:"partitions"`
	// Initial is the number of partitions with which the cluster was created. It is set only in splitFormat.
	Initial   int       `json:"initial_partitions,omitempty"`
	CreatedAt time.Time `json:"created_at"`
	// Cut is true if all partitions were copied at one cut. A command before 0.6.0 takes none, even if the cluster uses sends.
	Cut bool `json:"cut,omitempty"`
	// Files has meta and then the partitions, in the order of their ranges. Each hash is in exactly one file. A partition may have been
	// split after its file was written, so the files need not be those of one partition.Layout.
	Files []File `json:"files"`
}

// layout returns the first layout in which all of the backup's partitions have been created.
func (m *Manifest) layout() partition.Layout {
	l := partition.Layout{Initial: cmp.Or(m.Initial, m.Partitions)}
	for _, f := range m.Files[1:] {
		l = including(l, partition.ID(f.Group-1))
	}
	return l
}

// checkFiles returns an error unless the files are meta and partitions that cover each hash once.
func (m *Manifest) checkFiles() error {
	walk := rangeWalk{layout: partition.Layout{Initial: cmp.Or(m.Initial, m.Partitions)}}
	if m.Partitions < 1 || len(m.Files) != m.Partitions+1 || walk.layout.Initial < 1 || walk.layout.Initial > partition.MaxCount {
		return fmt.Errorf("names %d files for %d partitions", len(m.Files), m.Partitions)
	}
	for i, f := range m.Files {
		if f.Name != fileName(f.Group) || i == 0 && f.Group != 0 || i > 0 && !walk.advance(f.Group) {
			return fmt.Errorf("names %q for group %d", f.Name, i)
		}
	}
	if !walk.ended {
		return fmt.Errorf("names no file for group %d", walk.group())
	}
	return nil
}

// File describes the backup file of one raft group.
type File struct {
	Name   string `json:"name"`
	Group  uint32 `json:"group"`
	Index  uint64 `json:"index,string"`
	Bytes  int64  `json:"bytes,string"`
	SHA256 string `json:"sha256"`
}

// Read returns the manifest of the backup in dir.
func Read(dir string) (*Manifest, error) { return inDir(dir).readManifest(context.Background()) }

// Bytes returns the size of all groups' files.
func (m *Manifest) Bytes() (n int64) {
	for _, f := range m.Files {
		n += f.Bytes
	}
	return n
}

// maxManifestBytes is many times the size of a manifest with the most partitions.
const maxManifestBytes = 8 << 20

func (l location) writeManifest(ctx context.Context, m *Manifest) error {
	data, err := json.MarshalIndent(m, "", "  ")
	if err == nil {
		err = l.store.put(ctx, l.folder, manifestName, append(data, '\n'))
	}
	if err != nil {
		return fmt.Errorf("back up: %w", err)
	}
	return nil
}

func (l location) readManifest(ctx context.Context) (*Manifest, error) {
	dir := l.path("")
	var data []byte
	r, err := l.store.open(ctx, l.folder, manifestName)
	if err == nil {
		data, err = io.ReadAll(io.LimitReader(r, maxManifestBytes))
		err = errors.Join(err, r.Close())
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s has no %s: name a folder that `waystation backup` finished", ErrIncomplete, dir, manifestName)
	}
	if err != nil {
		return nil, fmt.Errorf("read backup: %w", err)
	}
	var m Manifest
	if err := json.Unmarshal(data, &m); err != nil {
		return nil, fmt.Errorf("%w: %s: %w: use another backup", ErrDamaged, l.path(manifestName), err)
	}
	if m.Format != Format && m.Format != splitFormat {
		return nil, fmt.Errorf("%w: %s says %d, this program reads up to %d: restore with the version that wrote it", ErrFormat, dir, m.Format, splitFormat)
	}
	if err := m.checkFiles(); err != nil {
		return nil, fmt.Errorf("%w: %s %w: use another backup", ErrDamaged, l.path(manifestName), err)
	}
	return &m, nil
}

func fileName(group uint32) string { return fmt.Sprintf("group-%05d.wsb", group) }

// ensureEmptyDir creates dir if necessary, and returns ErrNotEmpty if it has any content.
func ensureEmptyDir(dir string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	list, err := os.ReadDir(dir)
	if err == nil && len(list) > 0 {
		err = fmt.Errorf("%w: %s has %s in it: name a new folder", ErrNotEmpty, dir, list[0].Name())
	}
	return err
}
