package sqs

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// redrivePolicy names a queue's dead-letter queue.
type redrivePolicy struct {
	TargetARN   string          `json:"deadLetterTargetArn"`
	MaxReceives json.RawMessage `json:"maxReceiveCount"` // clients send a number or a string
}

// deadLetterQueue returns the name of the queue that gets a message after so many receives, or "" if there is none.
func (q *queue) deadLetterQueue() (name string, maxReceives int) {
	return parseRedrivePolicy(q.attribute(attrRedrive))
}

func parseRedrivePolicy(text string) (name string, maxReceives int) {
	var p redrivePolicy
	if text == "" || json.Unmarshal([]byte(text), &p) != nil {
		return "", 0
	}
	at, _ := parseARN(p.TargetARN)
	if maxReceives, _ = strconv.Atoi(string(p.MaxReceives)); maxReceives < 1 {
		return "", 0
	}
	return at.name, maxReceives
}

// isSourceOf returns a test for the queues that use a dead-letter queue.
func isSourceOf(target *queue) func(*queue) bool {
	return func(q *queue) bool {
		name, _ := q.deadLetterQueue()
		return name == target.name
	}
}

// checkRedrivePolicy returns the policy in its stored form.
func (o *op) checkRedrivePolicy(q *queue, text string) (string, error) {
	refuse := func(reason string) (string, error) { return "", invalidValue(attrRedrive, text, reason) }
	var p redrivePolicy
	err := json.Unmarshal([]byte(text), &p)
	count := strings.Trim(string(p.MaxReceives), `"`)
	n, _ := strconv.Atoi(count)
	_, isARN := parseARN(p.TargetARN)
	switch {
	case err != nil:
		return refuse("Redrive policy is not a valid JSON map.")
	case p.TargetARN == "" && count == "":
		return "", nil
	case p.TargetARN == "":
		return refuse("Redrive policy does not contain mandatory attribute: deadLetterTargetArn.")
	case count == "":
		return refuse("Redrive policy does not contain mandatory attribute: maxReceiveCount.")
	case n < 1 || n > 1000:
		return refuse(fmt.Sprintf("Invalid value for maxReceiveCount: %s, valid values are from 1 to 1000 both inclusive.", count))
	case !isARN:
		return refuse("Invalid value for deadLetterTargetArn.")
	}
	switch target, err := o.neighbour(p.TargetARN); {
	case hasCode(err, codeNotFound):
		return refuse("Dead letter target does not exist.")
	case err != nil:
		return "", err
	case target.fifo != q.fifo:
		return refuse("Dead-letter queue must be same type of queue as the source.")
	case !target.allowsSource(q.name):
		return refuse("The RedriveAllowPolicy of the dead-letter queue does not allow this queue.")
	}
	if count != string(p.MaxReceives) { // SQS shows the count as a number
		p.MaxReceives = []byte(strconv.Itoa(n))
		text = string(toJSON(p))
	}
	return text, nil
}

// allowPolicy says which queues may choose a queue as their dead-letter queue.
type allowPolicy struct {
	Permission string   `json:"redrivePermission"`
	Sources    []string `json:"sourceQueueArns"`
}

func checkAllowPolicy(text string) error {
	var p allowPolicy
	if json.Unmarshal([]byte(text), &p) != nil || !slices.Contains([]string{"allowAll", "denyAll", "byQueue"}, p.Permission) {
		return invalidValue(attrRedriveAllow, text, "Must be a JSON map whose redrivePermission is allowAll, denyAll or byQueue.")
	}
	return nil
}

func (q *queue) allowsSource(name string) bool {
	var p allowPolicy
	if json.Unmarshal([]byte(q.attribute(attrRedriveAllow)), &p) != nil || p.Permission == "allowAll" {
		return true
	}
	return p.Permission == "byQueue" && slices.ContainsFunc(p.Sources, func(arn string) bool { return strings.HasSuffix(arn, ":"+name) })
}

type sourcesAnswer struct {
	QueueURLs []string `json:"queueUrls" query:"QueueUrl" aws:"always"`
	NextToken string
}

func (o *op) listSourceQueues(in *listRequest) (any, error) {
	q, err := o.open(in.QueueURL, recent)
	if err != nil {
		return nil, err
	}
	page, err := o.listPage(in, isSourceOf(q))
	return (*sourcesAnswer)(page), err
}
