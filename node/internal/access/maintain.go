package access

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// flagRetryDelay is the wait before storeFlags is called again.
	flagRetryDelay = time.Second
	writeTimeout   = 10 * time.Second
	// Every useInterval, a key's last use is stored if the stored time is older by storedUsePrecision.
	// `key list` also asks the running nodes, so the stored time matters only after a restart.
	useInterval        = 10 * time.Second
	storedUsePrecision = time.Hour
	// maxFormerKeys is how many earlier keys of --admin-key-file are remembered. A node that starts with one
	// of them does not bring it back.
	maxFormerKeys = 256
)

// maintainer stores in meta what the node's flags ask for, the issuers' signing keys, and the keys' last uses.
type maintainer struct {
	*Gate
	warned     string // the last warning
	usesStored time.Time
}

func (g *Gate) maintain(ctx context.Context, wake <-chan struct{}) {
	m := &maintainer{Gate: g, usesStored: time.Now()}
	for {
		var again <-chan time.Time
		if !m.storeFlags(ctx) {
			again = time.After(flagRetryDelay)
		} else if len(g.current().byID) > 0 {
			m.storeSigningKeys(ctx)
			m.storeUses(ctx)
			again = time.After(useInterval)
		}
		select {
		case <-wake:
		case <-again:
		case <-ctx.Done():
			return
		}
	}
}

// storeFlags stores the settings of --admin-key-file and --require-keys in meta. It returns false if it must be
// called again.
func (m *maintainer) storeFlags(ctx context.Context) (done bool) {
	if m.fileKey.Load() == nil && !m.cfg.RequireKeys {
		return true
	}
	if !m.cfg.Cluster.CaughtUp() {
		return false
	}
	limited, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	err := m.storeFileKey(limited)
	if err == nil && m.cfg.RequireKeys && !m.current().required {
		err = m.put(limited, meta.PutAccess{Name: RequireKeysRecord, Data: []byte{1}}, "key require", "--require-keys")
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, meta.ErrAccessChanged) {
		m.warn("only this node follows --admin-key-file and --require-keys so far: " + err.Error())
	}
	return err == nil
}

// storeFileKey makes the key of --admin-key-file the cluster's, unless the cluster has had it before.
func (m *maintainer) storeFileKey(ctx context.Context) error {
	t := m.current()
	old := t.storedAdminKey(m.cfg.Cluster.View())
	switch {
	case t.fileKey == nil && old == nil:
		m.warn("keys are required, and the cluster has no first key: write one from `key generate` into --admin-key-file")
		return nil
	case t.fileKey == nil:
		return nil
	}
	p := meta.PutAccess{Name: RecordName(0, true, AdminKeyName), NewID: true}
	next := &peerv1.StoredKey{Grant: &waystationv1.Grant{Allow: Admin.Names()}, Secret: t.fileKey[:], CreatedMs: time.Now().UnixMilli()}
	if s, known := t.byHash[*t.fileKey]; known && s.key != nil && s.key.ID != NodeKey && s.key != old {
		m.warn("--admin-key-file has the secret of the key " + s.key.Name + ", which stays as it is: write a new one from `key generate`")
		return nil
	}
	if old != nil {
		current := bytes.Equal(old.Stored.GetSecret(), t.fileKey[:])
		if isVoid(old.Stored, *t.fileKey) || current && old.Stored.GetRevokedMs() != 0 {
			m.warn("the key in --admin-key-file is void, because it was replaced or revoked: write the current key into it, or a new one")
			return nil
		}
		if current {
			return nil
		}
		former := old.Stored.GetFormer()
		next.Former = append(append(next.Former, former[max(len(former)+1-maxFormerKeys, 0):]...), old.Stored.GetSecret())
		p.ID, p.Version = old.Record.ID, old.Record.Version
	}
	var err error
	if p.Data, err = proto.Marshal(next); err != nil {
		return err
	}
	return m.put(ctx, p, "key create", "--admin-key-file")
}

// put stores a record that a flag asks for, and writes that to the audit.
func (m *maintainer) put(ctx context.Context, p meta.PutAccess, action, flag string) error {
	if _, err := m.cfg.Cluster.PutAccess(ctx, p); err != nil {
		return err
	}
	m.cfg.Logger.Info("the cluster follows this node's flag", slog.String("flag", flag))
	m.cfg.Audit.Change(meta.AuditOfCluster, &waystationv1.AuditRecord{At: timestamppb.Now(), Action: action, Detail: flag, Outcome: outcomeOK})
	return nil
}

func (m *maintainer) warn(problem string) {
	if problem != m.warned {
		m.warned = problem
		m.cfg.Logger.Warn("check this node's settings for keys", slog.String("problem", problem))
	}
}

func (m *maintainer) storeUses(ctx context.Context) {
	if time.Since(m.usesStored) < useInterval {
		return
	}
	m.usesStored = time.Now()
	var uses []meta.AccessUse
	for _, r := range m.cfg.Cluster.View().Access.List {
		if at := m.LastUseMs(r.ID); at > r.UsedMs+storedUsePrecision.Milliseconds() && len(uses) < meta.MaxAccessUses {
			uses = append(uses, meta.AccessUse{Name: r.Name, ID: r.ID, AtMs: at})
		}
	}
	if len(uses) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if err := m.cfg.Cluster.NoteAccessUse(ctx, uses); err != nil {
		m.cfg.Logger.Debug("the keys' last uses are not stored yet", slog.Any("error", err))
	}
}
