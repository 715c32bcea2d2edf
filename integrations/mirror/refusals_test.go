package mirror

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

func TestFullRepositoriesOnTheTargetBlockOnlyThemselves(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		const full, each = 6, 12
		seed, refusals := config.Default().Seed, &Refusals{}
		seed.BacklogPackets = 2
		source, target := clienttest.New(t).Client(t), serveSeed(t, seed, refusals.Options()...)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		testkit.Must(source.CreateGroup(ctx, "mirror", client.GroupSettings{OrderPolicy: new("block"), MaxAttempts: new(1), BackoffMax: new(10 * time.Second)}))
		testkit.Must(target.CreateGroup(ctx, "g", client.GroupSettings{}))
		want := map[string][]string{"healthy": {"0"}}
		for i := range full * each {
			repo := fmt.Sprint("full", i%full)
			want[repo] = append(want[repo], strconv.Itoa(i))
			testkit.Must(source.Publish(ctx, &client.Packet{RepoID: repo, Content: []byte(strconv.Itoa(i))}))
		}
		m := testkit.Must(New(Config{
			Source: source, Target: target, SourceID: "src", TargetID: "dst", Group: "mirror", Refusals: refusals, Logger: quiet,
			Options: []client.WorkOption{client.WithConcurrency(2), client.WithMaxBatch(8), client.WithCredit(16)},
		}))
		running.Go(func() { testkit.NoError(t, m.Run(ctx)) })
		time.Sleep(time.Minute)

		testkit.Must(source.Publish(ctx, &client.Packet{RepoID: "healthy", Content: []byte("0")}))
		testkit.Until(t, time.Second, 10*time.Millisecond, "the healthy repository", func() bool {
			for _, err := range target.AllPackets(ctx, "healthy", 0) {
				return err == nil
			}
			return false
		})

		got := map[string][]string{}
		limited, stop := context.WithTimeout(ctx, 10*time.Minute)
		defer stop()
		testkit.NoError(t, target.Work(limited, "g", func(_ context.Context, d *client.Delivery) error {
			got[d.RepoID] = append(got[d.RepoID], string(d.Content))
			return nil
		}, client.WithConcurrency(1), client.WithMaxPackets(full*each+1)))
		testkit.Equal(t, "packets once the target has room", got, want)
	})
}
