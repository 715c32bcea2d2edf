package sqs_test

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// wantSeries compares a group's series whose names have a prefix. It leaves out that prefix, the group's labels, and the series that are 0.
func (c *client) wantSeries(prefix, namespace, group string, want ...string) {
	c.t.Helper()
	response, err := c.web.Get(endpoint + "/metrics")
	testkit.NoError(c.t, err)
	defer response.Body.Close()
	var got []string
	labels := fmt.Sprintf("group=%q,namespace=%q", group, namespace)
	for line := range strings.SplitSeq(string(testkit.Must(io.ReadAll(response.Body))), "\n") {
		if rest, ok := strings.CutPrefix(line, "waystation_"+prefix); ok && strings.Contains(rest, labels) && !strings.HasSuffix(rest, " 0") {
			got = append(got, strings.NewReplacer("{"+labels+"}", "", labels+",", "").Replace(rest))
		}
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("%s of %s/%s: got %q, want %q", prefix, namespace, group, got, want)
	}
}

func TestEachQueueHasTheNumbersOfCloudWatch(t *testing.T) {
	withNode(t, func(c *client) {
		testkit.Must(c.native.CreateNamespace(c.admin, &waystationv1.CreateNamespaceRequest{Name: "shop"}))
		shop := c.with("Authorization", "AWS4-HMAC-SHA256 Credential=shop/20000101/us-east-1/sqs/aws4_request")
		url, other := c.create("jobs.fifo"), shop.create("jobs.fifo")
		c.receive(url, "")
		c.send(url, "a1", "a22", "a333", "b1", "a1")
		c.do("SetQueueAttributes", args{"QueueUrl": url, "Attributes": texts{"DelaySeconds": "60"}})
		c.do("SendMessage", withID(url, "c", "x"))
		shop.send(other, "z")
		c.do("DeleteMessage", about(url, c.receive(url, "a1 a22 a333 b1")[0]))
		c.refused("DeleteMessage", args{"QueueUrl": url, "ReceiptHandle": "damaged"}, "ReceiptHandleIsInvalid")
		c.do("SetQueueAttributes", args{"QueueUrl": url, "Attributes": texts{"DelaySeconds": "0"}})
		c.send(url, "d1", "d2")

		c.wantSeries("sqs_", "default", "jobs.fifo", "deduplicated_messages_total 1", "deleted_messages_total 1", "empty_receives_total 1",
			"received_messages_total 4", "sent_bytes_total 16", "sent_messages_total 7")
		c.wantSeries("sqs_", "shop", "jobs.fifo", "sent_bytes_total 1", "sent_messages_total 1")
		c.counts(url, "2", "3", "1")
		c.wantSeries("unsettled_packets", "default", "jobs.fifo", `{state="delayed"} 1`, `{state="in_flight"} 3`, `{state="waiting"} 2`)
		c.wantSeries("unsettled_packets", "shop", "jobs.fifo", `{state="waiting"} 1`)

		c.do("DeleteQueue", args{"QueueUrl": url})
		c.wantSeries("sqs_", "default", "jobs.fifo")
	})
}

func TestMoveToTheDeadLetterQueueCountsAsADeadLetter(t *testing.T) {
	withNode(t, func(c *client) {
		for _, suffix := range []string{"", ".fifo"} {
			dead, jobs := "dead"+suffix, "jobs"+suffix
			c.create(dead)
			c.wantSeries("sqs_", "default", dead)
			url := c.create(jobs, "RedrivePolicy", redrive(dead, 1))
			c.create("second"+suffix, "RedrivePolicy", redrive(dead, 1))
			c.bury(url, "a1")
			c.send(url, "a2")
			c.receive(url, "a2", "VisibilityTimeout", 0)
			c.send(url, "a3")
			c.do("DeleteMessage", about(url, c.receive(url, "a3")[0])) // in a FIFO queue, its lease also had a2
			c.receive(url, "")

			c.wantSeries("dead_letters_total", "default", jobs, `{reason="attempts"} 2`)
			c.wantSeries("actors_attempts_total", "default", jobs, `{outcome="done"} 1`, `{outcome="expired"} 2`)
			c.wantSeries("sqs_deleted_messages", "default", jobs, "_total 1")
			// The alert needs these two.
			c.wantSeries("sqs_", "default", dead, "dead_letter_queue 1")
			c.wantSeries("queue_depth", "default", dead, `{priority="normal"} 2`)

			c.do("StartMessageMoveTask", args{"SourceArn": arn(dead)})
			c.awaitTask(dead, "COMPLETED")
			c.wantSeries("dead_letters_total", "default", dead)
			c.wantSeries("queue_depth", "default", dead)
		}
	})
}

func TestFindingForADeadLetterQueueRecommendsAMoveTask(t *testing.T) {
	withNode(t, func(c *client) {
		c.create("dead")
		c.bury(c.create("jobs", "RedrivePolicy", redrive("dead", 1)), "a")
		pass(10 * time.Minute)
		var advice []string
		for _, f := range testkit.Must(c.native.ListFindings(c.admin, &waystationv1.ListFindingsRequest{})).GetFindings() {
			if f.GetGroup() == "dead" {
				advice = append(advice, f.GetCommand(), f.GetRemedy()[strings.LastIndex(f.GetRemedy(), " ")+1:])
			}
		}
		testkit.Equal(c.t, "command, last word", advice, []string{"", "StartMessageMoveTask."})
	})
}
