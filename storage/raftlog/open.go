package raftlog

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/internal/metric"
	"github.com/waystation/waystation/storage"
)

// LogConfig configures the log.
type LogConfig struct {
	FS     storage.FS // nil: the disk
	Dir    string     // used by the log only; created if absent
	Logger *slog.Logger
	// Registerer receives the log's metrics. If it is nil, there are none.
	Registerer prometheus.Registerer
	// Fatal is called once, from any goroutine, with the first failure that must end the process.
	// It must not block forever, and must not call the store.
	Fatal func(error)
	// Damaged, if not nil, is called when a commit or a cleanup relocates a damaged entry. It must
	// return quickly, and must not call the store. Log.Damaged returns this damage too, and also
	// the damage that was found at startup.
	Damaged func(storage.Damage)

	// SegmentBytes is the size at which the log starts a new segment file. A few obsolete files are
	// kept for reuse, so a node needs disk space for at least four segments.
	SegmentBytes int64
	Nonce        func() uint64 // returns each segment's nonce; nil: random
	// Encoders is how many goroutines may copy and sum the entries of a large commit. Below 2, the committing goroutine does it.
	Encoders int
}

// DefaultLogConfig returns the settings for a node with 1 GiB of memory or more.
func DefaultLogConfig(dir string) LogConfig {
	return LogConfig{Dir: dir, Logger: slog.Default(), SegmentBytes: 64 << 20, Encoders: runtime.GOMAXPROCS(0) / 4}
}

// Validate returns all invalid settings in one error.
func (c LogConfig) Validate() error {
	errs := storage.ValidateStore(c.Dir, c.Logger)
	errs.AddIf(c.SegmentBytes < 64<<10 || c.SegmentBytes > 1<<30, "segment bytes: must be from 64 KiB to 1 GiB")
	return errors.Join(errs...)
}

// OpenLog opens or creates the log in cfg.Dir. It returns ErrFormat for a folder of another format,
// and ErrCorrupt for damage that cannot be attributed to groups. Log.Damaged reports the damage of
// individual groups.
func OpenLog(cfg LogConfig) (*Log, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	f := storage.NewFaultRecorder("log", cfg.Logger, cfg.Fatal)
	var metrics metric.Set
	syncDuration := metrics.Histogram("waystation_fsync_duration_seconds", "Duration of each sync of the log.",
		prometheus.ExponentialBuckets(50e-6, 2, 18)) // 50 µs to 6.5 s
	var l *Log
	metrics.GaugeFunc("waystation_storage_log_bytes", "Size of the log on disk.", func() float64 { return float64(l.DiskBytes()) })
	kv := newSegmentLog(&cfg, f)
	kv.observeSync = func(d time.Duration) { syncDuration.Observe(d.Seconds()) }
	kv.onDamage = func(d storage.Damage) { // called by relocation only, so l is set
		l.markDamaged(d.Group, d.Err)
		if cfg.Damaged != nil {
			cfg.Damaged(d)
		}
	}
	err := kv.open()
	if err != nil {
		return nil, fmt.Errorf("open log in %s: %w", cfg.Dir, err)
	}
	l, err = NewLog(kv)
	if err == nil && cfg.Registerer != nil {
		err = metrics.Register(cfg.Registerer)
	}
	if err == nil {
		err = f.Arm()
	}
	if err != nil {
		metrics.Unregister()
		_ = kv.Close() // the first error is more useful
		return nil, err
	}
	l.metrics = metrics
	return l, nil
}
