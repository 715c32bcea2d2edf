package server

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

// settleOneOfG settles one packet of the group g. more has further fields of the settlement.
func (f *fixture) settleOneOfG(outcome, more string) {
	f.t.Helper()
	list, _ := f.postOK("/v1/groups/g/pull", `{"wait_ms":3000,"max":1}`)["deliveries"].([]any)
	d, _ := list[0].(map[string]any)
	f.postOK("/v1/groups/g/settle", fmt.Sprintf(`{"settlements":[{"repo_id":%q,"sequence":%q,"lease_token":%q,"outcome":%q%s}]}`, d["repo_id"], d["sequence"], d["lease_token"], outcome, more))
}

func TestSeekIntoThePastSkipsOnlyWithAYes(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		const seek = "/v1/groups/g/seek"
		f := nodes[1]
		f.postOK("/v1/groups", `{"name":"g"}`)
		f.sendToEachPartition()
		testkit.Equal(t, "finished long ago", f.workOff("g"), 3)
		f.sendToEachPartition()
		advance(time.Minute)
		f.sendToEachPartition()
		f.postRefused(seek, `{"to":"-6s"}`, http.StatusBadRequest, "would drop 3 unprocessed packets")
		f.postRefused(seek, `{"to":"-1h","accept_loss":true}`, http.StatusBadRequest, "may have been deleted")
		testkit.Equal(t, "after the refusals", f.postOK("/v1/groups/g/purge", "")["packets"], any("6"))
		f.postOK(seek, `{"to":"-6s","accept_loss":true}`)
		testkit.Equal(t, "packets of the last 6 s", f.workOff("g"), 3)
	})
}

func TestResetIsRefusedIfTheStatesCannotBeBuiltAgain(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		f.postOK("/v1/groups", `{"name":"g","stateful":true}`)
		f.postOK("/v1/repos/r/packets", "x")
		f.settleOneOfG("done", `,"state":"eA=="`)
		f.postRefused("/v1/groups/g/seek", `{"to":"earliest","state":"reset","accept_loss":true}`, http.StatusBadRequest, "may have been deleted")
		counted := f.get("/v1/loss?group=g&seek_to=now&seek_state=reset").Body.String()
		testkit.Equal(t, counted, strings.Contains(counted, `"text":"delete 1 state"`), true)
	})
}

func TestSettingsDestroyOnlyWithAYes(t *testing.T) {
	const group, space = "/v1/groups/g", "/v1/namespaces/default"
	for name, x := range map[string]struct{ created, first, path, harmless, change, loss string }{
		"skip":         {`"order_policy":"block"`, "dead", group, `"lease":"1m"`, `"order_policy":"skip"`, "let later packets pass 1 blocking dead letter"},
		"park":         {`"order_policy":"block"`, "dead", group, `"lease":"1m"`, `"order_policy":"park"`, "turn up to 2 waiting packets into dead letters, let later"},
		"time to live": {`"paused":false`, "done", group, `"time_to_live":"1h"`, `"time_to_live":"1m"`, "turn up to 2 waiting packets into dead letters"},
		"on expiry":    {`"paused":false`, "done", group, `"on_expiry":"delete"`, `"time_to_live":"1m"`, "drop up to 2 unprocessed packets"},
		"newest":       {`"paused":false`, "done", group, `"newest_by":"meta:branch"`, `"newest_by":"repo"`, "drop 1 unprocessed packet"},
		"budget":       {`"paused":false`, "done", group, `"budget":"50/m"`, `"budget":"49/m"`, "turn 1 waiting packet into dead letters"},
		"shared limit": {`"limit":"l"`, "done", "/v1/limits/l", `"budget":"50/m"`, `"budget":"49/m"`, "turn 1 waiting packet into dead letters"},
		"state ttl":    {`"stateful":true`, "done", group, `"state_ttl":"1h"`, `"state_ttl":"1m"`, "delete 1 state"},
		"keep":         {`"paused":false`, "done", space, `"keep":"10m"`, `"keep":"1m"`, "delete 1 stored packet"},
		"retention":    {`"paused":false`, "done", space, `"retention":"1h"`, `"retention":"1m","keep":"1m"`, "delete 1 stored packet, turn up to 2 waiting packets into"},
		"disk":         {`"paused":false`, "done", space, `"disk_bytes":"1MiB"`, `"disk_bytes":"1KiB"`, "delete 1 stored packet"},
		"backlog":      {`"paused":false`, "done", space, `"backlog_packets":3`, `"backlog_packets":2`, "delete 1 stored packet"},
	} {
		t.Run(name, func(t *testing.T) {
			withTimedFixture(t, func(t *testing.T, f *fixture) {
				f.postOK(space, `{"keep":"1h"}`)
				f.postOK("/v1/limits", `{"name":"l"}`)
				f.postOK("/v1/groups", `{"name":"g","max_batch":1,`+x.created+`}`)
				for _, cost := range []int{1, 1, 50} {
					f.postOK("/v1/packets", fmt.Sprintf(`{"packets":[{"repo_id":"r","cost":%d,"text":%q}]}`, cost, strings.Repeat("x", 1000)))
				}
				if f.settleOneOfG(x.first, ""); name == "state ttl" {
					f.postOK("/v1/groups/g/state", `{"repo_id":"idle","state":"eA=="}`)
				}
				advance(2 * time.Minute)
				f.postOK(x.path, "{"+x.harmless+"}")
				advance(time.Second)
				for range 2 { // the first refusal has changed nothing
					f.postRefused(x.path, "{"+x.change+"}", http.StatusBadRequest, "this would "+x.loss)
					advance(time.Second)
				}
				f.postOK(x.path, `{"accept_loss":true,`+x.change+"}")
			})
		})
	}
}

func TestDiscardWithoutAConditionIsRefused(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		const discard = "/v1/groups/g/dead/discard"
		f.postOK("/v1/groups", `{"name":"g"}`)
		f.postOK("/v1/repos/r/packets", "x")
		f.settleOneOfG("dead", "")
		for _, body := range []string{"", "{}", `{"limit":5}`, `{"all":false}`} {
			f.postRefused(discard, body, http.StatusBadRequest, "set all to true")
		}
		testkit.Equal(t, "discarded", f.postOK(discard, `{"all":true}`)["discarded"], any("1"))
	})
}
