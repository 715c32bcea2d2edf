package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	// cleanUpTimeout limits the removal of a backup that has failed or was cancelled.
	cleanUpTimeout = 20 * time.Second
	// abandonedAfter is the age at which an incomplete backup is assumed to have no writer.
	abandonedAfter = 24 * time.Hour
)

// Job is one backup of a cluster into a store.
type Job struct {
	Store Store
	// ClusterID is the cluster's id in hexadecimal.
	ClusterID string
	Start     time.Time
	// OnUnreadable, if set, is called for each backup that Prune keeps only because its manifest is unreadable.
	OnUnreadable func(Entry)
}

// Name returns the name of the backup's folder in the store.
func (j *Job) Name() string { return backupName(j.Start, j.ClusterID) }

// Save writes the backup, reads every file back, and only then writes the manifest. It calls onFile
// after each group. If it fails, it tries to delete what it has written. It deletes no complete backup.
func (j *Job) Save(ctx context.Context, from Source, onFile func(File)) (*Manifest, error) {
	to := location{j.Store, j.Name()}
	if _, ok := parseName(to.folder); !ok {
		return nil, fmt.Errorf("back up: the node reports the cluster id %q", j.ClusterID)
	}
	// This also shows a wrong bucket or wrong credentials before the cluster has any work to do.
	if files, err := j.Store.files(ctx, to.folder); err != nil || len(files) > 0 {
		if err == nil {
			err = fmt.Errorf("%w: %s is in use by another backup: try again", ErrNotEmpty, to.path(""))
		}
		return nil, fmt.Errorf("back up: %w", err)
	}
	// The remains of killed runs may fill the store so that no run succeeds and reaches Prune. Prune
	// reports what fails here.
	_, _ = j.removeIncomplete(ctx, j.Start.Add(-abandonedAfter))
	m, err := j.write(ctx, to, from, onFile)
	if err != nil {
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpTimeout)
		defer cancel()
		_ = to.delete(limited) // else the next Prune does it
		return nil, err
	}
	return m, nil
}

func (j *Job) write(ctx context.Context, to location, from Source, onFile func(File)) (*Manifest, error) {
	m, err := to.writeGroups(ctx, from, onFile)
	if err != nil {
		return nil, err
	}
	if m.ClusterID != j.ClusterID {
		return nil, fmt.Errorf("back up: cluster %s answered in place of cluster %s: check --addr", m.ClusterID, j.ClusterID)
	}
	if err := to.verify(ctx, m); err != nil {
		if errors.Is(err, ErrDamaged) || errors.Is(err, ErrIncomplete) {
			return nil, fmt.Errorf("back up: %s does not return what was written: check the storage, and that no other backup runs (%w)", to.path(""), err)
		}
		return nil, fmt.Errorf("back up: %w", err)
	}
	if err := to.writeManifest(ctx, m); err != nil {
		return nil, err
	}
	return m, to.checkFilesRemain(ctx, m)
}

// checkFilesRemain fails if a later run has pruned the backup just before its manifest was written.
func (l location) checkFilesRemain(ctx context.Context, m *Manifest) error {
	names, err := l.store.files(ctx, l.folder)
	if err != nil {
		return fmt.Errorf("back up: %w", err)
	}
	for _, f := range m.Files {
		if !slices.Contains(names, f.Name) {
			return fmt.Errorf("back up: %w: %s was deleted meanwhile: run only one backup at a time", ErrIncomplete, l.path(f.Name))
		}
	}
	return nil
}
