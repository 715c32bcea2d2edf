package server

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/backup"
)

// nextKey pulls a packet of the repository r, settles it with an outcome, and returns its packet key.
func (c team) nextKey(outcome string) string {
	c.t.Helper()
	var pulled struct{ Deliveries []map[string]any }
	c.do("POST /v1/groups/g/pull", `{"max":1,"wait_ms":20000}`, &pulled)
	d := pulled.Deliveries[0]
	c.do("POST /v1/groups/g/settle", fmt.Sprintf(`{"settlements":[{"repo_id":"r","sequence":%q,"lease_token":%q,"outcome":%q}]}`, d["sequence"], d["lease_token"], outcome), nil)
	return fmt.Sprint(d["first_sequence"], "@", d["key_scope"])
}

func TestOnlyOnePacketEverHasItsKey(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		root, keys := team{fixture: f}, map[string]string{}
		first := func(name string, c team) {
			c.do("POST /v1/groups", `{"name":"g"}`, nil)
			c.send("r", 1)
			keys[name] = c.nextKey("retry")
			testkit.Equal(t, name+": second attempt", c.nextKey("dead"), keys[name])
			c.do("POST /v1/groups/g/dead/redrive", `{}`, nil)
		}
		for _, name := range []string{"a namespace", "its successor"} {
			root.do("POST /v1/namespaces", `{"name":"shop"}`, nil)
			first(name, team{fixture: f, ns: "shop"})
			root.do("DELETE /v1/namespaces/shop", "", nil)
		}
		first("default", root)
		dir := t.TempDir()
		testkit.Must(backup.Write(f.ctx, dir, f.admin.Export, func(backup.File) {}))
		testkit.Equal(t, "after a redrive", root.nextKey("done"), keys["default"])
		f.shutDown()
		for _, partitions := range []int{0, 4} {
			data, _, err := restoreWith(t, dir, partitions)
			testkit.NoError(t, err)
			c := team{fixture: startFixture(t, useMemoryNetwork, onRealDisk, func(in *instance) { in.cfg.DataDir = data })}
			testkit.Equal(t, "after a restore", c.nextKey("done"), keys["default"])
			c.send("r", 1)
			keys[fmt.Sprint("new, in a restore to ", partitions)] = c.nextKey("done")
			c.shutDown()
		}
		first("another cluster", team{fixture: startFixture(t, useMemoryNetwork)})
		if distinct := slices.Compact(slices.Sorted(maps.Values(keys))); len(distinct) != len(keys) {
			t.Errorf("a key is repeated: %v", keys)
		}
	})
}

func TestPacketFromBeforeAnUpgradeKeepsItsKey(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		team{fixture: f}.do("POST /v1/groups", `{"name":"g"}`, nil)
		team{fixture: f}.send("r", 1)
		f.shutDown()
		c := team{fixture: f.startAgain(func(in *instance) { in.hooks.FeatureLevel = feature.Newest })}
		testkit.Must(c.admin.UpgradeCluster(c.ctx, nil))
		c.send("r", 1)
		testkit.Equal(t, "the old packet", c.nextKey("done"), "1@<nil>")
		testkit.Equal(t, "the new packet lacks a scope", c.nextKey("done") == "2@<nil>", false)
	}, func(in *instance) { in.hooks.FeatureLevel = feature.KeyScopes - 1 })
}
