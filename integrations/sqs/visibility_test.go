package sqs_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

func TestFIFOMessageHasItsOwnVisibility(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs.fifo", "VisibilityTimeout", "3600")
		c.send(url, "a1", "a2", "a3")
		first := c.receive(url, "a1 a2 a3")
		c.send(url, "a4")
		c.do("ChangeMessageVisibility", hide(url, first[0], 0))
		again := c.receive(url, "a1")[0]
		c.refused("DeleteMessage", about(url, first[0]), "has expired")
		c.doublePartitions()
		for range 2 {
			c.do("DeleteMessage", about(url, first[1]))
		}
		c.refused("ChangeMessageVisibility", hide(url, first[1], 0), "Message does not exist")
		c.do("DeleteMessage", about(url, again))
		c.receive(url, "", "WaitTimeSeconds", 20)
		c.do("ChangeMessageVisibility", hide(url, first[2], 10))
		pass(9 * time.Second)
		c.receive(url, "")
		last := c.receive(url, "a3 a4", "WaitTimeSeconds", 3)
		testkit.Equal(c.t, "receives", column(last, "Attributes/ApproximateReceiveCount"), "2 1")
	})
}

func TestHiddenMessageHoldsBackOnlyTheLaterOnes(t *testing.T) {
	withNode(t, func(c *client) {
		for extended, want := range []string{"", "a1", "a1 a2"} {
			url := c.create(string(rune('a'+extended))+".fifo", "VisibilityTimeout", "1")
			c.send(url, "a1", "a2", "a3")
			c.do("ChangeMessageVisibility", hide(url, c.receive(url, "a1 a2 a3")[extended], 60))
			pass(2 * time.Second)
			c.receive(url, want)
			c.do("PurgeQueue", args{"QueueUrl": url})
			c.send(url, "a4")
			c.receive(url, "a4")
		}
	})
}

func TestMessageSentAfterAPurgeIsReceivedAtOnce(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs.fifo")
		for first := 0; first < 3000; first += 10 {
			var bodies []string
			for i := range 10 {
				bodies = append(bodies, fmt.Sprint("z", first+i))
			}
			c.send(url, bodies...)
		}
		c.receive(url, "z0", "MaxNumberOfMessages", 1)
		c.do("PurgeQueue", args{"QueueUrl": url})
		c.send(url, "z-new")
		c.receive(url, "z-new")
	})
}

func TestRetryOfAnSDKGetsTheMessagesOfItsLostAnswer(t *testing.T) {
	withNode(t, func(c *client) {
		for _, name := range []string{"jobs", "jobs.fifo"} {
			url, call := c.create(name, "VisibilityTimeout", "3600"), c.with("Amz-Sdk-Invocation-Id", name)
			c.send(url, "a1")
			call.with("Amz-Sdk-Request", "attempt=1; max=3").receive(url, "a1")
			for _, noRetry := range []string{"attempt=1", "attempt=-2", "attempt=99999999999", ""} {
				call.with("Amz-Sdk-Request", noRetry).receive(url, "", "WaitTimeSeconds", 2)
			}
			c.with("Amz-Sdk-Request", "attempt=2").receive(url, "", "WaitTimeSeconds", 2)
			again := call.with("Amz-Sdk-Request", "ttl=20000101T000000Z;attempt=2;max=3").receive(url, "a1", "WaitTimeSeconds", 2)
			testkit.Equal(c.t, "receives", column(again, "Attributes/ApproximateReceiveCount"), "1")
		}
	})
}
