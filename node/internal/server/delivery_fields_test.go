package server_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// throughEachNode runs the check twice: at a node that leads all partitions, and at a node that forwards everything.
func throughEachNode(t *testing.T, check func(*testing.T, keyHolder)) {
	first := start(t, dataDir(t))
	second := start(t, dataDir(t), joining(first, "second"))
	for name, n := range map[string]*node{"leader": first, "forwarder": second} {
		t.Run(name, func(t *testing.T) { check(t, keyHolder{t: t, n: n}.team(name)) })
	}
}

func TestDeliveriesSayWhatTheySupersede(t *testing.T) {
	t.Parallel()
	throughEachNode(t, func(t *testing.T, h keyHolder) {
		h.mustHTTP("POST /v1/groups/ci", `{"accept_loss":true,"newest_by":"repo","stop_superseded":true}`, nil)
		push := func(repo, base string) {
			h.n.publish(repo, "x", h.headers("Waystation-Meta-Base", base, "Waystation-Cost", "1200")...)
		}
		for _, base := range []string{"a", "b", "c"} {
			push("pulled", base)
		}
		h.want("POST /v1/groups/ci/pull", `{"wait_ms":30000,"lease_ms":3600000}`, codes.OK, `"superseded":"2"`, `"superseded_metadata":{"base":"a"}`, `"cost":1200`)

		stream := h.openWork()
		push("streamed", "d")
		receiveUntil(t, stream, (*waystationv1.WorkResponse).GetDeliveries)
		push("streamed", "e")
		var notices []*waystationv1.RenewResult
		d := receiveUntil(t, stream, func(r *waystationv1.WorkResponse) []*waystationv1.Delivery {
			notices = append(notices, r.GetRenewals()...)
			return r.GetDeliveries()
		})[0]
		testkit.Prints(t, "superseded", "1 map[base:d]", d.GetSuperseded(), d.GetSupersededMetadata())
		if len(notices) == 0 {
			notices = receiveUntil(t, stream, (*waystationv1.WorkResponse).GetRenewals)
		}
		if !strings.Contains(notices[0].GetError().GetMessage(), "packet 1 was superseded") {
			t.Errorf("the notice: %v", notices)
		}
	})
}

func TestLeaseThatIsPulledAgainHasNoErasedMetadata(t *testing.T) {
	t.Parallel()
	throughEachNode(t, func(t *testing.T, h keyHolder) {
		h.mustHTTP("POST /v1/groups/ci", `{"accept_loss":true,"newest_by":"repo"}`, nil)
		for _, base := range []string{"secret", "other", "newest"} {
			h.n.publish("r", "x", h.headers("Waystation-Meta-Base", base)...)
		}
		pull := func(want string) {
			t.Helper()
			var got waystationv1.PullResponse
			h.must("Pull", `{"group":"ci","worker":"w","wait_ms":30000,"lease_ms":3600000}`, &got)
			d := got.GetDeliveries()[0]
			testkit.Prints(t, "superseded", want, d.GetSuperseded(), d.GetSupersededMetadata())
		}
		pull("2 map[base:secret]")
		h.must("ErasePacket", `{"repo_id":"r","sequence":2}`, nil)
		pull("2 map[base:secret]")
		h.must("ErasePacket", `{"repo_id":"r","sequence":1}`, nil)
		pull("2 map[]")
	})
}

func TestSettlementsCorrectTheCostAndHoldTheGroup(t *testing.T) {
	t.Parallel()
	throughEachNode(t, func(t *testing.T, h keyHolder) {
		h.must("UpdateGroup", `{"name":"ci","accept_loss":true,"settings":{"budget":100,"budget_period":"86400s"}}`, nil)
		for range 2 {
			h.n.publish("r", "x", h.headers("Waystation-Cost", "100")...)
		}
		h.mustHTTP("POST /v1/groups/ci/settle", `{"settlements":[`+settlementOf(h.pullOne("ci"), `"outcome":"done","cost":0`)+`]}`, nil)
		refunded := h.pullOne("ci")
		h.mustHTTP("POST /v1/groups/ci/settle", `{"settlements":[`+settlementOf(refunded, `"outcome":"retry","hold_group":true,"retry_after_ms":3600000`)+`]}`, nil)
		await(t, "the hold to be listed", func() bool { return strings.Contains(h.do("GET /v1/groups?counts=true", "").text, `"held_until":"2`) })
	})
}

// The group gets a limit while a worker with credit 32 and concurrency 2 is connected. From then on the worker may hold only 2 packets.
func TestConcurrencyCapsTheCreditUnderALimit(t *testing.T) {
	t.Parallel()
	throughEachNode(t, func(t *testing.T, h keyHolder) {
		ctx, cancel := context.WithTimeout(h.context(t.Context()), 2*time.Minute)
		defer cancel()
		stream := testkit.Must(h.n.rpc.Work(ctx))
		testkit.NoError(t, stream.Send(&waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{Group: "ci", Credit: 32, Concurrency: 2, LeaseMs: 3_600_000}}))
		receive := func(repo string, published, want int) (got []*waystationv1.Delivery) {
			for i := range published {
				h.n.publish(fmt.Sprint(repo, i), "x", h.headers()...)
			}
			for len(got) < want {
				got = append(got, receiveUntil(t, stream, (*waystationv1.WorkResponse).GetDeliveries)...)
			}
			return got
		}
		unlimited := receive("before", 4, 4)
		h.mustHTTP("POST /v1/groups/ci", `{"max_in_flight":100}`, nil)
		for _, d := range unlimited {
			testkit.NoError(t, stream.Send(&waystationv1.WorkRequest{Settlements: []*waystationv1.Settlement{done(d)}}))
		}
		testkit.Equal(t, "packets of the worker", len(receive("after", 6, 2)), 2)
		for range 4 {
			h.pullOne("ci")
		}
	})
}
