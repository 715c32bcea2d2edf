package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/node/backup/s3"
)

// ErrNoBackup means that a store has no complete backup.
var ErrNoBackup = errors.New("there is no complete backup")

var errFutureBackup = errors.New("is dated in the future, so it may not be the newest backup")

// A backup in a store is named after its start and its cluster, as in
// 20261226T020000.000Z-1a2b3c4d. Names sort by time. The cluster's tag shows whose a folder is
// even if the folder has no manifest.
const (
	nameTimeLayout = "20060102T150405.000Z"
	tagLength      = 8
)

func clusterTag(clusterID string) string { return clusterID[:min(len(clusterID), tagLength)] }

func backupName(start time.Time, clusterID string) string {
	return start.UTC().Format(nameTimeLayout) + "-" + clusterTag(clusterID)
}

// parseName returns false for a name that backupName does not produce.
func parseName(name string) (e Entry, ok bool) {
	stamp, tag, _ := strings.Cut(name, "-")
	start, err := time.Parse(nameTimeLayout, stamp)
	ok = err == nil && len(tag) == tagLength && strings.Trim(tag, "0123456789abcdef") == "" && backupName(start, tag) == name
	return Entry{Name: name, Start: start, tag: tag}, ok
}

// isBackupFile reports whether a backup writes a file of this name.
func isBackupFile(name string) bool {
	return name == manifestName || name == manifestName+tempSuffix || regexp.MustCompile(`^group-\d{5}\.wsb$`).MatchString(name)
}

// Entry is a backup in a store.
type Entry struct {
	Name  string
	Start time.Time
	// Manifest is nil unless the backup is complete. Problem then matches ErrIncomplete, ErrDamaged or ErrFormat, or is
	// the store's refusal to read the manifest.
	Manifest *Manifest
	Problem  error

	tag string
}

// List returns the backups of all clusters in a store, oldest first. It reads only the manifests,
// and ignores folders with other names or without a backup's files: some services go on listing a
// folder whose objects are deleted.
func List(ctx context.Context, s Store) (list []Entry, err error) {
	all, err := listNames(ctx, s)
	if err != nil {
		return nil, err
	}
	for _, e := range all {
		files := []string{manifestName}
		if err = e.load(ctx, s); errors.Is(e.Problem, ErrIncomplete) {
			files, err = s.files(ctx, e.Name)
		}
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(files, isBackupFile) {
			list = append(list, e)
		}
	}
	return list, nil
}

// listNames is List without the manifests.
func listNames(ctx context.Context, s Store) (list []Entry, err error) {
	names, err := s.folders(ctx)
	slices.Sort(names)
	for _, name := range names {
		if e, ok := parseName(name); ok {
			list = append(list, e)
		}
	}
	return list, err
}

// load sets Manifest or Problem. It fails if the store does not answer.
func (e *Entry) load(ctx context.Context, s Store) (err error) {
	e.Manifest, err = location{s, e.Name}.readManifest(ctx)
	if errors.Is(err, ErrIncomplete) || errors.Is(err, ErrDamaged) || errors.Is(err, ErrFormat) || isRefusal(err) {
		e.Problem, err = err, nil
	}
	return err
}

// isRefusal reports whether the store has refused one file or folder, for example an archived one, or that of another user.
// Unlike an outage, that says nothing about the other backups.
func isRefusal(err error) bool {
	if e, ok := errors.AsType[*s3.Error](err); ok {
		return !e.Temporary()
	}
	_, ok := errors.AsType[*fs.PathError](err)
	return ok
}

// mayHaveFiles reports whether the backup's folder may still contain files. Some services keep listing the empty folder of a deleted backup.
func (e *Entry) mayHaveFiles(ctx context.Context, s Store) bool {
	files, err := s.files(ctx, e.Name)
	return err != nil || slices.ContainsFunc(files, isBackupFile)
}

// clockTolerance is how far the clock of a backup's writer may be ahead of its reader's.
const clockTolerance = time.Hour

var errSeveralClusters = errors.New("has backups of several clusters")

// Newest returns the name of the newest complete backup in a store. It fails instead of risking the wrong data: if that backup's
// manifest is unusable, if its date is in the future and so says nothing about the order, or if the store has backups of several clusters.
func Newest(ctx context.Context, s Store, now time.Time) (string, error) {
	list, err := listNames(ctx, s)
	if err != nil {
		return "", err
	}
	for _, e := range slices.Backward(list) {
		if err := e.load(ctx, s); err != nil {
			return "", err
		}
		if errors.Is(e.Problem, ErrIncomplete) {
			continue
		}
		if len(list) > 1 && e.Start.Sub(now) > clockTolerance {
			return "", fmt.Errorf("%s %w: check the clocks, or name the backup to restore", s.Path(e.Name, ""), errFutureBackup)
		}
		if slices.ContainsFunc(list, func(other Entry) bool { return other.tag != e.tag && other.mayHaveFiles(ctx, s) }) {
			return "", fmt.Errorf("%s %w, and the newest may be that of an empty one: `backups` lists them; name the backup to restore", s.Path("", ""), errSeveralClusters)
		}
		return e.Name, e.Problem
	}
	return "", fmt.Errorf("%w in %s: name the place that `backup --to` writes to", ErrNoBackup, s.Path("", ""))
}
