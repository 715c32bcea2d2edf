package server_test

import (
	"fmt"
	"sync"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func (h keyHolder) resolve(name string) *waystationv1.Group {
	h.t.Helper()
	var resp waystationv1.ResolveGroupResponse
	h.must("ResolveGroup", `{"name":"`+name+`"}`, &resp)
	return resp.GetGroup()
}

func TestConcurrentLabelsAllSurviveARestart(t *testing.T) {
	t.Parallel()
	dir, want := dataDir(t), map[string]string{"kept": "a,b=c"}
	h := keyHolder{t: t, n: start(t, dir)}
	h.must("CreateGroup", `{"name":"g","settings":{"labels":{"kept":"a,b=c","removed":"x"}}}`, nil)
	testkit.Equal(t, "the first version", h.resolve("g").GetVersion(), uint32(1))
	var updates sync.WaitGroup
	for i := range 8 {
		want[fmt.Sprint(i)] = "x"
		lease := []string{"", `,"lease":"9s"`}[i%2]
		updates.Go(func() {
			h.want("UpdateGroup", fmt.Sprintf(`{"name":"g","settings":{"labels":{"%d":"x","removed":""}%s}}`, i, lease), codes.OK)
		})
	}
	updates.Wait()
	testkit.Equal(t, "labels", h.resolve("g").GetSettings().GetLabels(), want)
	h.want("UpdateGroup", `{"name":"g","settings":{"labels":{"":"x"}}}`, codes.InvalidArgument, "labels")
	h.n.stop()
	h.n = start(t, dir)
	g := h.resolve("g")
	testkit.Equal(t, "labels after a restart", g.GetSettings().GetLabels(), want)
	testkit.Equal(t, "version", g.GetVersion(), uint32(9))
	h.must("DeleteGroup", `{"name":"g"}`, nil)
	h.want("ResolveGroup", `{"name":"g"}`, codes.NotFound)
	h.must("CreateGroup", `{"name":"g"}`, nil)
	testkit.Equal(t, "labels of a new group of that name", len(h.resolve("g").GetSettings().GetLabels()), 0)
}

func TestResolveGroupFollowsTheKeysPatterns(t *testing.T) {
	t.Parallel()
	acme := startKeyed(t).team("acme")
	acme.must("CreateGroup", `{"name":"orders","settings":{"repos":["sqs/orders/1/*"]}}`, nil)
	for i, x := range []struct {
		grant string
		want  codes.Code
	}{
		{`"allow":["publish"],"repos":["sqs/orders/*"]`, codes.OK},
		{`"allow":["publish"],"repos":["sqs/mail/*"]`, codes.PermissionDenied},
		{`"allow":["work"],"groups":["orders"]`, codes.OK},
		{`"allow":["work"],"groups":["mail"]`, codes.PermissionDenied},
	} {
		acme.create(fmt.Sprint("k", i), `"grant":{`+x.grant+`}`).want("ResolveGroup", `{"name":"orders"}`, x.want)
	}
}

func TestDeletedExpiredPacketIsCountedAndReported(t *testing.T) {
	t.Parallel()
	h := keyHolder{t: t, n: start(t, dataDir(t))}
	h.must("CreateGroup", `{"name":"g","settings":{"on_expiry":"delete","time_to_live":"1s"}}`, nil)
	h.want("Call", `{"packet":{"repo_id":"r"},"group":"g","wait_ms":30000}`, codes.OK, "cancelled", "expired")
	h.want("GET /metrics", "", codes.OK, `waystation_expired_deleted_total{group="g"`)
}
