package admin

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/metric"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/internal/member/peers"
)

// noteBackupTimeout is how long RecordBackup waits for the other nodes.
const noteBackupTimeout = 3 * time.Second

// lastBackup keeps the time of the cluster's last good backup, for a metric. The time is not
// replicated state. Each node has it in a file, and a node that
// was down keeps an older time until the next backup.
type lastBackup struct {
	admin     *Admin
	startedMs atomic.Int64  // 0 before the first backup
	writing   chan struct{} // a semaphore: one call writes the file at a time
}

func newLastBackup(a *Admin) (*lastBackup, error) {
	l := &lastBackup{admin: a, writing: make(chan struct{}, 1)}
	if t, err := backup.ReadLast(a.Settings.DataDir); err != nil {
		a.Logger.Warn("the time of the last backup is unknown until the next backup", slog.Any("error", err))
	} else if !t.IsZero() {
		l.startedMs.Store(t.UnixMilli())
	}
	var s metric.Set
	s.GaugeFunc("waystation_backup_last_success_timestamp_seconds",
		"Start of the last backup that was stored and read back, as far as this node knows; 0 before the first. Take the maximum over the nodes.",
		func() float64 { return float64(l.startedMs.Load()) / 1000 })
	return l, s.Register(a.Registerer)
}

// RecordBackup tells the running nodes that a backup has succeeded, so that they export its time as a metric.
func (l *lastBackup) RecordBackup(ctx context.Context, q *waystationv1.RecordBackupRequest) (*waystationv1.RecordBackupResponse, error) {
	if start := q.GetStartedAt(); !start.IsValid() || start.GetSeconds() <= 0 {
		return nil, refuse.Invalid("started_at", "is missing: give the time at which the backup began")
	}
	note := &peerv1.NoteBackupRequest{StartedMs: q.GetStartedAt().AsTime().UnixMilli()}
	limited, cancel := context.WithTimeout(ctx, noteBackupTimeout)
	defer cancel()
	own := func(context.Context, *peerv1.NoteBackupRequest) (*peerv1.NoteBackupResponse, error) {
		return l.NoteBackup(ctx, note)
	}
	_, failures := peers.Ask(limited, l.admin.Member.All(), peerv1.PeerClient.NoteBackup, own, note)
	if err := failures[l.admin.Self]; err != nil { // other nodes' failures are ignored, because those nodes may be down
		return nil, refuse.OrUnavailable(err)
	}
	return &waystationv1.RecordBackupResponse{}, nil
}

// NoteBackup records the start time of the latest backup. A time in the future would silence the alert for overdue backups, so such a time
// is replaced with the current time, and is overwritten if it is already stored.
func (l *lastBackup) NoteBackup(ctx context.Context, q *peerv1.NoteBackupRequest) (*peerv1.NoteBackupResponse, error) {
	select {
	case l.writing <- struct{}{}:
		defer func() { <-l.writing }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	now := l.admin.WallClock().UnixMilli()
	started := min(q.GetStartedMs(), now)
	if known := l.startedMs.Load(); started > known || known > now {
		if err := backup.WriteLast(l.admin.Settings.DataDir, time.UnixMilli(started)); err != nil {
			return nil, fmt.Errorf("record the backup: %w", err)
		}
		l.startedMs.Store(started)
	}
	return &peerv1.NoteBackupResponse{}, nil
}
