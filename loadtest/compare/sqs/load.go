package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
)

const (
	batch = 10
	// Both servers accept any signature, so the clients compute none.
	authorization = "AWS4-HMAC-SHA256 Credential=any/20260101/us-east-1/sqs/aws4_request, SignedHeaders=host, Signature=0"
)

// client makes calls over one connection. It builds and scans JSON as text, because a parser would take CPU time from the server.
type client struct {
	url    string
	http   http.Client
	answer bytes.Buffer
}

func (s *server) newClient() *client {
	return &client{url: "http://" + s.address, http: http.Client{Transport: &http.Transport{DisableCompression: true}}}
}

// call returns the answer, which is valid until the next call. An answer with a failed entry is an error.
func (c *client) call(ctx context.Context, action, input string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url, strings.NewReader(input))
	if err != nil {
		return nil, err
	}
	req.Header = http.Header{"Content-Type": {"application/x-amz-json-1.0"}, "X-Amz-Target": {"AmazonSQS." + action}, "Authorization": {authorization}}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	c.answer.Reset()
	if _, err := c.answer.ReadFrom(resp.Body); err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK || bytes.Contains(c.answer.Bytes(), []byte("SenderFault")) {
		return nil, fmt.Errorf("%s: %s: %.500s", action, resp.Status, &c.answer)
	}
	return c.answer.Bytes(), nil
}

// values returns the string values of a key in JSON text, at any depth. They keep their escapes, and must contain no quotation mark.
func values(text []byte, key string) (found [][]byte) {
	for _, rest := range bytes.Split(text, []byte(key+`":`))[1:] {
		found = append(found, bytes.SplitN(rest, []byte(`"`), 3)[1])
	}
	return found
}

// load is the work of all clients on one queue.
type load struct {
	// groups is the number of message groups, which the messages take in turn. It is 0 for a standard queue.
	groups int64
	// backlog is the number of messages that the clients keep in the queue.
	backlog int64

	url, bodies             string
	size                    int
	sent, deleted, receives atomic.Int64
}

// work runs one client until ctx ends.
func (l *load) work(ctx context.Context, c *client) (err error) {
	defer c.http.CloseIdleConnections()
	for err == nil {
		if sent := l.sent.Load(); sent-l.deleted.Load() >= l.backlog {
			err = l.receiveAndDelete(ctx, c)
		} else if l.sent.CompareAndSwap(sent, sent+batch) {
			err = l.send(ctx, c, sent)
		}
	}
	return err
}

func (l *load) send(ctx context.Context, c *client, first int64) error {
	entries := make([]string, batch)
	for i := range entries {
		n, fifo := first+int64(i), ""
		if l.groups > 0 {
			fifo = fmt.Sprintf(`,"MessageGroupId":"order-%d","MessageDeduplicationId":"%d"`, n%l.groups, n)
		}
		body := l.bodies[n*int64(l.size+1)%int64(len(l.bodies)-l.size):][:l.size]
		entries[i] = fmt.Sprintf(`{"Id":"%d","MessageBody":"%s"%s}`, i, body, fifo)
	}
	return l.callBatch(ctx, c, "SendMessageBatch", entries)
}

func (l *load) receiveAndDelete(ctx context.Context, c *client) error {
	answer, err := c.call(ctx, "ReceiveMessage", `{"QueueUrl":"`+l.url+`","MaxNumberOfMessages":10,"WaitTimeSeconds":1}`)
	if err != nil {
		return err
	}
	l.receives.Add(1)
	var entries []string
	for i, handle := range values(answer, "ReceiptHandle") {
		entries = append(entries, fmt.Sprintf(`{"Id":"%d","ReceiptHandle":"%s"}`, i, handle))
	}
	if len(entries) == 0 {
		return nil
	}
	if err := l.callBatch(ctx, c, "DeleteMessageBatch", entries); err != nil {
		return err
	}
	l.deleted.Add(int64(len(entries)))
	return nil
}

func (l *load) callBatch(ctx context.Context, c *client, action string, entries []string) error {
	answer, err := c.call(ctx, action, `{"QueueUrl":"`+l.url+`","Entries":[`+strings.Join(entries, ",")+`]}`)
	if err == nil && bytes.Count(answer, []byte(`"Id"`)) != len(entries) {
		return fmt.Errorf("%s: not all %d entries were confirmed: %.500s", action, len(entries), answer)
	}
	return err
}
