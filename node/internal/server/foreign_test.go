package server_test

import (
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/config"
)

// foreignFinding returns the node's finding about another cluster, or nil.
func (n *node) foreignFinding() *waystationv1.Finding {
	n.t.Helper()
	testkit.NoError(n.t, n.ran())
	list := testkit.Must(n.rpc.ListFindings(n.t.Context(), &waystationv1.ListFindingsRequest{})).GetFindings()
	if i := slices.IndexFunc(list, func(f *waystationv1.Finding) bool { return f.GetKind() == "another_cluster" }); i >= 0 {
		return list[i]
	}
	return nil
}

// awaitForeign waits until the node reports the other node's cluster with a finding and with the alert's metric.
func (n *node) awaitForeign(other *node) {
	n.t.Helper()
	own, theirs := clusterID(n), clusterID(other)
	await(n.t, n.Name+" to report "+other.Name, func() bool {
		f := n.foreignFinding()
		return strings.Contains(f.GetReason(), "This is cluster "+own) && strings.Contains(f.GetRemedy(), "--replace") &&
			strings.Contains(f.GetReason(), other.Addresses.Gossip+" belongs to cluster "+theirs) &&
			n.number("waystation_cluster_foreign_nodes") > 0
	})
}

// A lost node returns as another cluster. The two members keep serving, also after a restart, both sides
// report each other, and the finding's remedy repairs the cluster.
func TestAnotherClusterTakesALostNodesPlace(t *testing.T) {
	t.Parallel()
	for name, restored := range map[string]bool{"an empty folder with --join none": false, "a backup with all nodes in --join": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			gossip, peer := []string{freePort(t), freePort(t), freePort(t)}, []string{freePort(t), freePort(t), freePort(t)}
			all := strings.Join(gossip, ",")
			settings := func(i int, join string) func(*config.Config) {
				return func(c *config.Config) {
					c.Name, c.Gossip, c.Peer, c.Join = []string{"n1", "n2", "n3"}[i], gossip[i], peer[i], join
				}
			}
			firstJoin, join := "none", gossip[0]
			if restored {
				firstJoin, join = all, all
			}
			n1 := start(t, dataDir(t), settings(0, "none"))
			n2, n3 := start(t, dataDir(t), settings(1, join)), start(t, dataDir(t), settings(2, join))
			n1.awaitCopies(3)
			n1.publish("acme/api", "before")
			folder := dataDir(t)
			if restored {
				saved := filepath.Join(t.TempDir(), "backup")
				n1.backup(saved)
				testkit.Must(backup.Restore(t.Context(), saved, backup.RestoreOptions{DataDir: folder, Node: "n1", Logger: slog.New(slog.DiscardHandler)}))
			}
			n1.stop()

			foreign := start(t, folder, settings(0, firstJoin))
			n2.awaitForeign(foreign)
			n3.awaitForeign(foreign)
			foreign.awaitForeign(n2)
			testkit.Equal(t, "sequence beside the other cluster", n2.publish("acme/api", "beside").Sequence, "2")
			n3.stop()
			n3 = start(t, n3.dir, settings(2, join))
			n3.awaitForeign(foreign)
			testkit.Equal(t, "sequence after a restart", n3.publish("acme/api", "restarted").Sequence, "3")

			foreign.stop()
			n1 = start(t, dataDir(t), settings(0, all), func(c *config.Config) { c.Replace = true })
			n1.awaitCopies(3)
			testkit.Equal(t, "sequence after the remedy", n1.publish("acme/api", "repaired").Sequence, "4")
			await(t, "the finding to end", func() bool {
				return n2.foreignFinding() == nil && n2.number("waystation_cluster_foreign_nodes") == 0
			})
		})
	}
}

// A node that has its own cluster is told to join another one. Each cluster keeps its nodes and its packets.
func TestClustersNeverMerge(t *testing.T) {
	t.Parallel()
	first, other := start(t, dataDir(t)), start(t, dataDir(t), func(c *config.Config) { c.Name = "other" })
	other.publish("acme/api", "x")
	other.stop()
	other = start(t, other.dir, joining(first, "other"))
	first.awaitForeign(other)
	other.awaitForeign(first)
	testkit.Equal(t, "sequences", []string{first.publish("acme/api", "x").Sequence, other.publish("acme/api", "x").Sequence}, []string{"1", "2"})
	testkit.Equal(t, "nodes", []int{len(first.describe().GetNodes()), len(other.describe().GetNodes())}, []int{1, 1})
}
