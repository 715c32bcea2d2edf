package conformance_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/conformance"
	"github.com/waystation/waystation/client/internal/wallclock"
	"github.com/waystation/waystation/internal/testkit"
)

// The test binary also serves as the program through which the scripts control the Go client.
func TestMain(m *testing.M) {
	if len(os.Args) < 3 || os.Args[1] != "driver" {
		testkit.Main(m)
	} else if err := drive(os.Args[2], os.Args[3:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func TestGo(t *testing.T) {
	conformance.Run(t, conformance.Driver{Command: []string{os.Args[0], "driver"}, GRPC: true})
}

// outcomes maps a packet's name to the channel on which its running handler waits for an outcome.
var outcomes sync.Map

func drive(addresses string, producer []string) error {
	var shift atomic.Int64
	ctx := wallclock.WithShift(context.Background(), &shift)
	var options []client.Option
	for _, name := range producer {
		options = append(options, client.WithProducer(name))
	}
	c, err := client.Dial(ctx, addresses, options...)
	if err != nil {
		return err
	}
	defer c.Close()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		switch words := strings.Fields(lines.Text()); words[0] {
		case "publish":
			for _, name := range words[2:] {
				publish(ctx, c, words[1], name)
			}
		case "publish-large":
			publish(ctx, c, words[1], words[2]+strings.Repeat(" ", 8192))
		case "work":
			concurrency, _ := strconv.Atoi(strings.TrimPrefix(words[1], "concurrency="))
			drain := 30 * time.Second
			if len(words) > 2 {
				drain = 100 * time.Millisecond
			}
			go work(ctx, func(ctx context.Context) error {
				return c.Work(ctx, "workers", handle, client.WithConcurrency(concurrency), client.WithCredit(16), client.WithDrainTimeout(drain))
			})
		case "work-filtered":
			go work(ctx, func(ctx context.Context) error {
				err := c.Work(ctx, "workers", handle, client.WithRepos(patterns(words[1])...), client.WithKinds(patterns(words[2])...))
				if err != nil {
					fmt.Println("refused", client.ErrorCode(err), err)
				}
				return nil
			})
		case "work-across":
			go work(ctx, func(ctx context.Context) error {
				return c.WorkAcross(ctx, "workers", 2, 0, handleEach, client.WithDrainTimeout(100*time.Millisecond))
			})
		case "work-batch":
			go work(ctx, func(ctx context.Context) error { return c.WorkBatch(ctx, "workers", batchHandler(len(words) > 1)) })
		case "call":
			go call(ctx, c, words[1], words[2], testkit.Must(time.ParseDuration(words[3]+"ms")))
		case "timed":
			ms, _ := strconv.Atoi(words[3])
			go timed(ctx, addresses, words[1], words[2], time.Duration(ms)*time.Millisecond)
		case "clock-jump":
			shift.Add(int64(time.Hour))
			fmt.Println("clock-jumped")
		case "finish":
			outcome, _ := outcomes.Load(words[1])
			outcome.(chan string) <- words[2]
		}
	}
	return c.Flush(ctx)
}

func patterns(list string) []string {
	if list == "-" {
		return nil
	}
	return strings.Split(list, ",")
}

func publish(ctx context.Context, c *client.Client, repo, name string) {
	report := func(r client.Receipt, err error) {
		if err != nil {
			fmt.Printf("failed %s code=%s id_conflict=%t\n", name, client.ErrorCode(err), errors.Is(err, client.ErrIDConflict))
		} else {
			fmt.Printf("receipt %s sequence=%d\n", name, r.Sequence)
		}
	}
	if err := c.PublishAsync(ctx, &client.Packet{RepoID: repo, Content: []byte(name)}, report); err != nil {
		report(client.Receipt{}, err)
	}
}

// timed makes one request with a new client. A Go client has no timeout of its own.
func timed(ctx context.Context, addresses, method, name string, timeout time.Duration) {
	c := testkit.Must(client.Dial(ctx, addresses))
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var err error
	switch p := (&client.Packet{RepoID: name, Content: []byte(name)}); method {
	case "call":
		_, err = c.Call(ctx, p, "workers")
	case "result":
		_, err = c.Result(ctx, name, 1, "workers")
	case "publish":
		_, err = c.Publish(ctx, p)
	}
	reportEnd(name, err)
}

func call(ctx context.Context, c *client.Client, repo, name string, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err := c.Call(ctx, &client.Packet{RepoID: repo, Content: []byte(name)}, "workers")
	reportEnd(name, err)
}

func reportEnd(name string, err error) {
	if err != nil {
		fmt.Println("gave-up", name)
	} else {
		fmt.Println("answered", name)
	}
}

func work(ctx context.Context, run func(context.Context) error) {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Println("error", err)
	}
	fmt.Println("stopped")
}

func batchHandler(whole bool) client.BatchHandler {
	if whole {
		return client.AllOrNothing(func(ctx context.Context, batch []*client.Delivery) error {
			reportBatch(batch)
			return handle(ctx, batch[0])
		})
	}
	return func(ctx context.Context, batch []*client.Delivery) (int, error) {
		reportBatch(batch)
		for i, d := range batch {
			if err := handle(ctx, d); err != nil {
				return i, err
			}
		}
		return len(batch), nil
	}
}

func reportBatch(batch []*client.Delivery) {
	var names []string
	for _, d := range batch {
		names = append(names, string(d.Content))
	}
	fmt.Println("batch", strings.Join(names, ","))
}

func handleEach(ctx context.Context, batch []*client.Delivery) (each []error, _ error) {
	for _, d := range batch {
		each = append(each, handle(ctx, d))
	}
	return each, nil
}

func handle(ctx context.Context, d *client.Delivery) error {
	name, outcome := string(d.Content), make(chan string, 1)
	outcomes.Store(name, outcome)
	fmt.Printf("handle %s sequence=%d attempt=%d token=%d state=%s checkpoint=%s\n", name, d.Sequence, d.Attempt, d.LeaseToken, d.State(), d.Checkpoint)
	var how string
	select {
	case <-ctx.Done():
		fmt.Println("cancelled", name)
		if name != "stubborn" {
			return ctx.Err()
		}
		how = <-outcome
	case how = <-outcome:
	}
	steps := strings.Split(how, ",")
	for _, step := range steps[:len(steps)-1] {
		act(ctx, d, step)
	}
	if how = steps[len(steps)-1]; how == "done" {
		d.SetResult([]byte("result-of-" + name))
	}
	failure := errors.New("scripted")
	return map[string]error{
		"error": failure, "retry": client.RetryAfter(failure, time.Minute), "uncharged": client.Uncharged(failure),
		"dead": client.Dead(failure), "hold": client.HoldGroup(failure, time.Minute),
		"hold-tenant": client.HoldTenant(failure, time.Minute), "unstarted": client.Unstarted(client.Uncharged(failure)),
	}[how]
}

func act(ctx context.Context, d *client.Delivery, step string) {
	switch step {
	case "append":
		d.SetState(slices.Concat(d.State(), d.Content))
	case "clear":
		d.SetState(nil)
	case "send":
		_ = d.Then(client.Packet{RepoID: "other"}) // the settlement shows whether it has worked
	case "save":
		if err := d.SaveCheckpoint(ctx, d.Content); err != nil {
			fmt.Printf("unsaved %s\n", d.Content)
		} else {
			fmt.Printf("saved %s checkpoint=%s\n", d.Content, d.Checkpoint)
		}
	}
}
