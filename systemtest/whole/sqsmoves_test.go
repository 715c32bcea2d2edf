package whole

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// createQueueWithDeadLetters returns the clients of a new queue that allows one receive, and of its dead-letter queue.
func (e *script) createQueueWithDeadLetters(fifo bool) (source, dead *sqsClient) {
	suffix := map[bool]string{true: ".fifo"}[fifo]
	source, dead = &sqsClient{e.w, &queueLedger{name: "q" + suffix, fifo: fifo}}, &sqsClient{e.w, &queueLedger{name: "dead" + suffix, fifo: fifo}}
	source.createQueue()
	dead.createQueue()
	policy := fmt.Sprintf(`{"maxReceiveCount": 1, "deadLetterTargetArn": %q}`, dead.arn())
	source.callUntilDone("SetQueueAttributes", map[string]any{"Attributes": map[string]string{"RedrivePolicy": policy}})
	return source, dead
}

func (c *sqsClient) arn() string {
	return "arn:aws:sqs:us-east-1:" + c.account.namespace + ":" + c.queue.name
}

// take receives messages without recording them in the ledger.
func (c *sqsClient) take(most, seconds int) []sqsEntry {
	answer, _ := c.call("ReceiveMessage", map[string]any{"MaxNumberOfMessages": most, "VisibilityTimeout": seconds, "WaitTimeSeconds": 1, "AttributeNames": []string{"All"}})
	return answer.Messages
}

// takeAll receives and deletes messages until none is visible.
func (c *sqsClient) takeAll() (all []sqsEntry) {
	for list := c.take(10, 3600); len(list) > 0; list = c.take(10, 3600) {
		for _, m := range list {
			c.callUntilDone("DeleteMessageBatch", map[string]any{"Entries": []sqsEntry{{ID: "0", ReceiptHandle: m.ReceiptHandle}}})
		}
		all = append(all, list...)
	}
	return all
}

// moveMessages injects faults while receives move messages to a dead-letter queue. Each message must end in exactly one way:
// a receiver deletes it in time, or it is in the dead-letter queue once.
func moveMessages(e *script) {
	const visibility = 30
	u, rng := e.w.u, e.w.rng
	source, dead := e.createQueueWithDeadLetters(chance(rng, 2))
	var mu sync.Mutex
	ends, sent := map[string][]string{}, 0 // by body
	for range 5 {
		for range 3 {
			var entries []sqsEntry
			for range 10 {
				sent++
				entries = append(entries, sqsEntry{ID: fmt.Sprint(sent), MessageBody: fmt.Sprint(sent), GroupID: fmt.Sprint(sent)})
			}
			source.callUntilDone("SendMessageBatch", map[string]any{"Entries": entries})
		}
		for range 3 {
			source.take(10, 2)
		}
		sleep(2 * time.Second) // the next receive of each message moves it
		var receivers sync.WaitGroup
		rushing := u.upheaval.next()
		for range 20 {
			c := &sqsClient{u.newJSONClient(rand.New(rand.NewPCG(rng.Uint64(), 0))).as(e.w.account), source.queue}
			receivers.Go(func() {
				<-rushing
				sleep(time.Duration(c.rng.IntN(450)) * time.Millisecond)
				for range 3 {
					began := time.Now()
					for _, m := range c.take(1, visibility) {
						deleted := c.callFor("DeleteMessageBatch", sqsEntry{ID: "0", ReceiptHandle: m.ReceiptHandle}) == succeeded
						mu.Lock()
						ends[m.Body] = append(ends[m.Body], map[bool]string{true: "deleted", false: ""}[deleted && time.Since(began) < visibility*time.Second])
						mu.Unlock()
					}
				}
			})
		}
		u.injectFault(rng, pick(rng, suspension, suspension, powerLoss), pick(rng, u.leader(), u.leader(), pick(rng, u.cluster.machines...)))
		receivers.Wait()
		u.awaitCalm()
	}
	sleep(visibility * time.Second)
	e.requireOneEnd(source, dead, ends, sent)
}

// requireOneEnd empties both queues, and checks that each message has ended in exactly one way. The bodies are the numbers up to
// sent. An empty end stands for a receive whose deletion is in doubt.
func (e *script) requireOneEnd(source, dead *sqsClient, ends map[string][]string, sent int) {
	for range sent/10 + 1 {
		for _, m := range source.takeAll() {
			ends[m.Body] = append(ends[m.Body], "deleted")
		}
	}
	for _, m := range dead.takeAll() {
		ends[m.Body] = append(ends[m.Body], "moved")
	}
	for i := 1; i <= sent; i++ {
		all := ends[fmt.Sprint(i)]
		certain := slices.DeleteFunc(slices.Clone(all), func(end string) bool { return end == "" })
		e.require(len(all) > 0 && len(certain) < 2, "message %d of %s has ended as %q", i, source.queue.name, all)
	}
}

// stallMoves keeps one node's answers from another, which serves a receive that has one message to move and one to return. The move
// stalls if the first node leads only the dead-letter queue. The receiver must still get its whole visibility timeout.
func stallMoves(e *script) {
	var leaders []*machine
	for began := time.Now(); len(leaders) < 2 && !e.ended; sleep(recoveryTime) { // three idle nodes would keep one leader for all partitions
		e.require(time.Since(began) < episodeTime, "one node leads all partitions")
		all := slices.Collect(maps.Values(e.w.u.leaders()))
		leaders = slices.DeleteFunc(slices.Clone(e.w.u.cluster.machines), func(m *machine) bool { return !slices.Contains(all, m) })
	}
	source, dead := e.createQueueWithDeadLetters(true)
	ends, sent := map[string][]string{}, 0
	send := func(c *sqsClient) {
		sent++
		c.callUntilDone("SendMessage", map[string]any{"MessageBody": fmt.Sprint(sent), "MessageGroupId": fmt.Sprint(sent)})
	}
	for i := range 4 * len(leaders) {
		other, visibility := leaders[i%len(leaders)], pick(e.w.rng, 2, 20)
		server := pick(e.w.rng, slices.DeleteFunc(slices.Clone(e.w.u.cluster.machines), func(m *machine) bool { return m == other })...)
		c := &sqsClient{e.w.at(server), source.queue}
		send(c)
		c.take(10, 0)
		e.note("%s does not hear %s, while message %d is moved", server.name, other.name, sent)
		server.running.card.ignore(other.running.card)
		var got []sqsEntry
		var sending sync.WaitGroup
		var stored atomic.Bool
		sending.Go(func() { send(c); stored.Store(true) })
		if sleep(time.Second / 10); stored.Load() { // the server hears the source's leader, so a lease is new when it arrives
			got = c.take(10, visibility)
		}
		server.running.card.ignore(nil)
		sending.Wait()
		sleep(time.Duration(visibility)*time.Second - time.Second/2)
		for _, m := range got {
			outcome := c.callFor("DeleteMessageBatch", sqsEntry{ID: "0", ReceiptHandle: m.ReceiptHandle})
			e.require(outcome != refused, "message %s cannot be deleted within its %d s", m.Body, visibility)
			ends[m.Body] = append(ends[m.Body], map[bool]string{true: "deleted"}[outcome == succeeded])
		}
		sleep(recoveryTime)
		for _, m := range source.takeAll() {
			ends[m.Body] = append(ends[m.Body], "deleted")
		}
	}
	e.requireOneEnd(source, dead, ends, sent)
}

// redriveWithPoison redrives a dead-letter queue to which some messages return at once. Each of the others must reach a receiver.
func redriveWithPoison(e *script) {
	source, dead := e.createQueueWithDeadLetters(chance(e.w.rng, 2))
	waiting := map[string]bool{}
	for i := range 14 {
		body, group := fmt.Sprint(i), "good"
		if waiting[body] = true; i < 2 {
			delete(waiting, body)
			group = body
		}
		source.callUntilDone("SendMessage", map[string]any{"MessageBody": body, "MessageGroupId": group})
	}
	for range 14 {
		source.take(10, 0)
	}
	dead.callUntilDone("StartMessageMoveTask", map[string]any{"SourceArn": dead.arn(), "MaxNumberOfMessagesPerSecond": 1})
	for end := time.Now().Add(time.Minute); len(waiting) > 0 && time.Now().Before(end); {
		for _, m := range source.take(10, 1) {
			if waiting[m.Body] {
				source.callUntilDone("DeleteMessageBatch", map[string]any{"Entries": []sqsEntry{{ID: "0", ReceiptHandle: m.ReceiptHandle}}})
				delete(waiting, m.Body)
			}
		}
	}
	e.require(len(waiting) == 0, "the redrive of %s has left %v", dead.queue.name, waiting)
}

// reuseIDs sends a few deduplication ids again and again, among purges, deletions and redrives. It also uses the ids that
// receives show. An id must last for five minutes after its message was stored, and no longer.
func reuseIDs(e *script) {
	const window, margin = 5 * time.Minute, 5 * time.Second
	rng := e.w.rng
	source, dead := e.createQueueWithDeadLetters(true)
	e.post("/v1/groups", map[string]any{"name": e.group}) // a native group, which gets the queue's messages too
	ids, stored := []string{"a", "b", "c"}, map[string]bool{}
	lasts, ends := map[string]time.Time{}, map[string]time.Time{} // an id is certainly known until lasts, and forgotten after ends
	purged := map[string]time.Time{}                              // when the id would have ended without the purge
	send := func(id string) {
		got := source.callUntilDone("SendMessage", map[string]any{"MessageBody": id, "MessageGroupId": "g", "MessageDeduplicationId": id}).MessageID
		now := time.Now()
		if e.note("%s send %s: %s", now.Format(time.TimeOnly), id, got); stored[got] {
			e.require(now.Before(ends[id]), "the id %s lasts too long", id)
			return
		}
		e.require(now.After(lasts[id]), "the id %s is forgotten early", id)
		if stored[got], lasts[id], ends[id] = true, now.Add(window-margin), now.Add(window+margin); purged[id].After(now) {
			lasts[id] = time.Time{} // see docs/reference/known-limits.md
		}
	}
	for end := time.Now().Add(window + 2*time.Minute); time.Now().Before(end) && !e.ended; sleep(time.Duration(rng.IntN(20)) * time.Second) {
		switch rng.IntN(9) {
		case 8:
			e.note("purge another group")
			var got struct{ Mark string }
			e.do("POST", "/v1/groups/"+e.group+"/purge", nil, &got)
			e.post("/v1/groups/"+e.group+"/purge", map[string]any{"mark": got.Mark})
		case 0:
			e.note("purge")
			source.callUntilDone("PurgeQueue", map[string]any{})
			for id := range ends {
				purged[id] = ends[id]
			}
			clear(lasts)
		case 1, 2:
			e.note("redrive")
			source.take(10, 0)
			source.take(10, 0)
			dead.call("StartMessageMoveTask", map[string]any{"SourceArn": dead.arn()})
			sleep(margin)
			for _, m := range source.takeAll() {
				stored[m.MessageID] = true
				if id := m.Attributes["MessageDeduplicationId"]; !slices.Contains(ids, id) {
					ids, ends[id] = append(ids, id), time.Now().Add(window+margin)
				}
			}
		default:
			send(pick(rng, "a", "b", "c"))
		}
	}
	for _, id := range ids {
		send(id)
	}
}
