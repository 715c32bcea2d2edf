package server

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/backup"
)

// finish runs the node to its end, and checks that its ports and stores are closed.
func (w *watchedInstance) finish(ctx context.Context, t *testing.T) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err := w.run(ctx)
	testkit.Equal(t, "timed out", errors.Is(ctx.Err(), context.DeadlineExceeded), false)
	testkit.Equal(t, "open stores", w.locks.Load(), 0)
	closed := listenInMemory("127.0.0.1:1")
	testkit.NoError(t, closed.Close())
	testkit.Equal(t, "servers stopped", []error{w.servers.grpc.Serve(closed), w.servers.http.Serve(closed)}, []error{grpc.ErrServerStopped, http.ErrServerClosed})
	for _, l := range []net.Listener{w.ports.grpc, w.ports.http, w.ports.peer} {
		testkit.Equal(t, "port closed", errors.Is(l.Close(), net.ErrClosed), true)
	}
	return err
}

// failingRegistry refuses the metrics whose names have a prefix.
type failingRegistry struct {
	metricsRegistry
	prefix string
}

func (r failingRegistry) Register(c prometheus.Collector) (err error) {
	all := make(chan *prometheus.Desc, 1000)
	c.Describe(all)
	close(all)
	for d := range all {
		if strings.Contains(d.String(), `"waystation_`+r.prefix) {
			err = errInjected
		}
	}
	return err
}

// Each part fails in turn, because its metrics cannot be registered. TestMain finds the goroutines that are left.
func TestFailedPartClosesTheEarlierOnes(t *testing.T) {
	t.Parallel()
	for _, part := range []string{"disk", "lost", "storage", "transport", "gossip", "cluster", "actors", "delivery", "actors_results_total", "route", "cluster_led_partitions", "server_events"} {
		w, s := newWatchedRun(t), resourcePlan{memory: 256 * mib, files: 1000}
		open, err := openPorts(t.Context(), &w.cfg, s, w.bootstrap, nil)
		testkit.NoError(t, err)
		w.ports, w.resources = open, s
		w.security, err = newSecurity(&w.cfg, nil, time.Now, w.logger, w.registry)
		testkit.NoError(t, err)
		t.Cleanup(w.security.audit.Close)
		w.registry = failingRegistry{w.registry, part}
		n, err := openNode(t.Context(), w.instance, testkit.Must(w.memberConfig()))
		if err == nil {
			testkit.NoError(t, n.stop(t.Context()))
		}
		testkit.Equal(t, part+": fails, stores closed, peer port closed",
			[]bool{errors.Is(err, errInjected), w.locks.Load() == 0, errors.Is(open.peer.Close(), net.ErrClosed)}, []bool{true, true, true})
		open.close()
	}
}

func TestInterruptedStart(t *testing.T) {
	t.Parallel()
	for _, cause := range []error{errInjected, nil} { // nil: a signal
		w := newWatchedRun(t)
		var log testkit.Buffer
		w.logger = textLog(&log)
		ctx, cancel := context.WithCancel(t.Context())
		w.hooks.OnEngineStart = func(e *cluster.Engine) {
			testkit.NoError(t, e.Stop(ctx)) // the start cannot succeed any more
			if cause == nil {
				cancel()
			} else {
				w.fail(cause)
			}
		}
		if err := w.finish(ctx, t); !errors.Is(err, cause) {
			t.Errorf("got %v, want %v", err, cause)
		}
		testkit.Equal(t, "logged as a stop on request", strings.Contains(log.String(), "stopped before the start was complete"), cause == nil)
		cancel()
	}
}

func TestFailureEndsTheNodeWithItsFirstCause(t *testing.T) {
	t.Parallel()
	for want, fail := range map[string]func(*watchedInstance) error{
		"cannot go on: injected failure": func(w *watchedInstance) error { w.fail(errInjected); w.fail(io.EOF); return nil },
		net.ErrClosed.Error():            func(w *watchedInstance) error { return w.ports.http.Close() },
		"write banner: injected failure": func(*watchedInstance) error { return errInjected },
	} {
		w := newWatchedRun(t)
		w.onBanner = func() error { return fail(w) }
		wantText(t, refusedField(w.finish(t.Context(), t)), want)
		if !strings.HasPrefix(want, "write banner") {
			testkit.Equal(t, "state, endpoints removed", []any{w.health.State(), testkit.ErrorOf(local.ReadEndpoints(w.cfg.DataDir)) != nil}, []any{"down", true})
		}
	}
}

func TestInterruptedRecoveryKeepsTheNodeFromStarting(t *testing.T) {
	w := newWatchedRun(t)
	testkit.NoError(t, os.MkdirAll(filepath.Join(w.cfg.DataDir, "recovering", "COMPLETE"), 0o700))
	err := Run(t.Context(), w.cfg, w, noLog(), w.hooks)
	testkit.Equal(t, "interrupted, unlocked", []bool{errors.Is(err, backup.ErrInterrupted), w.locks.Load() == 0}, []bool{true, true})
}

func TestFullDiskIsMarkedForARestart(t *testing.T) {
	t.Parallel()
	w := newWatchedRun(t)
	w.onBanner = func() error { return syscall.ENOSPC }
	full, ok := errors.AsType[*diskFullError](Run(t.Context(), w.cfg, w, noLog(), w.hooks))
	testkit.Equal(t, "marked, unlocked", []bool{ok && full.dir == w.cfg.DataDir, w.locks.Load() == 0}, []bool{true, true})
}

func TestDamagedRecordsFailTheStartAndCloseTheStores(t *testing.T) {
	t.Parallel()
	for want, damage := range map[string]func(*stores) error{
		"start in ": func(s *stores) error {
			b := s.log.NewBatch()
			b.PutNodeRecord([]byte("identity"), []byte{0xff})
			return b.Commit(true)
		},
		"open meta: ": func(s *stores) error {
			b := s.state.NewBatch()
			for kind := range byte(8) {
				b.Set([]byte{0xff, 0xff, kind}, []byte{0xff})
			}
			return errors.Join(b.Commit(), s.state.Flush())
		},
	} {
		w := newWatchedRun(t)
		s, err := new(node).openStores(w.instance)
		testkit.NoError(t, err)
		testkit.NoError(t, errors.Join(damage(s), s.close()))
		text := refusedField(w.finish(t.Context(), t))
		testkit.Equal(t, text, strings.Contains(text, want), true)
	}
}

func TestUnwritableEndpointsEndTheNode(t *testing.T) {
	t.Parallel()
	w := newWatchedRun(t)
	testkit.NoError(t, os.Mkdir(filepath.Join(w.cfg.DataDir, local.EndpointsFile+".tmp"), 0o700))
	text := refusedField(w.finish(t.Context(), t))
	testkit.Equal(t, text, strings.HasPrefix(text, "write endpoints: "), true)
}

func TestEmbeddedNodeReturnsItsFailure(t *testing.T) {
	t.Parallel()
	w := newWatchedRun(t)
	w.onBanner = func() error { return io.ErrClosedPipe }
	w.hooks.OnEmbeddedReady = func() { w.fail(errInjected) }
	testkit.IsError(t, "run", w.finish(t.Context(), t), errInjected)
}

func TestUnsafeDiscoveryFolderFailsTheStart(t *testing.T) {
	useTemporaryHome(t)
	cache, err := os.UserCacheDir()
	testkit.NoError(t, err)
	folders, err := filepath.Glob(filepath.Join(escapeGlob(cache), "waystation", "*"))
	testkit.NoError(t, err)
	testkit.NoError(t, errors.Join(os.Remove(folders[0]), os.Symlink(t.TempDir(), folders[0])))
	w := newWatchedRun(t)
	w.cfg.Join = "auto"
	text := refusedField(Run(t.Context(), w.cfg, w, noLog(), w.hooks))
	testkit.Equal(t, text, strings.HasSuffix(text, "is not a folder"), true)
}
