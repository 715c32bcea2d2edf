package whole

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"
)

// useStaleNode fills one node's disk, so that the node applies no more changes but still forwards requests. It then replaces a queue, a
// group, a namespace and a key, in random order. The node may refuse any request, but what it acknowledges must hold for the new ones.
func useStaleNode(e *script) {
	u, rng, ctx := e.w.u, e.w.rng, context.Background()
	queue := &queueLedger{name: "q"}
	for _, i := range rng.Perm(4) {
		at, replaced := rng.IntN(3), []string{"queue", "group", "namespace", "key"}[i]
		m := u.cluster.machines[at]
		e.w = e.w.at(u.cluster.machines[(at+1)%3])
		c, stale := &sqsClient{e.w, queue}, e.w.at(m)
		create := func() {
			c.createQueue()
			e.w.request("POST", "/v1/groups", map[string]any{"name": e.group, "repos": []string{"r/*"}}, &struct{}{})
		}
		if create(); replaced == "key" {
			var got struct{ Secret string }
			e.do("POST", "/v1/keys", map[string]any{"name": "k", "allow": []string{"admin"}}, &got)
			stale.account.key = got.Secret
		}
		m.free.Store(new(int64(0)))
		sleep(recoveryTime / 2)
		switch replaced {
		case "queue":
			c.callUntilDone("DeleteQueue", map[string]any{})
		case "group":
			e.w.request("DELETE", "/v1/groups/"+e.group, nil, &struct{}{})
		case "namespace":
			e.w.deleteNamespace()
			e.w.declareAccount()
		default:
			e.w.request("DELETE", "/v1/keys/k", nil, &struct{}{}, http.StatusAccepted)
		}
		create()
		doors := []door{httpDoor{e.group}, grpcDoor{e.group}, mcpDoor{e.group}, sqsDoor{&shift{books: &books{name: queue.name}, kind: standardQueue}}}
		var acknowledged []string
		for n := range 2 * len(doors) {
			p := &bookedPacket{key: fmt.Sprintf("%06x%06x", i, n), lane: fmt.Sprint("r/", n), size: 20, cost: 1}
			d, w := doors[n%len(doors)], stale
			if n < len(doors) && replaced != "key" { // the cluster's key outlives the namespace
				w = w.as(account{w.account.namespace, u.team.key})
			}
			ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
			if d.send(ctx, w, p) == nil {
				e.require(replaced != "key", "a full node accepts a revoked key through %s", d)
				acknowledged = append(acknowledged, p.key)
			}
			cancel()
		}
		m.free.Store(nil)
		for _, d := range []door{doors[0], doors[3]} {
			for list := []handout{{}}; len(list) > 0; {
				list, _ = d.pull(ctx, e.w, 10, time.Second)
				for _, h := range list {
					acknowledged = slices.DeleteFunc(acknowledged, func(key string) bool { return key == keyOf(h.content) })
					_ = d.end(ctx, e.w, &h, endDone) // if this fails, the packet stays hidden
				}
			}
		}
		e.require(len(acknowledged) == 0, "a full node has acknowledged %v after the %s was replaced, and they are lost", acknowledged, replaced)
		if sleep(recoveryTime); e.ended {
			return
		}
	}
}
