package backup

import (
	"context"
	"errors"
	"slices"
	"time"
)

// Retention says which complete backups stay. A backup stays if one of the rules keeps it. The zero
// value keeps all.
type Retention struct {
	// Count keeps that many of the newest backups.
	Count int
	// Age keeps the backups that are younger than that.
	Age time.Duration
}

// keeps reports whether a backup stays that has this age and this many newer backups.
func (r Retention) keeps(newer int, age time.Duration) bool {
	return r == Retention{} || newer < r.Count || age < r.Age
}

// Prune deletes the cluster's earlier backups that are incomplete or past the retention, and returns
// their names. It must be called only after Save has succeeded.
//
// It leaves alone the job's own backup and all later ones, the backups of other clusters, a backup
// whose manifest it cannot read, and every file that no backup writes. So a new, empty cluster
// never displaces the backups of a lost one.
func (j *Job) Prune(ctx context.Context, r Retention) (deleted []string, err error) {
	list, err := j.earlier(ctx, j.Start)
	if err != nil {
		return nil, err
	}
	var errs []error
	newer := 1 // the job's own backup
	for _, e := range slices.Backward(list) {
		if err := e.load(ctx, j.Store); err != nil {
			return deleted, err
		}
		expired := !r.keeps(newer, j.Start.Sub(e.Start))
		if expired && e.Problem != nil && !errors.Is(e.Problem, ErrIncomplete) && j.OnUnreadable != nil {
			j.OnUnreadable(e)
		}
		if e.Manifest == nil || e.Manifest.ClusterID != j.ClusterID {
			continue
		}
		if expired {
			if err := (location{j.Store, e.Name}).delete(ctx); err != nil {
				errs = append(errs, err)
			} else {
				deleted = append(deleted, e.Name)
			}
		}
		newer++
	}
	incomplete, err := j.removeIncomplete(ctx, j.Start)
	return append(deleted, incomplete...), errors.Join(append(errs, err)...)
}

// ownsBefore reports whether a folder has the name of a backup of this cluster that began before t.
func (j *Job) ownsBefore(folder string, t time.Time) bool {
	e, ok := parseName(folder)
	return ok && e.tag == clusterTag(j.ClusterID) && folder < backupName(t, j.ClusterID)
}

// earlier lists the cluster's backups that began before t, oldest first.
func (j *Job) earlier(ctx context.Context, t time.Time) ([]Entry, error) {
	list, err := listNames(ctx, j.Store)
	return slices.DeleteFunc(list, func(e Entry) bool { return !j.ownsBefore(e.Name, t) }), err
}

// removeIncomplete deletes the cluster's incomplete backups that began before t, and returns their names.
func (j *Job) removeIncomplete(ctx context.Context, t time.Time) (deleted []string, err error) {
	list, err := j.earlier(ctx, t)
	if err != nil {
		return nil, err
	}
	for _, e := range list {
		files, err := j.Store.files(ctx, e.Name)
		if isRefusal(err) { // the backup may be complete
			continue
		}
		if err == nil && !slices.Contains(files, manifestName) {
			if err = (location{j.Store, e.Name}).delete(ctx); err == nil && slices.ContainsFunc(files, isBackupFile) {
				deleted = append(deleted, e.Name)
			}
		}
		if err != nil {
			return deleted, err
		}
	}
	return deleted, j.Store.abortWrites(ctx, func(folder, file string) bool { return j.ownsBefore(folder, t) && isBackupFile(file) })
}

// delete deletes a backup's files. The manifest is first, so that an interruption leaves an
// incomplete backup. It is also last, in case a slow writer has finished meanwhile.
func (l location) delete(ctx context.Context) error {
	files, err := l.store.files(ctx, l.folder)
	if err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(name string) bool { return !isBackupFile(name) })
	// Do not try to delete the manifest if the folder is empty. A bucket with versioning may keep listing a deleted backup's folder,
	// and each pruning would otherwise add another delete marker.
	if len(files) > 0 {
		files = slices.Concat([]string{manifestName}, files, []string{manifestName})
	}
	return l.store.remove(ctx, l.folder, files)
}
