package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
)

// The examples use an in-memory node, so that they run as tests. A real program dials an address, such
// as "127.0.0.1:7400".

func Example() {
	relay, err := clienttest.Start() // instead of a real node
	if err != nil {
		log.Fatal(err)
	}
	defer relay.Close()
	ctx := context.Background()

	c, err := client.Dial(ctx, relay.Addr(), relay.DialOption())
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	receipt, err := c.Publish(ctx, &client.Packet{RepoID: "acme/api", Content: []byte("diff --git a/main.go b/main.go")})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("accepted as", receipt.Sequence)

	err = c.Work(ctx, "ci", func(_ context.Context, d *client.Delivery) error {
		fmt.Printf("%s %d: %s\n", d.RepoID, d.Sequence, d.Content)
		return nil
	}, client.WithMaxPackets(1), client.WithRepos("*"))
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// accepted as 1
	// acme/api 1: diff --git a/main.go b/main.go
}

func ExampleClient_Publish() {
	relay, err := clienttest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer relay.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	c, err := client.Dial(ctx, relay.Addr(), relay.DialOption())
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	packet := &client.Packet{
		RepoID:   "acme/api",
		PacketID: "push-4711", // deduplicates across all senders
		Content:  []byte("…"),
		Metadata: map[string]string{"branch": "main"},
		Priority: client.PriorityHigh,
	}
	for range 2 {
		receipt, err := c.Publish(ctx, packet)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(receipt.Sequence, receipt.Duplicate)
	}

	_, err = c.Publish(ctx, &client.Packet{})
	var refusal *client.Error
	if errors.As(err, &refusal) {
		fmt.Println(refusal.Code, refusal.Field)
	}
	// Output:
	// 1 false
	// 1 true
	// INVALID_ARGUMENT repo_id
}

func ExampleClient_PublishAsync() {
	relay, err := clienttest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer relay.Close()
	ctx := context.Background()
	c, err := client.Dial(ctx, relay.Addr(), relay.DialOption())
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	// Thousands of packets can be in flight, and they are still stored in this order.
	for i := 1; i <= 3; i++ {
		packet := &client.Packet{RepoID: "acme/api", Content: fmt.Appendf(nil, "change %d", i)}
		err := c.PublishAsync(ctx, packet, func(r client.Receipt, err error) {
			if err != nil {
				log.Println(err)
				return
			}
			fmt.Println("accepted as", r.Sequence)
		})
		if err != nil {
			log.Fatal(err)
		}
	}
	if err := c.Flush(ctx); err != nil { // wait for all receipts
		log.Fatal(err)
	}
	// Output:
	// accepted as 1
	// accepted as 2
	// accepted as 3
}

func ExampleClient_Work() {
	relay, err := clienttest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer relay.Close()
	ctx := context.Background()
	c, err := client.Dial(ctx, relay.Addr(), relay.DialOption())
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	for _, content := range []string{"index me", "not a diff"} {
		if _, err := c.Publish(ctx, &client.Packet{RepoID: "acme/api", Content: []byte(content)}); err != nil {
			log.Fatal(err)
		}
	}

	// A real program ends ctx on a signal (signal.NotifyContext), and Work then drains.
	err = c.Work(ctx, "indexer", func(ctx context.Context, d *client.Delivery) error {
		if string(d.Content) == "not a diff" {
			return client.Dead(errors.New("not a diff")) // a retry would not help
		}
		// ctx ends if the lease is lost, because another worker may then have the packet.
		if err := index(ctx, d.Content, d.LeaseToken); err != nil {
			return err // retried after a back-off
		}
		d.SetResult([]byte("1 file"))
		return nil
	}, client.WithConcurrency(4), client.WithMaxPackets(2), client.WithRepos("*"))
	if err != nil {
		log.Fatal(err)
	}
	for sequence := range uint64(2) {
		r, err := c.Result(ctx, "acme/api", sequence+1, "indexer")
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%d %s: %s%s\n", r.Sequence, r.State, r.Value, r.LastError)
	}
	// Output:
	// 1 done: 1 file
	// 2 dead: not a diff
}

// This worker loads a model before it takes packets, starts slowly, limits each packet to a minute,
// and falls back to a simpler method when its handler fails.
func ExampleWithFallback() {
	relay, err := clienttest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer relay.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	c, err := client.Dial(ctx, relay.Addr(), relay.DialOption())
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Publish(ctx, &client.Packet{RepoID: "acme/api", Content: []byte("diff")}); err != nil {
		log.Fatal(err)
	}

	review := func(context.Context, *client.Delivery) error { return errors.New("out of memory") }
	lint := func(_ context.Context, d *client.Delivery) error {
		d.SetResult([]byte("looks fine"))
		return nil
	}
	err = c.Work(ctx, "reviewers", review,
		client.WithWarmUp(func(context.Context) error { fmt.Println("model loaded"); return nil }),
		client.WithSlowStart(),
		client.WithPacketTimeout(time.Minute),
		client.WithFallback(lint),
		client.WithWorkerVersion("1.4.0"), client.WithWorkerWeight(2), client.WithWorkerMetadata(map[string]string{"model": "large"}),
		client.WithMaxPackets(1), client.WithRepos("*"))
	if err != nil {
		log.Fatal(err)
	}
	for sequence := range uint64(1) {
		r, err := c.Result(ctx, "acme/api", sequence+1, "reviewers")
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%d %s: %s%s\n", r.Sequence, r.State, r.Value, r.LastError)
	}
	// Output:
	// model loaded
	// 1 done: {"fallback_used":true,"primary_error":"out of memory","result":"looks fine"}
}

// The model server is down. After two consecutive failures the worker pauses, and then tries one
// packet.
func ExampleWithCircuitBreaker() {
	relay, err := clienttest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer relay.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	c, err := client.Dial(ctx, relay.Addr(), relay.DialOption(), client.WithObserver(client.Observer{
		OnBreaker: func(_ string, state client.BreakerState, _ error, _ time.Time) { fmt.Println("the breaker is", state) },
	}))
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Publish(ctx, &client.Packet{RepoID: "acme/api", Content: []byte("diff")}); err != nil {
		log.Fatal(err)
	}

	calls := 0
	err = c.Work(ctx, "reviewers", func(context.Context, *client.Delivery) error {
		if calls++; calls <= 2 {
			return errors.New("connection refused")
		}
		fmt.Println("reviewed")
		return nil
	}, client.WithCircuitBreaker(client.CircuitBreaker{Failures: 2, Rest: 50 * time.Millisecond}), client.WithMaxPackets(3), client.WithRepos("*"))
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// the breaker is open
	// the breaker is half-open
	// reviewed
	// the breaker is closed
}

// This worker calls a service that allows 50 requests per second. It runs as many handlers at once
// as the service can answer quickly.
func ExampleWithAdaptiveConcurrency() {
	relay, err := clienttest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer relay.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	c, err := client.Dial(ctx, relay.Addr(), relay.DialOption())
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Publish(ctx, &client.Packet{RepoID: "acme/api", Content: []byte("diff")}); err != nil {
		log.Fatal(err)
	}

	err = c.Work(ctx, "reviewers", func(_ context.Context, d *client.Delivery) error {
		fmt.Println("reviewing", d.RepoID, d.Sequence)
		return nil
	}, client.WithAdaptiveConcurrency(2, 64), client.WithRateLimit(50, 10), client.WithMaxPackets(1), client.WithRepos("*"))
	if err != nil {
		log.Fatal(err)
	}
	// Output: reviewing acme/api 1
}

// This handler writes all waiting packets of a repository in one transaction.
func ExampleClient_WorkBatch() {
	relay, err := clienttest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer relay.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	c, err := client.Dial(ctx, relay.Addr(), relay.DialOption())
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	var packets []*client.Packet
	for _, content := range []string{"first", "second", "not a diff", "fourth"} {
		packets = append(packets, &client.Packet{RepoID: "acme/api", Content: []byte(content)})
	}
	if _, err := c.PublishBatch(ctx, packets); err != nil {
		log.Fatal(err)
	}

	var table []string // stands for a database
	err = c.WorkBatch(ctx, "indexer", client.AllOrNothing(func(_ context.Context, batch []*client.Delivery) error {
		tx := slices.Clone(table) // begin
		for _, d := range batch {
			if string(d.Content) == "not a diff" {
				return client.Dead(errors.New("not a diff")) // roll back; the other packets are retried without it
			}
			if !slices.Contains(tx, d.Key()) { // a packet may be delivered twice
				tx = append(tx, d.Key())
			}
		}
		table = tx // with database/sql: return tx.Commit()
		return nil
	}), client.WithMaxPackets(4), client.WithPacketTimeout(time.Minute), client.WithRepos("*"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("indexed:", len(table))
	for d, err := range c.AllDeadLetters(ctx, client.DeadLetterQuery{Group: "indexer"}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println("dead:", d.Sequence, d.LastError)
	}
	// Output:
	// indexed: 3
	// dead: 3 not a diff
}

// index stands for the real work. It sends the lease token with its writes, so that the other
// system can refuse a worker that was paused for too long.
func index(context.Context, []byte, uint64) error { return nil }

// Call publishes a packet and returns a worker's result. Repeating the call with the same packet
// id, from any process, returns the same result.
func ExampleClient_Call() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c, err := client.Dial(ctx, "127.0.0.1:7400")
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	answer, err := c.Call(ctx, &client.Packet{RepoID: "acme/api", PacketID: "review-4711", Content: []byte("…")}, "review")
	var dead *client.DeadError
	switch {
	case errors.As(err, &dead):
		log.Fatalf("given up after %d attempts: %s", dead.Attempts, dead.LastError)
	case err != nil:
		log.Fatal(err)
	}
	fmt.Printf("%s\n", answer.Value)

	later, err := c.ResultID(ctx, "acme/api", "review-4711", "review")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(later.State, later.ExpiresAt)
}
