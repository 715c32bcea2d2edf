package sqs_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestMessageMovesToTheDeadLetterQueue(t *testing.T) {
	withNode(t, func(c *client) {
		dead := c.create("dead.fifo")
		url := c.create("jobs.fifo", "RedrivePolicy", redrive("dead.fifo", 2))
		c.want(c.do("ListDeadLetterSourceQueues", args{"QueueUrl": dead}), "queueUrls", "["+url+"]")
		c.send(url, "a1", "a2")
		first := c.receive(url, "a1", "MaxNumberOfMessages", 1, "VisibilityTimeout", 0)[0]
		c.receive(url, "a1", "MaxNumberOfMessages", 1, "VisibilityTimeout", 0)
		c.receive(url, "a2", "VisibilityTimeout", 0) // one lease has both messages, and only the first moves
		c.want(c.receive(dead, "a1")[0], "MessageId", first.at("MessageId"), "Attributes/SentTimestamp", first.at("Attributes/SentTimestamp"),
			"Attributes/ApproximateReceiveCount", "3", "Attributes/DeadLetterQueueSourceArn", arn("jobs.fifo"), "Attributes/MessageGroupId", "a",
			"Attributes/MessageDeduplicationId", first.at("MessageId"))

		c.do("DeleteQueue", args{"QueueUrl": dead})
		for range 3 {
			c.receive(url, "a2", "VisibilityTimeout", 0)
		}
	})
}

// bury sends messages, and receives them until they are in the dead-letter queue.
func (c *client) bury(url string, bodies ...string) {
	c.t.Helper()
	for _, body := range bodies {
		c.send(url, body)
		c.receive(url, body, "VisibilityTimeout", 0)
		c.receive(url, "")
	}
}

// awaitTask returns a queue's newest task once that has the status.
func (c *client) awaitTask(queue, status string) (task answer) {
	c.t.Helper()
	testkit.Until(c.t, 2*time.Minute, 500*time.Millisecond, "the status "+status, func() bool {
		task = c.do("ListMessageMoveTasks", args{"SourceArn": arn(queue)}).list("Results")[0]
		return task.at("Status") == status
	})
	return task
}

func TestTaskReturnsMessagesToTheirSourcesInOrder(t *testing.T) {
	withNode(t, func(c *client) {
		dead := c.create("dead.fifo")
		c.refused("StartMessageMoveTask", args{"SourceArn": arn("dead.fifo")}, "must be configured as a Dead Letter Queue")
		one, two := c.create("one.fifo", "RedrivePolicy", redrive("dead.fifo", 1)), c.create("two.fifo", "RedrivePolicy", redrive("dead.fifo", 1))
		c.bury(one, "a1", "a2")
		c.bury(two, "a3")
		c.bury(one, "a4")
		c.refused("StartMessageMoveTask", args{"SourceArn": arn("dead.fifo"), "DestinationArn": arn("absent")}, "ResourceNotFound", "DestinationArn")
		worker := c.withKey("worker", &waystationv1.Grant{Allow: []string{"work", "publish"}, Groups: []string{"*"}})
		worker.refused("StartMessageMoveTask", args{"SourceArn": arn("dead.fifo")}, "AccessDenied")

		c.do("StartMessageMoveTask", args{"SourceArn": arn("dead.fifo")})
		c.want(c.awaitTask("dead.fifo", "COMPLETED"), "ApproximateNumberOfMessagesMoved", "4", "ApproximateNumberOfMessagesToMove", "4", "TaskHandle", "")
		c.want(c.receive(one, "a1 a2 a4")[0], "Attributes/ApproximateReceiveCount", "1", "Attributes/DeadLetterQueueSourceArn", "")
		c.receive(two, "a3")
		c.counts(dead, "0", "0", "0")

		other := c.create("other.fifo")
		testkit.Must(c.native.Publish(c.t.Context(), &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{
			RepoId: c.prefix("dead.fifo") + "b", Content: []byte("b1"), Metadata: texts{"aws.source": "other.fifo"},
		}}))
		for range 11 {
			c.do("StartMessageMoveTask", args{"SourceArn": arn("dead.fifo")})
			c.want(c.awaitTask("dead.fifo", "FAILED"), "FailureReason", "CouldNotDetermineMessageSource")
		}
		testkit.Equal(c.t, "tasks", len(c.do("ListMessageMoveTasks", args{"SourceArn": arn("dead.fifo"), "MaxResults": 10}).list("Results")), 10)
		c.receive(other, "")
		c.receive(dead, "b1")
	})
}

func TestTaskMovesTheMessagesWhoseSourceStillExists(t *testing.T) {
	withNode(t, func(c *client) {
		dead := c.create("dead.fifo")
		kept, deleted := c.create("kept.fifo", "RedrivePolicy", redrive("dead.fifo", 1)), c.create("deleted.fifo", "RedrivePolicy", redrive("dead.fifo", 1))
		c.bury(kept, "a1")
		c.bury(deleted, "a2")
		c.bury(kept, "a3", "b1")
		c.do("DeleteQueue", args{"QueueUrl": deleted})
		c.do("StartMessageMoveTask", args{"SourceArn": arn("dead.fifo")})
		c.want(c.awaitTask("dead.fifo", "FAILED"), "ApproximateNumberOfMessagesMoved", "2")
		c.receive(kept, "a1 b1")
		c.receive(dead, "a2 a3")
	})
}

func TestTaskLeavesTheMessagesThatArriveLater(t *testing.T) {
	withNode(t, func(c *client) {
		for _, suffix := range []string{"", ".fifo"} {
			name := "dead" + suffix
			dead, to := c.create(name), c.create("to"+suffix)
			c.create("jobs"+suffix, "RedrivePolicy", redrive(name, 1))
			start := args{"SourceArn": arn(name), "DestinationArn": arn("to" + suffix), "MaxNumberOfMessagesPerSecond": 1}
			c.send(dead, "a1", "a2", "a3", "a4")
			c.do("StartMessageMoveTask", start)
			pass(500 * time.Millisecond)
			in := batch(dead, "b1", "a5")
			if suffix == "" {
				in["Entries"].([]args)[0]["MessageGroupId"] = "b" // another tenant gets the next turn
			}
			c.do("SendMessageBatch", in)
			pass(4 * time.Second) // the later messages do not slow the task down
			c.want(c.do("ListMessageMoveTasks", args{"SourceArn": arn(name)}).list("Results")[0], "Status", "COMPLETED", "ApproximateNumberOfMessagesMoved", "4")
			moved := strings.Fields(column(c.do("ReceiveMessage", args{"QueueUrl": to, "MaxNumberOfMessages": 10}).list("Messages"), "Body"))
			testkit.Prints(c.t, "moved", "[a1 a2 a3 a4]", slices.Sorted(slices.Values(moved)))

			// The next task moves what this one has left, and ends although a receiver has taken one of its messages.
			c.send(dead, "c1")
			start["MaxNumberOfMessagesPerSecond"] = 10
			c.do("StartMessageMoveTask", start)
			taken := c.do("ReceiveMessage", args{"QueueUrl": dead}).list("Messages")[0]
			c.do("DeleteMessage", about(dead, taken))
			pass(500 * time.Millisecond)
			c.send(dead, "a-late", "d-late", "d-later", "d-latest")
			c.want(c.awaitTask(name, "COMPLETED"), "ApproximateNumberOfMessagesMoved", "2", "ApproximateNumberOfMessagesToMove", "3")
			c.counts(dead, "4", "0", "0")
			pass(10 * time.Second)
			for _, m := range c.do("ReceiveMessage", args{"QueueUrl": dead, "MaxNumberOfMessages": 10, "AttributeNames": []string{"All"}}).list("Messages") {
				c.want(m, "Attributes/ApproximateReceiveCount", "1")
				testkit.Equal(c.t, "a message that is left", m.at("Body")[1:6], "-late")
			}
			c.counts(dead, "0", "4", "0")
		}
	})
}

func TestTaskIsCancelledAtAnyNodeAndStartedAgain(t *testing.T) {
	withNode(t, func(c *client) {
		dead, to := c.create("dead"), c.create("to")
		c.create("jobs", "RedrivePolicy", redrive("dead", 1))
		c.send(dead, "0", "1", "2", "3", "4", "5", "6", "7", "8", "9")
		start := args{"SourceArn": arn("dead"), "DestinationArn": arn("to"), "MaxNumberOfMessagesPerSecond": 1}
		other, service := c.through(c.conn)
		handle := other.do("StartMessageMoveTask", start).at("TaskHandle")
		c.refused("StartMessageMoveTask", start, "already a task running")
		pass(2500 * time.Millisecond)
		c.want(c.awaitTask("dead", "RUNNING"), "TaskHandle", handle)
		c.do("CancelMessageMoveTask", args{"TaskHandle": handle})
		c.want(c.awaitTask("dead", "CANCELLED"), "ApproximateNumberOfMessagesMoved", "2")
		c.counts(to, "2", "0", "0")

		other.do("StartMessageMoveTask", start)
		service.Close()
		c.do("CancelMessageMoveTask", args{"TaskHandle": c.awaitTask("dead", "RUNNING").at("TaskHandle")})
		c.want(c.awaitTask("dead", "CANCELLED"), "ApproximateNumberOfMessagesMoved", "0")
		c.do("StartMessageMoveTask", start)
		c.awaitTask("dead", "COMPLETED")
		c.counts(to, "10", "0", "0")
	})
}

func TestTaskContinuesAfterItsNodeStopsOrFreezes(t *testing.T) {
	withNode(t, func(c *client) {
		for _, fault := range []string{"stop", "freeze"} {
			dead, to := c.create(fault+".fifo"), c.create("to-"+fault+".fifo", "RedrivePolicy", redrive(fault+".fifo", 1))
			const bodies = "a0 a1 a2 a3 a4 a5 a6 a7 a8 a9"
			c.send(dead, strings.Fields(bodies)...)
			var frozen atomic.Bool
			other, service := c.through(faulty{c.conn, func(method string, _ any, call func() error) error {
				if method == "ResolveGroup" && frozen.CompareAndSwap(true, false) {
					pass(37 * time.Second)
				}
				return call()
			}})
			other.do("StartMessageMoveTask", args{"SourceArn": arn(fault + ".fifo"), "DestinationArn": arn("to-" + fault + ".fifo"), "MaxNumberOfMessagesPerSecond": 1})
			pass(3500 * time.Millisecond)
			if frozen.Store(fault == "freeze"); fault == "stop" {
				service.Close()
			}
			c.want(c.awaitTask(fault+".fifo", "COMPLETED"), "ApproximateNumberOfMessagesMoved", "10")
			c.receive(to, bodies)
			c.counts(dead, "0", "0", "0")
		}
	})
}

// Somebody may have seen such a task as failed long ago, and have left the messages where they are on purpose.
func TestSilentTaskOfAnEarlierVersionIsNotResumed(t *testing.T) {
	withNode(t, func(c *client) {
		dead := c.create("dead")
		c.create("to")
		c.send(dead, "a")
		now := time.Now().UnixMilli()
		label := fmt.Sprintf(`{"status":"RUNNING","destination":"to","moved":0,"to_move":1,"started":%d,"reported":%d}`, now+1, now)
		testkit.Must(c.native.UpdateGroup(c.admin, &waystationv1.UpdateGroupRequest{Name: "dead", Settings: &waystationv1.GroupSettings{Labels: texts{"sqs.task.1": label}}}))
		c.want(c.awaitTask("dead", "FAILED"), "FailureReason", "NodeStopped")
		c.counts(dead, "1", "0", "0")
	})
}

func TestTaskOfADeadNodeIsResumedAndDoublesNothing(t *testing.T) {
	withNode(t, func(c *client) {
		dead, to := c.create("dead"), c.create("to")
		c.create("jobs", "RedrivePolicy", redrive("dead", 1))
		c.send(dead, "a", "b")
		start, died := args{"SourceArn": arn("dead"), "DestinationArn": arn("to")}, false
		other, _ := c.through(faulty{c.conn, func(method string, _ any, call func() error) error {
			if died = died || method == "Settle"; died { // the copies are stored by now
				return errors.New("the node is dead")
			}
			return call()
		}})
		other.do("StartMessageMoveTask", start)
		c.awaitTask("dead", "COMPLETED")
		c.counts(dead, "0", "0", "0")
		c.counts(to, "2", "0", "0")
	})
}

// fill sends numbered messages, in so many message groups if the queue is a FIFO queue.
func (c *client) fill(url, label string, messages, groups int) {
	c.t.Helper()
	var bodies []string
	for i := range messages {
		bodies = append(bodies, fmt.Sprintf("%c-%s-%d", 'A'+i%groups, label, i))
	}
	for part := range slices.Chunk(bodies, 10) {
		c.send(url, part...)
	}
}

// Receivers still fail, so new messages keep arriving. Some arrive while the task starts, and a receiver deletes an older one.
func TestTaskEndsWhileMessagesKeepArriving(t *testing.T) {
	withNode(t, func(c *client) {
		for _, suffix := range []string{"", ".fifo"} {
			name := "dead" + suffix
			dead, to := c.create(name), c.create("to"+suffix)
			c.create("jobs"+suffix, "RedrivePolicy", redrive(name, 1))
			c.fill(dead, "old", 30, 3)
			start := args{"SourceArn": arn(name), "DestinationArn": arn("to" + suffix), "MaxNumberOfMessagesPerSecond": 10}
			arrivals := 0
			arrive := func() {
				pass(time.Millisecond)
				arrivals++
				c.do("SendMessage", args{"QueueUrl": dead, "MessageBody": fmt.Sprint("new", arrivals), "MessageGroupId": fmt.Sprint("g", arrivals)})
			}
			other, _ := c.through(faulty{c.conn, func(method string, _ any, call func() error) error {
				if method == "ListGroups" { // so the task never counts without a new message
					arrive()
				}
				if arrivals > 100 {
					return errors.New("the task keeps counting")
				}
				return call()
			}})
			other.do("StartMessageMoveTask", start)
			c.do("DeleteMessage", about(dead, c.do("ReceiveMessage", args{"QueueUrl": dead}).list("Messages")[0]))
			task := c.awaitTask(name, "COMPLETED")
			c.counts(to, task.at("ApproximateNumberOfMessagesMoved"), "0", "0")
			pass(10 * time.Second)
			left := column(c.do("ReceiveMessage", args{"QueueUrl": dead, "MaxNumberOfMessages": 10}).list("Messages"), "Body")
			testkit.Equal(c.t, "new messages, old messages in "+left, []bool{strings.Contains(left, "new"), strings.Contains(left, "old")}, []bool{true, false})
			c.do("StartMessageMoveTask", start)
		}
	})
}

func TestTaskWaitsQuietlyForAMessageThatAReceiverHas(t *testing.T) {
	withNode(t, func(c *client) {
		dead, to := c.create("dead"), c.create("to")
		c.create("jobs", "RedrivePolicy", redrive("dead", 1))
		c.send(dead, "hidden")
		c.receive(dead, "hidden", "VisibilityTimeout", 30)
		var pulls atomic.Int64
		other, _ := c.through(faulty{c.conn, func(method string, _ any, call func() error) error {
			if method == "Pull" {
				pulls.Add(1)
			}
			return call()
		}})
		other.do("StartMessageMoveTask", args{"SourceArn": arn("dead"), "DestinationArn": arn("to"), "MaxNumberOfMessagesPerSecond": 5})
		pass(time.Millisecond)
		c.fill(dead, "new", 100, 1)
		pass(25 * time.Second)
		c.awaitTask("dead", "RUNNING")
		testkit.Equal(c.t, fmt.Sprint("about one pull a second, with ", pulls.Load()), pulls.Load() < 40, true)
		c.want(c.awaitTask("dead", "COMPLETED"), "ApproximateNumberOfMessagesMoved", "1", "ApproximateNumberOfMessagesToMove", "1")
		c.receive(to, "hidden")
	})
}

// The bubble's clock advances only while the task waits.
func TestTaskKeepsItsRateWithAnyNumberOfMessageGroups(t *testing.T) {
	withNode(t, func(c *client) {
		for _, groups := range []int{1, 20} {
			name := fmt.Sprintf("dead%d.fifo", groups)
			dead, to := c.create(name), c.create("to-"+name, "RedrivePolicy", redrive(name, 1))
			c.fill(dead, "old", 300, groups)
			c.do("StartMessageMoveTask", args{"SourceArn": arn(name), "DestinationArn": arn("to-" + name), "MaxNumberOfMessagesPerSecond": 100})
			pass(2050 * time.Millisecond)
			moved := testkit.Must(strconv.Atoi(c.attributes(to).at("ApproximateNumberOfMessages")))
			testkit.Equal(c.t, fmt.Sprintf("%d messages of %d groups after 2 s are within the rate", moved, groups), moved <= 200, true)
			pass(2 * time.Second)
			c.counts(to, "300", "0", "0")
		}
	})
}
