package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
)

// This program is written against the client of commit 85883d2, and the output is what it printed
// there, when packet keys had no scope. If another change to the client breaks it, fix the client.
func Example_commit85883d2() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	relay := must(clienttest.Start())
	defer relay.Close()
	c := must(client.Dial(ctx, relay.Addr(), relay.DialOption(), client.WithObserver(client.Observer{
		OnPublished: func(e client.PublishEvent) { fmt.Println("published", e.PacketID, e.Outcome, e.Sequence) },
		OnWorked:    func(e client.WorkEvent) { fmt.Println("worked", withoutScope(e.Delivery.Key()), e.Outcome, e.Err) },
	})))
	defer c.Close()

	createGroup(ctx, c)
	publishAndRead(ctx, c)
	blockAndRedrive(ctx, c)
	deleteGroup(ctx, c)
	// Output:
	// created g 1 2
	// exists true
	// updated 2 block
	// published a accepted 1
	// published a duplicate 1
	// published b accepted 2
	// published c failed 0
	// refused INVALID_ARGUMENT
	// stored 1 a
	// stored 2 b
	// worked r#1 retry again
	// worked r#1 dead again
	// dead r#1 attempts 2 v1
	// blocked by 1 1
	// worked r#1 done <nil>
	// worked r#2 done <nil>
	// result done r#2
	// discard NOT_FOUND
	// groups 1
	// deleted NOT_FOUND
	// work NOT_FOUND
}

func createGroup(ctx context.Context, c *client.Client) {
	g := must(c.CreateGroup(ctx, "g", client.GroupSettings{MaxAttempts: new(2), MaxBatch: new(1)}))
	fmt.Println("created", g.Name, g.Version, *g.Settings.MaxAttempts)
	_, err := c.CreateGroup(ctx, "g", client.GroupSettings{})
	fmt.Println("exists", errors.Is(err, client.ErrGroupExists))
	g = must(c.UpdateGroup(ctx, "g", client.GroupSettings{OrderPolicy: new("block")}))
	fmt.Println("updated", g.Version, *g.Settings.OrderPolicy)
}

func publishAndRead(ctx context.Context, c *client.Client) {
	for _, id := range []string{"a", "a", "b"} {
		must(c.Publish(ctx, &client.Packet{RepoID: "r", PacketID: id}))
	}
	_, err := c.Publish(ctx, &client.Packet{PacketID: "c"})
	fmt.Println("refused", client.ErrorCode(err))
	for p, err := range c.AllPackets(ctx, "r", 0) {
		check(err)
		fmt.Println("stored", p.Sequence, p.PacketID)
	}
}

func blockAndRedrive(ctx context.Context, c *client.Client) {
	options := []client.WorkOption{client.WithExistingGroup(), client.WithMaxPackets(2), client.WithWorkerVersion("v1")}
	check(c.Work(ctx, "g", func(context.Context, *client.Delivery) error { return errors.New("again") }, options...))
	for d, err := range c.AllDeadLetters(ctx, client.DeadLetterQuery{Group: "g"}) {
		check(err)
		fmt.Println("dead", withoutScope(d.Key()), d.Reason, d.Attempts, d.WorkerVersion)
	}
	cursor := must(c.Repository(ctx, "r")).Groups[0]
	fmt.Println("blocked by", cursor.BlockedBy, cursor.DeadLetters)

	check(c.RedriveDeadLetter(ctx, "g", "r", 1))
	check(c.WorkBatch(ctx, "g", client.AllOrNothing(func(_ context.Context, batch []*client.Delivery) error {
		for _, d := range batch {
			d.SetResult([]byte(withoutScope(d.Key())))
		}
		return nil
	}), options...))
	result := must(c.ResultOf(ctx, "r", "b", "g"))
	fmt.Println("result", result.State, string(result.Value))
	fmt.Println("discard", client.ErrorCode(c.DiscardDeadLetter(ctx, "g", "r", 1)))
}

func deleteGroup(ctx context.Context, c *client.Client) {
	fmt.Println("groups", len(must(c.ListGroups(ctx))))
	check(c.DeleteGroup(ctx, "g"))
	_, err := c.Group(ctx, "g")
	fmt.Println("deleted", client.ErrorCode(err))
	err = c.Work(ctx, "g", func(context.Context, *client.Delivery) error { return nil }, client.WithExistingGroup())
	fmt.Println("work", client.ErrorCode(err))
}

// withoutScope removes the part of a packet key that differs in each run.
func withoutScope(key string) string {
	key, _, _ = strings.Cut(key, "@")
	return key
}
