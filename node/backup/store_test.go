package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup/s3"
	"github.com/waystation/waystation/node/backup/s3/s3test"
)

const ours, theirs = "aaaaaaaa00", "bbbbbbbb00"

// storeFixture has a store, and names backups by the hour at which they begin.
type storeFixture struct {
	*testing.T
	Store
	service *s3test.Server // nil for a DirStore
}

func eachStore(t *testing.T, test func(f storeFixture)) {
	t.Run("folder", func(t *testing.T) { test(storeFixture{T: t, Store: DirStore(t.TempDir() + "/new")}) })
	for _, prefix := range []string{"", "a/b"} {
		t.Run("bucket/"+prefix, func(t *testing.T) {
			service := s3test.Start(t)
			b, err := s3.New(service.Config())
			testkit.NoError(t, err)
			defer b.Close()
			test(storeFixture{t, BucketStore{b, prefix}, service})
		})
	}
}

func (f storeFixture) must(err error) {
	f.Helper()
	testkit.NoError(f, err)
}

func (f storeFixture) job(cluster string, hour int) *Job {
	return &Job{Store: f.Store, ClusterID: cluster, Start: time.Date(2026, 1, 1, hour, 0, 0, 0, time.UTC)}
}

// exportsOf is a cluster whose files need several parts in a bucket.
func exportsOf(cluster string) Source {
	return func(_ context.Context, g uint32, each func(*waystationv1.ExportGroupResponse) error) error {
		head := &waystationv1.GroupHead{Group: g, Partitions: 1}
		_, _ = fmt.Sscanf(cluster, "%x", &head.ClusterId)
		return errors.Join(each(&waystationv1.ExportGroupResponse{Head: head}), each(&waystationv1.ExportGroupResponse{Data: make([]byte, 2500)}))
	}
}

func (f storeFixture) save(cluster string, hour int) *Job {
	f.Helper()
	j := f.job(cluster, hour)
	_, err := j.Save(f.Context(), exportsOf(cluster), func(File) {})
	f.must(err)
	return j
}

// kill leaves what a process leaves that is killed while it writes its second file.
func (f storeFixture) kill(cluster string, hour int) {
	f.Helper()
	name := f.job(cluster, hour).Name()
	f.must(f.put(f.Context(), name, fileName(1), []byte("x")))
	w, err := f.create(f.Context(), name, fileName(0))
	f.must(err)
	_, err = w.Write(make([]byte, 2500))
	f.must(err)
	if file, ok := w.(dirFile); ok {
		f.must(file.Close())
	}
}

// has checks the hours of the backups. Incomplete ones have a question mark, and unusable ones an exclamation mark.
func (f storeFixture) has(want string) {
	f.Helper()
	list, err := List(f.Context(), f.Store)
	f.must(err)
	var got []string
	for _, e := range list {
		text := fmt.Sprint(int(e.Start.Sub(f.job(ours, 0).Start).Hours()))
		if errors.Is(e.Problem, ErrIncomplete) {
			text += "?"
		} else if e.Problem != nil {
			text += "!"
		} else {
			f.must(location{f.Store, e.Name}.verify(f.Context(), e.Manifest))
		}
		got = append(got, text)
	}
	if strings.Join(got, " ") != want {
		f.Errorf("the store has %q, want %q", got, want)
	}
}

func (f storeFixture) hasUploads(want int) {
	f.Helper()
	if f.service != nil && len(f.service.Uploads()) != want {
		f.Errorf("unfinished uploads: %q, want %d", f.service.Uploads(), want)
	}
}

func (f storeFixture) prune(j *Job, r Retention, want string) {
	f.Helper()
	_, err := j.Prune(f.Context(), r)
	f.must(err)
	f.has(want)
}

func TestRetention(t *testing.T) {
	eachStore(t, func(f storeFixture) {
		for hour := range 6 {
			f.save(ours, hour)
		}
		last := f.save(ours, 6)
		f.prune(last, Retention{}, "0 1 2 3 4 5 6")
		f.prune(last, Retention{Count: 6, Age: time.Hour}, "1 2 3 4 5 6")
		f.prune(last, Retention{Count: 1, Age: 4 * time.Hour}, "3 4 5 6")
		f.prune(last, Retention{Count: 2}, "5 6")
		f.prune(last, Retention{Age: time.Nanosecond}, "6")
	})
}

func TestPruneDeletesOnlyItsOwn(t *testing.T) {
	eachStore(t, func(f storeFixture) {
		f.save(theirs, 0)
		f.kill(theirs, 1)
		f.save("aaaaaaaa11", 2) // another cluster with the same tag
		noted := f.save(ours, 3).Name()
		f.must(f.put(f.Context(), noted, "notes.txt", nil))
		f.must(f.put(f.Context(), f.save(ours, 4).Name(), manifestName, []byte(`{"format":2}`)))
		f.kill(ours, 5)
		f.save(ours, 6)
		f.kill(ours, 7)
		f.kill(ours, 9) // still being written
		f.save(ours, 10)
		f.must(f.put(f.Context(), "by-hand", fileName(0), nil))
		last := f.save(ours, 8)
		f.prune(last, Retention{Count: 2}, "0 1? 2 4! 6 8 9? 10")
		f.hasUploads(2)
		for folder, want := range map[string]string{noted: "notes.txt", "by-hand": fileName(0)} {
			if files, err := f.files(f.Context(), folder); err != nil || !slices.Equal(files, []string{want}) {
				f.Errorf("%s has %q, %v", folder, files, err)
			}
		}
	})
}

func TestFailedBackupDeletesItselfAndNoGoodOne(t *testing.T) {
	eachStore(t, func(f storeFixture) {
		f.save(ours, 0)
		f.kill(ours, 1) // abandoned for more than a day
		f.kill(ours, 47)
		ctx, cancel := context.WithCancel(f.Context())
		defer cancel()
		_, err := f.job(ours, 48).Save(ctx, func(ctx context.Context, g uint32, each func(*waystationv1.ExportGroupResponse) error) error {
			if err := exportsOf(ours)(ctx, g, each); err != nil || g != 0 {
				return err
			}
			cancel()
			return ctx.Err()
		}, func(File) {})
		if !errors.Is(err, context.Canceled) {
			f.Errorf("Save: %v", err)
		}
		if _, err := f.job(ours, 49).Save(f.Context(), exportsOf(theirs), func(File) {}); !strings.Contains(fmt.Sprint(err), "answered in place of") {
			f.Errorf("another cluster answers: %v", err)
		}
		if _, err := f.job(ours, 0).Save(f.Context(), exportsOf(ours), func(File) {}); !errors.Is(err, ErrNotEmpty) {
			f.Errorf("a name in use: %v", err)
		}
		f.has("0 47?")
		f.hasUploads(1)
	})
}

func TestBackupThatReadsBackWrongNeverCounts(t *testing.T) {
	eachStore(t, func(f storeFixture) {
		j := f.job(ours, 0)
		_, err := j.Save(f.Context(), exportsOf(ours), func(file File) {
			f.has("0?")
			f.must(f.put(f.Context(), j.Name(), file.Name, make([]byte, file.Bytes)))
		})
		if !errors.Is(err, ErrDamaged) {
			f.Errorf("Save: %v", err)
		}
		f.has("")
	})
}

// prunedStore deletes a folder's files before it writes the manifest, as an overlapping run would.
type prunedStore struct{ Store }

func (s prunedStore) put(ctx context.Context, folder, file string, data []byte) error {
	return errors.Join(s.remove(ctx, folder, []string{fileName(0)}), s.Store.put(ctx, folder, file, data))
}

func TestBackupThatIsPrunedBeforeItsManifestNeverCounts(t *testing.T) {
	eachStore(t, func(f storeFixture) {
		j := f.job(ours, 0)
		j.Store = prunedStore{j.Store}
		if _, err := j.Save(f.Context(), exportsOf(ours), func(File) {}); !errors.Is(err, ErrIncomplete) {
			f.Errorf("Save: %v", err)
		}
		f.has("")
	})
}

func TestRepeatedExportReplacesItsFile(t *testing.T) {
	eachStore(t, func(f storeFixture) {
		calls := 0
		_, err := f.job(ours, 0).Save(f.Context(), func(ctx context.Context, g uint32, each func(*waystationv1.ExportGroupResponse) error) error {
			err := exportsOf(ours)(ctx, g, each)
			if calls++; calls == 1 {
				return errors.Join(err, each(&waystationv1.ExportGroupResponse{Data: make([]byte, 10)}), ErrRetry)
			}
			return err
		}, func(File) {})
		f.must(err)
		f.has("0")
		f.hasUploads(0)
	})
}

func TestNewestIsCompleteAndNeverOlderDataBySurprise(t *testing.T) {
	eachStore(t, func(f storeFixture) {
		check := func(want string, wantErr error) {
			f.Helper()
			if name, err := Newest(f.Context(), f.Store, f.job(ours, 6).Start); name != want || !errors.Is(err, wantErr) {
				f.Errorf("got %q, %v; want %q, %v", name, err, want, wantErr)
			}
		}
		check("", ErrNoBackup)
		f.kill(ours, 5)
		check("", ErrNoBackup)
		f.save(ours, 1)
		newest := f.save(ours, 2).Name()
		check(newest, nil)
		f.must(f.put(f.Context(), newest, manifestName, []byte("{")))
		check(newest, ErrDamaged)
		ahead := f.save(ours, 7).Name()
		check(ahead, nil)
		f.save(theirs, 0)
		check("", errSeveralClusters)
		f.save(ours, 24*365) // by a machine with a wrong clock
		check("", errFutureBackup)
	})
}

func TestFailingBucketLosesNoBackup(t *testing.T) {
	eachStore(t, func(f storeFixture) {
		if f.service == nil {
			return
		}
		f.save(ours, 0)
		last := f.save(ours, 1)
		refuse := func(method, file string, status int, code string) {
			f.service.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				refused := r.Method == method && strings.HasSuffix(r.URL.Path, file)
				if refused {
					s3test.Refuse(w, status, code)
				}
				return refused
			})
			if _, err := last.Prune(f.Context(), Retention{Count: 1}); !strings.Contains(fmt.Sprint(err), code) {
				f.Errorf("%s %s is refused: %v", method, file, err)
			}
			f.service.Intercept(nil)
		}
		refuse(http.MethodGet, manifestName, http.StatusServiceUnavailable, "SlowDown")
		refuse(http.MethodDelete, manifestName, http.StatusForbidden, "AccessDenied")
		f.has("0 1")
		refuse(http.MethodDelete, fileName(1), http.StatusForbidden, "AccessDenied")
		f.has("0? 1")
		f.prune(last, Retention{}, "1")
	})
}

// foreignFolder is a store with one folder that belongs to another user.
type foreignFolder struct {
	Store
	name string
}

func (s foreignFolder) files(ctx context.Context, folder string) ([]string, error) {
	if folder == s.name {
		return nil, &os.PathError{Op: "open", Path: folder, Err: os.ErrPermission}
	}
	return s.Store.files(ctx, folder)
}

func (s foreignFolder) open(ctx context.Context, folder, file string) (io.ReadCloser, error) {
	if _, err := s.files(ctx, folder); err != nil {
		return nil, err
	}
	return s.Store.open(ctx, folder, file)
}

func TestFolderOfAnotherUserStopsNoRetention(t *testing.T) {
	f := storeFixture{T: t, Store: DirStore(t.TempDir())}
	f.save(ours, 0)
	f.save(ours, 1)
	f.Store = foreignFolder{f.Store, f.save(ours, 2).Name()}
	if _, err := Newest(f.Context(), f.Store, f.job(ours, 3).Start); !errors.Is(err, os.ErrPermission) {
		t.Errorf("the newest backup is unreadable: %v", err)
	}
	f.kill(ours, 3)
	f.prune(f.save(ours, 4), Retention{Count: 2}, "1 2! 4")
}

func TestDeletedBackupsOfAVersionedBucketStayDeleted(t *testing.T) {
	eachStore(t, func(f storeFixture) {
		if f.service == nil {
			return
		}
		f.service.EnableVersioning()
		f.must(location{f.Store, f.save(theirs, 0).Name()}.delete(f.Context()))
		f.save(ours, 1)
		f.prune(f.save(ours, 2), Retention{Count: 1}, "2")
		before := f.service.DeleteMarkers()
		f.prune(f.save(ours, 48), Retention{Count: 2}, "2 48")
		if after := f.service.DeleteMarkers(); !maps.Equal(before, after) {
			f.Errorf("a run that deletes nothing has changed the delete markers from %v to %v", before, after)
		}
		if _, err := Newest(f.Context(), f.Store, f.job(ours, 49).Start); err != nil {
			f.Errorf("the deleted backup of another cluster counts: %v", err)
		}
	})
}

func TestPruneFollowsNoLink(t *testing.T) {
	f, elsewhere := storeFixture{T: t, Store: DirStore(t.TempDir())}, storeFixture{T: t, Store: DirStore(t.TempDir())}
	name := elsewhere.save(ours, 0).Name()
	testkit.NoError(t, os.Symlink(elsewhere.Path(name, ""), f.Path(name, "")))
	f.prune(f.save(ours, 1), Retention{Count: 1}, "1")
	elsewhere.has("0")
}

func TestLastBackupFile(t *testing.T) {
	dir, at := t.TempDir(), time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	if got, err := ReadLast(dir); !got.IsZero() || err != nil {
		t.Errorf("before the first: %v, %v", got, err)
	}
	err := WriteLast(dir, at)
	text, readErr := os.ReadFile(dir + "/last-backup")
	if got, parseErr := ReadLast(dir); !got.Equal(at) || string(text) != "2026-01-02T03:04:05Z\n" || errors.Join(err, readErr, parseErr) != nil {
		t.Errorf("%v, %q, %v", got, text, errors.Join(err, readErr, parseErr))
	}
}
