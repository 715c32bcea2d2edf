package server

import (
	"testing"
	"time"

	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func TestReadersLearnTheIDInALongName(t *testing.T) {
	withTeams(t, func(t *testing.T, root team, keyOf func(ns, grant string) team) {
		shop := team{root.fixture, root.key, "shop"}
		root.do("POST /v1/namespaces/shop", `{"dedup_window":"1m"}`, nil)
		idOf := func(c team, id string) string {
			var got struct {
				ID string `json:"packet_id"`
			}
			c.do("GET /v1/repos/"+wire.UnorderedRepo("r", id)+"?id_only=true", "", &got)
			return got.ID
		}
		for _, outcome := range []string{"done", "dead"} {
			shop.do("POST /v1/packets", `{"packets":[{"repo_id":"r","unordered":true,"packet_id":"`+outcome+`"}]}`, nil)
			testkit.Equal(t, "while it waits", idOf(shop, outcome), outcome)
			shop.attempt("g", `"outcome":"`+outcome+`"`)
			testkit.Equal(t, "once it is settled", idOf(shop, outcome), outcome)
		}
		testkit.Equal(t, "for a monitor", idOf(keyOf("shop", `"allow":["monitor"]`), "dead"), "")
		advance(20 * time.Minute)
		testkit.Equal(t, "after the dedup window", idOf(shop, "dead"), "dead")
	})
}
