package sqs_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// withID returns a request that sends the group's name as the body.
func withID(url, group, id string) args {
	return args{"QueueUrl": url, "MessageBody": group, "MessageGroupId": group, "MessageDeduplicationId": id}
}

func (c *client) doublePartitions() {
	count := func() int {
		return len(testkit.Must(c.native.DescribeCluster(c.admin, &waystationv1.DescribeClusterRequest{})).GetPartitions())
	}
	target := 2 * count()
	testkit.Must(c.native.DoublePartitions(c.admin, &waystationv1.DoublePartitionsRequest{Target: uint32(target)}))
	for deadline := time.Now().Add(2 * time.Minute); count() < target; pass(time.Second) {
		if time.Now().After(deadline) {
			c.t.Fatalf("the node has %d of %d partitions", count(), target)
		}
	}
}

func TestDeduplicationIDCountsInTheWholeQueue(t *testing.T) {
	withNode(t, func(c *client) {
		url, other := c.create("jobs.fifo"), c.create("other.fifo")
		c.do("SendMessage", withID(url, "first", "earlier"))
		first, end := c.do("SendMessage", withID(url, "first", "x")), time.Now().Add(5*time.Minute)
		for _, m := range c.receive(url, "first first") {
			c.do("DeleteMessage", about(url, m))
		}
		c.doublePartitions()
		pass(time.Until(end) - time.Second)
		for i := range 20 {
			c.want(c.do("SendMessage", withID(url, fmt.Sprint("g", i), "x")), "MessageId", first.at("MessageId"), "SequenceNumber", first.at("SequenceNumber"))
		}
		c.receive(url, "")
		c.do("SendMessage", withID(other, "other", "x"))
		c.receive(other, "other")
		pass(2 * time.Second)
		c.do("SendMessage", withID(url, "later", "x"))
		c.do("SendMessage", withID(url, "first", "x"))
		c.receive(url, "later")
	})
}

func TestConcurrentSendsOfAnIDStoreOneMessage(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs.fifo")
		flaky := c.losingReceipts(func(r *waystationv1.Receipt) bool { return !r.GetDuplicate() })
		answers := make([]answer, 16)
		var senders sync.WaitGroup
		for i := range answers {
			senders.Go(func() { answers[i] = flaky.try(c.t.Context(), "SendMessage", withID(url, fmt.Sprint("g", i/2), "x")) })
		}
		senders.Wait()
		list := c.do("ReceiveMessage", args{"QueueUrl": url, "MaxNumberOfMessages": 10}).list("Messages")
		testkit.Equal(c.t, "messages", len(list), 1)
		for _, a := range answers {
			c.want(a, "MessageId", list[0].at("MessageId"))
		}
	})
}

func TestBatchKeepsTheFirstEntryWithAnID(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs.fifo")
		in := batch(url, "a1", "a2", "b1", "b2")
		for i, id := range []string{"1", "2", "2", "3"} {
			in["Entries"].([]args)[i]["MessageDeduplicationId"] = id
		}
		sent := c.do("SendMessageBatch", in).list("Successful")
		c.want(sent[2], "MessageId", sent[1].at("MessageId"))
		c.receive(url, "a1 a2 b2")
	})
}

func TestPurgeForgetsTheIDsOfOtherGroups(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs.fifo")
		for _, group := range []string{"a", "b", "c", "d"} {
			c.do("SendMessage", withID(url, group, "x"))
			c.do("SendMessage", withID(url, "duplicate", "x"))
			c.want(c.receive(url, group)[0], "Attributes/MessageDeduplicationId", "x")
			c.do("PurgeQueue", args{"QueueUrl": url})
		}
	})
}

func TestOnlyTheQueuesOwnPurgeForgetsIDs(t *testing.T) {
	withNode(t, func(c *client) {
		testkit.Must(c.native.CreateGroup(c.admin, &waystationv1.CreateGroupRequest{Name: "audit"})) // takes every repository
		for _, scope := range []string{"queue", "messageGroup"} {
			url := c.create(scope+".fifo", "DeduplicationScope", scope)
			c.send(url, "a-done")
			c.do("DeleteMessage", about(url, c.receive(url, "a-done")[0]))
			c.send(url, "b-waiting")
			count := testkit.Must(c.native.PurgeGroup(c.admin, &waystationv1.PurgeGroupRequest{Group: "audit"}))
			testkit.Must(c.native.PurgeGroup(c.admin, &waystationv1.PurgeGroupRequest{Group: "audit", Mark: count.GetMark()}))
			c.send(url, "a-done", "b-waiting")
			c.receive(url, "b-waiting")

			c.send(url, "c-purged", "d-purged")
			pass(time.Second)
			testkit.Must(c.native.SeekGroup(c.admin, &waystationv1.SeekGroupRequest{Group: "audit", Ago: &durationpb.Duration{}}))
			c.do("PurgeQueue", args{"QueueUrl": url})
			c.send(url, "c-purged")
			pass(4 * time.Minute) // the idle repositories are forgotten
			c.send(url, "a-done", "d-purged")
			c.receive(url, "c-purged d-purged")
		}
	})
}

func TestNativeSendersIDStopsAMessageForFiveMinutes(t *testing.T) {
	withNode(t, func(c *client) {
		for _, scope := range []string{"queue", "messageGroup"} {
			url := c.create(scope+".fifo", "DeduplicationScope", scope)
			repo := c.prefix(scope+".fifo") + "native"
			publish := func(id string) *waystationv1.Receipt {
				return testkit.Must(c.native.Publish(c.admin, &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{RepoId: repo, PacketId: id, Content: []byte(id)}})).GetReceipt()
			}
			sendAll := func() {
				for _, id := range []string{"deleted", "erased", "waiting"} {
					c.do("SendMessage", withID(url, "native", id))
				}
			}
			publish("deleted")
			c.do("DeleteMessage", about(url, c.receive(url, "deleted")[0]))
			testkit.Must(c.native.ErasePacket(c.admin, &waystationv1.ErasePacketRequest{RepoId: repo, Sequence: publish("erased").GetSequence()}))
			publish("waiting")
			pass(4 * time.Minute)
			sendAll()
			c.counts(url, "1", "0", "0")
			pass(2 * time.Minute)
			testkit.Equal(c.t, "a native resend is a duplicate", publish("deleted").GetDuplicate(), true)
			sendAll()
			sendAll()
			c.counts(url, "4", "0", "0")
			pass(10 * time.Minute)
			sendAll()
			c.receive(url, "waiting"+strings.Repeat(" native", 6))
		}
	})
}

func TestScopeOfIDsIsChosenWhenTheQueueIsCreated(t *testing.T) {
	withNode(t, func(c *client) {
		for _, x := range []struct{ url, has, changedTo, bodies string }{
			{c.create("queue.fifo", "DeduplicationScope", "queue"), "queue", "messageGroup", "a"},
			{c.create("group.fifo", "DeduplicationScope", "messageGroup"), "messageGroup", "queue", "a b"},
		} {
			c.refused("SetQueueAttributes", args{"QueueUrl": x.url, "Attributes": texts{"DeduplicationScope": x.changedTo, "DelaySeconds": "5"}},
				"InvalidAttributeValue", "has the scope "+x.has, "Create another queue")
			c.do("SetQueueAttributes", args{"QueueUrl": x.url, "Attributes": texts{"DeduplicationScope": x.has}})
			c.want(c.attributes(x.url), "DeduplicationScope", x.has, "DelaySeconds", "0")
			for _, group := range []string{"a", "b", "a"} {
				c.do("SendMessage", withID(x.url, group, "x"))
				pass(time.Millisecond)
			}
			c.receive(x.url, x.bodies)
		}
	})
}

func TestQueueOfAnEarlierReleaseShowsTheScopeThatItHas(t *testing.T) {
	withNode(t, func(c *client) {
		testkit.Must(c.native.CreateGroup(c.admin, &waystationv1.CreateGroupRequest{Name: "old.fifo", Settings: &waystationv1.GroupSettings{
			Repos: []string{"sqs/old.fifo/abcdefgh/*"}, Labels: texts{"sqs.CreatedTimestamp": "1"},
		}}))
		c.want(c.attributes(c.do("GetQueueUrl", args{"QueueName": "old.fifo"}).at("QueueUrl")), "DeduplicationScope", "messageGroup")
		c.create("old.fifo", "ContentBasedDeduplication", "false", "DeduplicationScope", "messageGroup")

		// Earlier releases stored a change that had no effect. A program that creates the queue at each start must still get its URL.
		url := c.create("changed.fifo")
		testkit.Must(c.native.UpdateGroup(c.admin, &waystationv1.UpdateGroupRequest{Name: "changed.fifo", Settings: &waystationv1.GroupSettings{
			Labels: texts{"sqs.DeduplicationScope": "messageGroup"},
		}}))
		c.want(c.attributes(url), "DeduplicationScope", "queue")
		c.create("changed.fifo", "DeduplicationScope", "messageGroup")
	})
}
