package server

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/storage"
)

func TestLockedFolderIsSkippedOnlyByANodeThatJoinsAutomatically(t *testing.T) {
	useTemporaryHome(t)
	w := newWatchedRun(t)
	w.cfg.Join, w.cfg.DataDir = "auto", filepath.Join(t.TempDir(), "data")
	first, err := storage.LockDir(nil, w.cfg.DataDir)
	testkit.NoError(t, err)
	defer first.Close()
	w.hooks = Hooks{Network: &Network{Listen: func(string) (net.Listener, error) { return nil, errInjected }}}
	text := refusedField(Run(t.Context(), w.cfg, w, noLog(), w.hooks))
	testkit.Equal(t, "the start gets as far as the ports: "+text, text != "" && !strings.Contains(text, "data-dir"), true)
	testkit.NoError(t, testkit.ErrorOf(os.Stat(w.cfg.DataDir+"-2")))

	w.cfg.Join = "none"
	err = Run(t.Context(), w.cfg, w, noLog(), w.hooks)
	e, ok := errors.AsType[*config.SettingError](err)
	testkit.Equal(t, "locked, names the flag", []any{errors.Is(err, storage.ErrLocked), ok && e.Flag == "data-dir"}, []any{true, true})
}

func TestDataFolderIsMarkedAtTheStart(t *testing.T) {
	formatAtStart := func(level uint32, full bool) (text []byte) {
		withWatchedRun(t, func(t *testing.T, w *watchedInstance, log *testkit.Buffer, run func() error, stop func()) {
			disk, path := w.FS, filepath.Join(w.cfg.DataDir, "state", "FORMAT")
			w.FS = errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if full && op.Kind == errorfs.OpCreate && strings.HasPrefix(op.Path, path) && testkit.ErrorOf(disk.Stat(path)) == nil {
					return errInjected
				}
				return nil
			}))
			w.hooks.FeatureLevel = level
			w.hooks.OnEngineStart = func(*cluster.Engine) {
				file, err := disk.Open(path)
				testkit.NoError(t, err)
				defer file.Close()
				text, err = io.ReadAll(file)
				testkit.NoError(t, err)
			}
			w.onBanner = func() error { synctest.Wait(); stop(); return nil }
			testkit.NoError(t, run())
			testkit.Equal(t, "a failure is logged", strings.Contains(log.String(), "is not marked for this version yet"), full)
		})
		return text
	}
	old := formatAtStart(feature.Oldest-1, false)
	testkit.Equal(t, "unmarked: at a level that serves, on a full disk",
		[]bool{bytes.Equal(formatAtStart(feature.Oldest, false), old), bytes.Equal(formatAtStart(feature.Oldest, true), old)}, []bool{false, true})
}

func TestStartingNodeAnswersProbesOnly(t *testing.T) {
	var codes []int
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		testkit.Equal(t, "while it starts", codes, []int{http.StatusOK, http.StatusOK, http.StatusServiceUnavailable, http.StatusServiceUnavailable})
		testkit.Equal(t, "ready", f.get("/readyz").Code, http.StatusOK)
		f.quarantine(2)
		w := f.get("/readyz")
		testkit.Equal(t, w.Body.String(), []any{w.Code, strings.Contains(w.Body.String(), `"warning":"partition 1 stopped`)}, []any{http.StatusOK, true})
	}, func(in *instance) {
		in.hooks.OnEngineStart = func(*cluster.Engine) {
			for _, path := range []string{"/healthz", "/metrics", "/readyz", "/v1/groups"} {
				w := httptest.NewRecorder()
				in.servers.http.Handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://127.0.0.1"+path, http.NoBody))
				codes = append(codes, w.Code)
			}
		}
	})
}

func TestNodeOnAFullDiskStartsWithoutItsBallastAndRefusesAtOnce(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		testkit.Equal(t, "no ballast", os.IsNotExist(testkit.ErrorOf(os.Stat(filepath.Join(f.cfg.DataDir, ballastFile)))), true)
		testkit.Equal(t, "status", f.post("/v1/repos/r/packets", "x").Code, http.StatusTooManyRequests)
		testkit.Equal(t, "state", f.statesOf([]*fixture{f}), []string{"disk full"})
	}, func(in *instance) {
		in.hooks.DiskFree = func() int64 { return 7 }
		testkit.NoError(t, os.WriteFile(filepath.Join(in.cfg.DataDir, ballastFile), nil, 0o600))
	})
}

func TestRelativeDataFolderIsRecordedAsAbsolute(t *testing.T) {
	t.Chdir(t.TempDir())
	want, err := filepath.Abs("data")
	testkit.NoError(t, err)
	testkit.NoError(t, os.Mkdir(want, 0o700))
	w := newWatchedRun(t)
	w.cfg.DataDir = "data"
	w.onBanner = func() error {
		e, err := local.ReadEndpoints(want)
		testkit.NoError(t, err)
		testkit.Equal(t, "folder", e.DataDir, want)
		return errInjected
	}
	testkit.Equal(t, "ends at its banner", errors.Is(Run(t.Context(), w.cfg, w, noLog(), w.hooks), errInjected), true)
}
