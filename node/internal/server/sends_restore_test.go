package server

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/storage"
)

// exportEachAlone is the source of a backup without a cut, as the command of 0.5.0 took it from nodes of 0.6.0.
func (f *fixture) exportEachAlone(ctx context.Context, group uint32, each func(*waystationv1.ExportGroupResponse) error) error {
	return f.admin.Copies.Export(ctx, storage.RaftGroupID(group), func(r *waystationv1.ExportGroupResponse) error {
		if head := r.GetHead(); head != nil {
			head.UsesSends = false
		}
		return each(r)
	})
}

func TestBackupWithoutACutIsRefusedOnceSendsAreUsed(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c, source := team{fixture: f}, f.repoIn(0)
		backUpWithoutCut := func() error {
			_, err := backup.Write(f.ctx, t.TempDir(), func(ctx context.Context, group uint32, each func(*waystationv1.ExportGroupResponse) error) error {
				return f.admin.Export(ctx, group, func(r *waystationv1.ExportGroupResponse) error {
					if head := r.GetHead(); head != nil {
						head.UsesSends = false // the command of 0.5.0 does not know the field
					}
					return each(r)
				})
			}, func(backup.File) {})
			return err
		}
		c.do("POST /v1/groups", fmt.Sprintf(`{"name":"source","repos":[%q]}`, source), nil)
		c.send(source, 1)
		testkit.NoError(t, backUpWithoutCut())
		c.attempt("source", doneWithSends(f.repoIn(1), 1))
		wantParts(t, fmt.Sprint(backUpWithoutCut()), "update the program that runs `backup`")
	})
}

// If each partition is copied at its own moment, the restored target knows more or fewer sends than its source. Either way
// the waiting sends must leave, and new sends must arrive.
func TestSendsContinueAfterARestore(t *testing.T) {
	const sends, room = 20, 8 // the target has room for twice its backlog
	for name, x := range map[string]struct {
		first, second string // the repositories, in the order of their copies
		between       int    // the packets that the target's worker finishes between the two copies
		want          int    // the packets that the restored target delivers
	}{
		"the target knows later positions": {"source", "target", 4, sends - 4},
		"the target knows a later epoch":   {"source", "target", sends, 1},
		"the target lacks positions":       {"target", "source", 4, sends - 4}, // four sends lie in neither copy
	} {
		t.Run(name, func(t *testing.T) {
			withTimedFixture(t, func(t *testing.T, f *fixture) {
				c, dir := team{fixture: f}, t.TempDir()
				repos := map[string]string{x.first: f.repoIn(0), x.second: f.repoIn(1)}
				c.do("POST /v1/namespaces/default", fmt.Sprintf(`{"backlog_packets":%d,"accept_loss":true}`, room/2), nil)
				for group, repo := range repos {
					c.do("POST /v1/groups", fmt.Sprintf(`{"name":%q,"repos":[%q]}`, group, repo), nil)
				}
				send := func(c team, packets int) {
					c.send(repos["source"], 1)
					c.attempt("source", doneWithSends(repos["target"], packets))
					advance(5 * time.Second)
				}
				send(c, sends)
				copied := 0
				testkit.Must(backup.Write(f.ctx, dir, f.exportEachAlone, func(backup.File) {
					if copied++; copied > 1 {
						return
					}
					for range x.between {
						c.attempt("target", `"outcome":"done"`)
					}
					if advance(5 * time.Second); x.between == sends {
						send(c, 1)
					}
				}))
				data, _, err := restoreWith(t, dir, 0)
				testkit.NoError(t, err)
				c = team{fixture: startFixture(t, useMemoryNetwork, onRealDisk, func(in *instance) { in.cfg.DataDir = data })}
				deliver := func(packets int) {
					for range packets {
						c.attempt("target", `"outcome":"done"`)
					}
					var rest struct{ Deliveries []any }
					c.do("POST /v1/groups/target/pull", `{"wait_ms":5000}`, &rest)
					testkit.Equal(t, "further packets", len(rest.Deliveries), 0)
				}
				deliver(x.want)
				send(c, 3)
				deliver(3)
			})
		})
	}
}
