package sqs_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

func (c *client) setNamespace(s *waystationv1.NamespaceSettings) {
	testkit.Must(c.native.UpdateNamespace(c.admin, &waystationv1.UpdateNamespaceRequest{Name: "default", Settings: s}))
}

func TestQueueOutlastsShortNativeTimes(t *testing.T) {
	shortest := func(cfg *config.Config) {
		s := &cfg.Seed
		s.Retention, s.DedupWindow, s.DeadRetention, s.ProducerIdle, s.MaxAttempts = time.Minute, time.Minute, time.Minute, time.Minute, 1
		cfg.UnusedGroups = 20 * time.Second
	}
	withNode(t, func(c *client) {
		c.setNamespace(&waystationv1.NamespaceSettings{Retention: durationpb.New(time.Minute)})
		testkit.Must(c.native.CreateGroup(c.admin, &waystationv1.CreateGroupRequest{Name: "native", Settings: &waystationv1.GroupSettings{Repos: []string{"other"}}}))
		dead, fifo := c.create("dead", "MessageRetentionPeriod", "1209600"), c.create("jobs.fifo", "MessageRetentionPeriod", "300")
		url := c.create("jobs", "RedrivePolicy", redrive("dead", 1))
		c.send(url, "failed")
		c.receive(url, "failed", "VisibilityTimeout", 0)
		c.receive(url, "")
		c.do("SendMessage", args{"QueueUrl": url, "MessageBody": "delayed", "DelaySeconds": 120})
		c.send(fifo, "a1")

		pass(4 * time.Minute)
		c.send(fifo, "a1")
		c.counts(fifo, "1", "0", "0")
		c.receive(dead, "failed")
		c.receive(url, "delayed")
		_, err := c.native.ResolveGroup(c.admin, &waystationv1.ResolveGroupRequest{Name: "native"})
		testkit.Equal(c.t, "the unused native group is deleted", err != nil, true)
		pass(2 * time.Minute)
		c.counts(fifo, "0", "0", "0")
	}, shortest)
}

func TestRetentionBytesRefusesMessagesAndEndsNone(t *testing.T) {
	withNode(t, func(c *client) {
		url, accepted := c.create("jobs"), 0
		message := func() args { return args{"QueueUrl": url, "MessageBody": strings.Repeat(rand.Text(), 1<<20/32)} }
		publish := func(packets int) {
			for i := range packets {
				testkit.Must(c.native.Publish(c.admin, &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{RepoId: fmt.Sprint("native/", i), Content: make([]byte, 1<<20)}}))
			}
			pass(10 * time.Second)
		}
		isStored := func(repo string) bool {
			return len(testkit.Must(c.native.ReadPackets(c.admin, &waystationv1.ReadPacketsRequest{RepoId: repo, Limit: 1})).GetPackets()) > 0
		}
		testkit.Must(c.native.UpdateNamespace(c.admin, &waystationv1.UpdateNamespaceRequest{Name: "default", Settings: &waystationv1.NamespaceSettings{AllowUntaken: new(true)}}))
		c.send(url, "oldest")
		publish(70)
		testkit.Equal(c.t, "native packets that are stored", []bool{isStored("native/0"), isStored("native/69")}, []bool{false, true})
		c.do("DeleteMessage", about(url, c.receive(url, "oldest")[0]))

		for ; accepted < 100 && c.try(c.t.Context(), "SendMessage", message())["__type"] == nil; accepted++ {
			pass(time.Second)
		}
		c.refused("SendMessage", message(), "RequestThrottled", "--retention-bytes")
		publish(1)
		testkit.Equal(c.t, "a native packet still has room", isStored("native/0"), true)
		c.counts(url, fmt.Sprint(accepted), "0", "0")
		c.do("PurgeQueue", args{"QueueUrl": url})
		pass(10 * time.Second)
		c.do("SendMessage", message())
	}, func(cfg *config.Config) {
		cfg.Partitions, cfg.Seed.RetentionBytes, cfg.Compression = 1, 64*config.MiB, "never"
	})
}

func TestQueueReportsTheSizeThatItAccepts(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs")
		c.want(c.attributes(url), "MaximumMessageSize", "524288")
		c.setNamespace(&waystationv1.NamespaceSettings{MaxPacketBytes: new(uint64(2000))})
		c.want(c.attributes(url), "MaximumMessageSize", "2000")
		c.send(url, strings.Repeat("x", 2000))
		c.refused("SendMessage", args{"QueueUrl": url, "MessageBody": strings.Repeat("x", 2001)}, "InvalidParameterValue", "2000")
		c.create("jobs", "MaximumMessageSize", "1048576")
	}, func(cfg *config.Config) { cfg.Limits.ContentBytes = 512 * config.KiB })
}

func TestCreateQueueComparesPoliciesByTheirMeaning(t *testing.T) {
	withNode(t, func(c *client) {
		c.create("dead")
		url := c.create("jobs", "RedrivePolicy", redrive("dead", 3), "Policy", `{"Id":"a","Version":"1"}`, "RedriveAllowPolicy", `{"redrivePermission":"denyAll"}`)
		for _, same := range [][]string{
			{"RedrivePolicy", `{"maxReceiveCount":3,"deadLetterTargetArn":"` + arn("dead") + `"}`},
			{"RedrivePolicy", `{ "deadLetterTargetArn" : "` + arn("dead") + `", "maxReceiveCount" : "3" }`},
			{"Policy", "{\n\t\"Version\": \"1\",\n\t\"Id\": \"a\"\n}", "RedriveAllowPolicy", `{ "redrivePermission": "denyAll" }`},
		} {
			testkit.Equal(c.t, "URL", c.create("jobs", same...), url)
		}
		for name, other := range (texts{"RedrivePolicy": redrive("dead", 4), "Policy": `{"Id":"a"}`, "RedriveAllowPolicy": ""}) {
			c.refused("CreateQueue", args{"QueueName": "jobs", "Attributes": texts{name: other}}, "QueueNameExists", name)
		}
	})
}

func TestOneGroupIsCountedAsAmongAll(t *testing.T) {
	withNode(t, func(c *client) {
		testkit.Must(c.native.CreateNamespace(c.admin, &waystationv1.CreateNamespaceRequest{Name: "team"}))
		for _, space := range []string{"default", "team"} {
			ctx := metadata.AppendToOutgoingContext(c.admin, "waystation-namespace", space)
			for name, s := range map[string]*waystationv1.GroupSettings{
				"all": {}, "nested": {Repos: []string{"a/*", "a/1", "b", "!a/2"}}, "kind": {Kinds: []string{"k"}}, "none": {Repos: []string{"z"}},
			} {
				testkit.Must(c.native.CreateGroup(ctx, &waystationv1.CreateGroupRequest{Name: name, Settings: s}))
			}
			for _, p := range []*waystationv1.CodePacket{
				{RepoId: "a/1"},
				{RepoId: "a/2", Kind: "k"},
				{RepoId: "c", Kind: "k", DeliverAfter: durationpb.New(time.Hour)},
				{RepoId: "a/1", Kind: "k"},
				{RepoId: "a/3", DeliverAfter: durationpb.New(time.Hour)},
				{RepoId: "b", Unordered: true, DeliverAfter: durationpb.New(time.Hour)},
			} {
				p.Content = []byte("x")
				testkit.Must(c.native.Publish(ctx, &waystationv1.PublishRequest{Packet: p}))
			}
			list := func(name string) []*waystationv1.Group {
				return testkit.Must(c.native.ListGroups(ctx, &waystationv1.ListGroupsRequest{Counts: true, Name: name})).GetGroups()
			}
			for _, name := range []string{"all", "nested"} {
				testkit.Must(c.native.Pull(ctx, &waystationv1.PullRequest{Group: name, Max: 1, WaitMs: 5000}))
			}
			pass(5 * time.Second)
			for _, g := range list("") {
				testkit.Equal(c.t, space+" "+g.GetName(), list(g.GetName()), []*waystationv1.Group{g})
			}
			n := list("nested")[0].GetCounts()
			testkit.Prints(c.t, "waiting, in flight, delayed, and groups with an unknown name", "1 1 2 0", n.GetWaiting(), n.GetInFlight(), n.GetDelayed(), len(list("no such")))
		}
	})
}
