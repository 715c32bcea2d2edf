package sqs

import (
	"encoding/base64"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/waystation/waystation/integrations/sqs/awswire"
	"github.com/waystation/waystation/internal/cadence"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	fifoSuffix   = ".fifo"
	maxNameBytes = 80
	maxListed    = 1000
)

// queue is a group that CreateQueue has made.
type queue struct {
	name string
	fifo bool
	// prefix begins the names of the queue's repositories: sqs/NAME/INCARNATION/. The incarnation is random, so that a queue
	// gets neither the messages nor the deduplication ids of a deleted queue of its name.
	prefix   string
	settings *waystationv1.GroupSettings
	// mayBeDeleted is true if the node could not catch up with the cluster. See op.confirmTaken.
	mayBeDeleted bool
}

// queueOf returns nil if the group is not a queue.
func queueOf(g *waystationv1.Group) *queue {
	name, s := g.GetName(), g.GetSettings()
	if s.GetLabels()[labelPrefix+attrCreated] == "" || len(s.GetRepos()) != 1 || !strings.HasPrefix(s.GetRepos()[0], "sqs/"+name+"/") {
		return nil
	}
	return &queue{name: name, fifo: strings.HasSuffix(name, fifoSuffix), prefix: strings.TrimSuffix(s.GetRepos()[0], "*"), settings: s}
}

// isWord reports whether a text has the form of a queue's name, or of the id of a batch's entry.
func isWord(s string) bool {
	return s != "" && len(s) <= maxNameBytes && !strings.ContainsFunc(s, func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '-' && c != '_'
	})
}

func isQueueName(s string) bool {
	return len(s) <= maxNameBytes && isWord(strings.TrimSuffix(s, fifoSuffix))
}

// freshness says how old the node's copy of a queue's settings may be.
type freshness bool

const (
	current freshness = true  // it has every change that was answered before the request
	recent  freshness = false // it is at most maxCopyAge older than the request
)

const (
	// maxCopyAge lets a busy node catch up with the cluster only ten times a second. DeleteQueue waits this long before it
	// answers, so no later request, at any node, can send to the deleted queue's repositories.
	maxCopyAge = 100 * time.Millisecond
	// catchUpPause is how long requests use the node's copy after the node could not catch up. Messages keep moving while
	// the cluster's metadata has no leader.
	catchUpPause = 5 * time.Second
)

// catchUpOutcome is the outcome of the node's attempt to catch up with the cluster.
type catchUpOutcome struct {
	failed   bool
	nextFrom time.Time // until then, requests use the node's copy of the groups
}

// resolve returns a queue of the account that the action has entered.
func (o *op) resolve(api waystationv1.WaystationClient, name string, age freshness) (*queue, error) {
	if !isQueueName(name) {
		return nil, errNoQueue
	}
	var answer *waystationv1.ResolveGroupResponse
	var stale bool
	err := o.retry(func() (err error) {
		last := o.lastCatchUp.Load()
		catchUp := age == current || time.Now().After(last.nextFrom)
		stale = !catchUp && last.failed
		answer, err = o.resolveOnce(api, name, catchUp)
		return err
	})
	if err != nil {
		return nil, err
	}
	if q := queueOf(answer.GetGroup()); q != nil {
		q.mayBeDeleted = stale
		return q, nil
	}
	return nil, errNoQueue
}

// resolveOnce asks for a group without retries, and notes whether the node could catch up.
func (o *op) resolveOnce(api waystationv1.WaystationClient, name string, catchUp bool) (*waystationv1.ResolveGroupResponse, error) {
	began := time.Now()
	answer, err := api.ResolveGroup(o.ctx, &waystationv1.ResolveGroupRequest{Name: name, Current: catchUp})
	switch {
	case catchUp && err == nil:
		o.lastCatchUp.Store(&catchUpOutcome{nextFrom: began.Add(maxCopyAge)})
	case catchUp && hasCode(err, codeUnavailable) && o.ctx.Err() == nil:
		o.lastCatchUp.Store(&catchUpOutcome{failed: true, nextFrom: time.Now().Add(catchUpPause)})
	}
	return answer, err
}

// isCutOff reports whether the node reaches no majority now. After a failure it tries again, because the outage may have ended since.
func (o *op) isCutOff(q *queue) bool {
	if o.lastCatchUp.Load().failed {
		_, _ = o.resolveOnce(o.cfg.API, q.name, true) // lastCatchUp has the outcome
	}
	return o.lastCatchUp.Load().failed
}

// update changes the settings of a queue's group, and returns the queue as the change has left it.
func (o *op) update(api waystationv1.WaystationClient, q *queue, change *waystationv1.GroupSettings) (*queue, error) {
	answer, err := call(o, api.UpdateGroup, &waystationv1.UpdateGroupRequest{Name: q.name, Settings: change, AcceptLoss: true}) // as in SQS, a shorter retention applies at once
	if err != nil {
		return nil, err
	}
	if q = queueOf(answer.GetGroup()); q == nil {
		return nil, errNoQueue
	}
	return q, nil
}

type createRequest struct {
	QueueName  string
	Attributes map[string]string `query:"Attribute"`
	Tags       map[string]string `json:"tags" query:"Tag,Key,Value"`
}

type urlAnswer struct{ QueueURL string }

func (o *op) createQueue(in *createRequest) (any, error) {
	if err := o.enterOwn(); err != nil {
		return nil, err
	}
	name, fifo := in.QueueName, strings.EqualFold(in.Attributes[attrFIFO], "true")
	switch {
	case fifo && (!isQueueName(name) || !strings.HasSuffix(name, fifoSuffix)):
		return nil, invalid("The name of a FIFO queue can only include alphanumeric characters, hyphens, or underscores, must end with .fifo suffix and be 1 to 80 in length.")
	case !fifo && !isWord(name):
		return nil, invalid("Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length")
	}
	values, err := o.checkAttributes(&queue{name: name, fifo: fifo}, in.Attributes)
	if err != nil {
		return nil, err
	}
	q, err := o.resolve(o.cfg.API, name, current) // first, so that a key without admin gets the URL of a queue that exists
	if hasCode(err, codeNotFound) {
		q, err = o.createGroup(name, values, in.Tags)
	}
	if err != nil {
		return nil, err
	}
	for _, attribute := range slices.Sorted(maps.Keys(values)) {
		if !q.has(attribute, values[attribute]) {
			return nil, awswire.Errorf(awswire.QueueNameExists, "A queue already exists with the same name and a different value for attribute %s", attribute)
		}
	}
	return &urlAnswer{o.urlOf(name)}, nil
}

// createGroup returns the new queue, or the queue that another request has just created under that name.
func (o *op) createGroup(name string, values, tags map[string]string) (*queue, error) {
	all := map[string]string{attrRetention: ruleOf(attrRetention).fallback, attrVisibility: ruleOf(attrVisibility).fallback, attrCreated: unixNow()}
	maps.Copy(all, values)
	s := settingsOf(all)
	if err := addTags(s.Labels, &queue{name: name}, tags); err != nil {
		return nil, err
	}
	s.Repos = []string{newPrefix(name, values[attrScope]) + "*"}
	s.Start, s.OrderPolicy, s.OnExpiry = new("earliest"), new("skip"), new("delete")
	s.MaxAttempts, s.MaxBatch = new(uint32(0)), new(uint32(maxBatch))
	s.BackoffBase, s.BackoffMax = durationpb.New(time.Millisecond), durationpb.New(time.Millisecond)
	if !strings.HasSuffix(name, fifoSuffix) {
		s.LateDone, s.FairBy = new(true), new("meta:"+metaGroup)
	}
	answer, err := call(o, o.cfg.API.CreateGroup, &waystationv1.CreateGroupRequest{Name: name, Settings: s})
	switch detail := detailOf(err); {
	case err == nil:
		return queueOf(answer.GetGroup()), nil
	case detail.GetField() != "group":
		return nil, err
	case detail.GetCode() == codeExhausted:
		return nil, awswire.Errorf(awswire.OverLimit, "%s", detail.GetMessage())
	}
	q, again := o.resolve(o.cfg.API, name, current)
	if hasCode(again, codeNotFound) && hasCode(err, codeInvalid) {
		return nil, awswire.Errorf(awswire.QueueNameExists, "The name %s belongs to a consumer group that is not a queue.", name)
	}
	return q, again
}

// queueRequest is the request of an action whose only parameter is the queue.
type queueRequest struct{ QueueURL string }

func (o *op) deleteQueue(in *queueRequest) (any, error) {
	q, err := o.open(in.QueueURL, current)
	if err != nil {
		return nil, err
	}
	_, err = call(o, o.cfg.API.DeleteGroup, &waystationv1.DeleteGroupRequest{Name: q.name})
	if err != nil && !hasCode(err, codeNotFound) { // a retry does not find the group that the first attempt has deleted
		return nil, err
	}
	cadence.Sleep(o.ctx, maxCopyAge)
	return nil, nil
}

func (o *op) purgeQueue(in *queueRequest) (any, error) {
	q, err := o.open(in.QueueURL, current)
	if err != nil {
		return nil, err
	}
	count, err := call(o, o.cfg.API.PurgeGroup, &waystationv1.PurgeGroupRequest{Group: q.name})
	if err == nil {
		_, err = call(o, o.cfg.API.PurgeGroup, &waystationv1.PurgeGroupRequest{Group: q.name, Mark: count.GetMark()})
	}
	return nil, err
}

type urlRequest struct{ QueueName, QueueOwnerAWSAccountID string }

func (o *op) getQueueURL(in *urlRequest) (any, error) {
	if in.QueueName == "" {
		return nil, missing("QueueName")
	}
	if _, err := o.openAt(address{in.QueueOwnerAWSAccountID, in.QueueName}, recent); err != nil {
		return nil, err
	}
	return &urlAnswer{o.urlOf(in.QueueName)}, nil
}

type listRequest struct {
	QueueURL, QueueNamePrefix, NextToken string
	MaxResults                           *int
}

type listAnswer struct {
	QueueURLs []string `json:"QueueUrls" query:"QueueUrl"`
	NextToken string
}

func (o *op) listQueues(in *listRequest) (any, error) {
	if err := o.enterOwn(); err != nil {
		return nil, err
	}
	return o.listPage(in, func(q *queue) bool { return strings.HasPrefix(q.name, in.QueueNamePrefix) })
}

// listPage returns the URLs of the wanted queues. As in SQS, only a request with MaxResults gets a token for the next page.
func (o *op) listPage(in *listRequest, wanted func(*queue) bool) (*listAnswer, error) {
	limit, err := optionalInt("MaxResults", in.MaxResults, maxListed, 1, maxListed, "MaxResults must be an integer between 1 and 1000.")
	if err != nil {
		return nil, err
	}
	after, err := base64.StdEncoding.DecodeString(in.NextToken)
	if err != nil {
		return nil, invalid("Invalid NextToken value.")
	}
	queues, err := o.queues(wanted)
	if err != nil {
		return nil, err
	}
	out := &listAnswer{}
	queues = slices.DeleteFunc(queues, func(q *queue) bool { return q.name <= string(after) })
	for _, q := range queues[:min(limit, len(queues))] {
		out.QueueURLs = append(out.QueueURLs, o.urlOf(q.name))
	}
	if len(queues) > limit && in.MaxResults != nil {
		out.NextToken = base64.StdEncoding.EncodeToString([]byte(queues[limit-1].name))
	}
	return out, nil
}

// queues returns the wanted queues among those that the caller may see, sorted by name.
func (o *op) queues(wanted func(*queue) bool) (list []*queue, err error) {
	answer, err := call(o, o.cfg.API.ListGroups, &waystationv1.ListGroupsRequest{})
	for _, g := range answer.GetGroups() {
		if q := queueOf(g); q != nil && wanted(q) {
			list = append(list, q)
		}
	}
	return list, err
}

// visibleOf returns the number of visible messages, which includes those that are backing off.
func visibleOf(n *waystationv1.GroupCounts) uint64 { return n.GetWaiting() + n.GetBackingOff() }

// count fails rather than leave out a partition, because a program may take a low number for an empty queue.
func (o *op) count(q *queue) (n *waystationv1.GroupCounts, err error) {
	err = o.retry(func() error {
		answer, err := o.cfg.API.ListGroups(o.ctx, &waystationv1.ListGroupsRequest{Counts: true, Name: q.name}) // the other calls with counts cache them for seconds
		if err != nil {
			return err
		}
		if len(answer.GetUnanswered()) > 0 {
			return refusalOf(&waystationv1.Error{Code: codeUnavailable, Message: "some partitions have not counted their messages", RetryAfterMs: 500})
		}
		for _, g := range answer.GetGroups() {
			if g.GetName() == q.name {
				n = g.GetCounts()
				return nil
			}
		}
		return refusalOf(&waystationv1.Error{Code: codeDenied, Message: "the key may not count the messages of " + q.name})
	})
	return n, err
}
