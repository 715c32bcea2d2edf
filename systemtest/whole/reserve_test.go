package whole

import (
	"context"
	"fmt"
	"time"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// workInReserve leaves a majority of the disks with less than their reserve, so that senders are refused. Its worker stores a result before
// each settlement, as Celery's workers do. That worker must finish the backlog, because nothing else frees space.
func workInReserve(e *script) {
	const backlog = 20
	u, rng := e.w.u, e.w.rng
	e.post("/v1/groups", map[string]any{"name": e.group, "repos": []string{"tasks/*"}})
	for i := range backlog {
		e.sendTo(fmt.Sprint("tasks/", i), "normal", 1)
	}
	for _, i := range rng.Perm(3)[:2+rng.IntN(2)] {
		u.cluster.machines[i].free.Store(new(int64(diskReserve) * (70 + rng.Int64N(25)) / 100))
		defer u.cluster.machines[i].free.Store(nil)
	}
	sleep(recoveryTime)
	publish := func(p *waystationv1.CodePacket) error {
		ctx, cancel := context.WithTimeout(context.Background(), 4*time.Second)
		defer cancel()
		return u.callAt(ctx, e.w.nextNode(), e.w.account, func(ctx context.Context, api waystationv1.WaystationClient) error {
			_, err := api.Publish(ctx, &waystationv1.PublishRequest{Packet: p})
			return err
		})
	}
	e.require(publish(&waystationv1.CodePacket{RepoId: "tasks/late"}) != nil, "a sender's packet is accepted within the reserve")
	for done := 0; done < backlog && !e.ended; {
		list := e.pullFrom(e.group, 4, longestPoll)
		e.require(len(list) > 0, "only %d tasks are delivered", done)
		for _, d := range list {
			err := publish(&waystationv1.CodePacket{RepoId: "results/" + d.RepoID, Content: d.Content, FromWorker: true})
			e.require(err == nil, "the worker cannot store the result of %s: %v", d.RepoID, err)
			e.settleAs(e.group, &d, jsonSettlement{Outcome: "done"})
			done++
		}
	}
}
