package whole

import (
	"log/slog"
	"math/rand/v2"
	"net/http"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

func TestWebhookIsStoredOnceBeyondTheDedupWindow(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		rng, seed := rand.New(rand.NewPCG(1, 0)), config.Default().Seed
		seed.DedupWindow = time.Minute
		u := &randomUser{t: t, cluster: newCluster(t, 1, rng, slog.New(slog.DiscardHandler), seed)}
		defer u.cluster.stop()
		w := u.newJSONClient(rng)
		post := func(path, header string) (r jsonReceipt) {
			if _, err := w.try(t.Context(), "POST", path, []byte("event"), http.Header{header: {"7"}}, &r); err != nil {
				t.Fatal(err)
			}
			w.request("POST", "/v1/groups/g/seek", map[string]any{"to": "now"}, &struct{}{}) // skip the packet, because the id of a waiting packet never expires
			return r
		}
		w.request("POST", "/v1/groups", map[string]any{"name": "g"}, &struct{}{})
		for _, retry := range []bool{false, true} {
			hook, plain := post("/v1/repos/shop/webhook", "X-Shopify-Webhook-Id"), post("/v1/repos/other/packets", "Waystation-Packet-Id")
			if hook.Duplicate != retry || plain.Duplicate {
				t.Errorf("retry %v: the webhook has the receipt %+v, and another packet %+v", retry, hook, plain)
			}
			sleep(2 * time.Minute)
			u.cluster.machines[0].restart()
		}
	})
}
