// Command released is a program written against the client of commit 0b6c216. It must keep
// compiling and printing the same output. If a change to the client breaks it, fix the client.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
)

func main() { run(os.Args[1]) }

func run(addr string) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	var settled atomic.Int32
	c := must(client.Dial(ctx, addr, client.WithProducer("released"), client.WithRetry(client.DefaultRetryPolicy()),
		client.WithObserver(client.Observer{OnSettled: func(_ string, _, _ uint64, err error, _ time.Time) {
			if err == nil {
				settled.Add(1)
			}
		}})))
	defer c.Close()
	check(c.WaitReady(ctx))
	publish(ctx, c)
	work(ctx, c)
	call(ctx, c)
	fmt.Println("settled", settled.Load())
}

func publish(ctx context.Context, c *client.Client) {
	named, plain := &client.Packet{RepoID: "r", PacketID: "id"}, &client.Packet{RepoID: "r"}
	fmt.Println("receipt", must(c.Publish(ctx, named)) == client.Receipt{RepoID: "r", PacketID: "id", Sequence: 1})
	fmt.Println("duplicate", must(c.Publish(ctx, named)).Duplicate)
	check(c.PublishAsync(ctx, plain, func(r client.Receipt, err error) { fmt.Println("async", r.Sequence, err) }))
	check(c.Flush(ctx))
	receipts, err := c.PublishBatch(ctx, []*client.Packet{plain, {RepoID: "r", Priority: 9}, plain})
	fmt.Println("batch", len(receipts), client.ErrorCode(err))
}

func work(ctx context.Context, c *client.Client) {
	check(c.WorkBatch(ctx, "g", func(_ context.Context, batch []*client.Delivery) (int, error) {
		if batch[len(batch)-1].Sequence == 3 {
			return len(batch), client.Dead(errors.New("the last one"))
		}
		return len(batch), nil
	}, client.WithMaxPackets(3)))
	all := client.DeadLetterQuery{Group: "g", All: true}
	dead, _, err := c.DeadLetters(ctx, all)
	check(err)
	for _, d := range dead {
		fmt.Println("dead", d.Sequence, d.Reason, d.LastError)
	}
	n, _, err := c.RedriveDeadLetters(ctx, all, 0)
	fmt.Println("redriven", n, err)
	check(c.Work(ctx, "g", func(_ context.Context, d *client.Delivery) error {
		fmt.Println("delivery", d.Sequence, d.RedriveOf, d.Attempt)
		if d.Attempt == 1 {
			return errors.New("again")
		}
		return client.Dead(nil)
	}, client.WithMaxPackets(2), client.WithPacketTimeout(time.Minute)))
	n, _, err = c.DiscardDeadLetters(ctx, all)
	fmt.Println("discarded", n, err)
}

func call(ctx context.Context, c *client.Client) {
	working, stop := context.WithCancel(ctx)
	ended := make(chan error)
	go func() {
		ended <- c.Work(working, "g", func(_ context.Context, d *client.Delivery) error {
			d.SetResult(d.Content)
			return nil
		})
	}()
	fmt.Printf("result %s\n", must(c.Call(ctx, &client.Packet{RepoID: "r", Content: []byte("echo")}, "g")).Value)
	stop()
	fmt.Println("stopped", <-ended)
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
