package sqs_test

import (
	"bytes"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestRetriedReleaseLeavesTheNextReceiveAlone(t *testing.T) {
	withNode(t, func(c *client) {
		for _, url := range []string{c.create("jobs"), c.create("jobs.fifo")} {
			c.send(url, "a1")
			m, lost := c.receive(url, "a1")[0], false
			flaky, _ := c.through(faulty{c.conn, func(method string, _ any, call func() error) error {
				if err := call(); method != "Renew" || lost {
					return err
				}
				lost = true
				c.receive(url, "a1")
				return errElection
			}})
			flaky.do("ChangeMessageVisibility", hide(url, m, 0))
			c.receive(url, "")
		}
	})
}

func TestWorkerEndsItsReceivesWhileLongPollsUseUpTheLimitOnRequests(t *testing.T) {
	withNode(t, func(c *client) {
		jobs, idle := c.create("jobs"), c.create("idle")
		key := testkit.Must(c.native.CreateKey(c.admin, &waystationv1.CreateKeyRequest{
			Name: "worker", Grant: &waystationv1.Grant{Allow: []string{"work"}, Groups: []string{"*"}}, Limits: &waystationv1.Limits{Requests: new(uint64(1))},
		}))
		worker := c.with("Authorization", "Bearer "+key.GetSecret())
		c.send(jobs, "a", "b")
		got := worker.receive(jobs, "a b")
		var poll sync.WaitGroup
		defer poll.Wait()
		poll.Go(func() { worker.do("ReceiveMessage", args{"QueueUrl": idle, "WaitTimeSeconds": 20}) })
		pass(time.Second)

		worker.refused("ReceiveMessage", args{"QueueUrl": jobs}, "RequestThrottled")
		worker.do("ChangeMessageVisibility", hide(jobs, got[0], 60))
		worker.do("DeleteMessageBatch", args{"QueueUrl": jobs, "Entries": []args{{"Id": "0", "ReceiptHandle": got[0].at("ReceiptHandle")}}})
		form := url.Values{"Action": {"DeleteMessage"}, "QueueUrl": {jobs}, "ReceiptHandle": {got[1].at("ReceiptHandle")}}
		answer := c.post(c.t.Context(), worker.with("Content-Type", "application/x-www-form-urlencoded").header, []byte(form.Encode()))
		if !bytes.Contains(answer, []byte("<DeleteMessageResponse")) {
			c.t.Errorf("the Query protocol answers %s", answer)
		}
		pass(2 * time.Minute)
		c.receive(jobs, "")
	})
}
