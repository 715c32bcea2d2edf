package sqs

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/waystation/waystation/integrations/sqs/awswire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// labelPrefix begins the names of this package's labels. An attribute's label continues with the attribute's name.
const labelPrefix = "sqs."

// The attributes of a queue.
const (
	attrARN          = "QueueArn"
	attrCreated      = "CreatedTimestamp"
	attrModified     = "LastModifiedTimestamp"
	attrVisible      = "ApproximateNumberOfMessages"
	attrInFlight     = "ApproximateNumberOfMessagesNotVisible"
	attrDelayed      = "ApproximateNumberOfMessagesDelayed"
	attrDelay        = "DelaySeconds"
	attrMaxSize      = "MaximumMessageSize"
	attrRetention    = "MessageRetentionPeriod"
	attrWait         = "ReceiveMessageWaitTimeSeconds"
	attrVisibility   = "VisibilityTimeout"
	attrPolicy       = "Policy"
	attrRedrive      = "RedrivePolicy"
	attrRedriveAllow = "RedriveAllowPolicy"
	attrKMSKey       = "KmsMasterKeyId"
	attrKMSReuse     = "KmsDataKeyReusePeriodSeconds"
	attrManagedSSE   = "SqsManagedSseEnabled"
	attrFIFO         = "FifoQueue"
	attrByContent    = "ContentBasedDeduplication"
	attrScope        = "DeduplicationScope"
	attrThroughput   = "FifoThroughputLimit"
)

// The limits of SQS that clients depend on.
const (
	maxBatch             = 10
	maxMessageBytes      = 1 << 20
	maxDelaySeconds      = 15 * 60
	maxWaitSeconds       = 20
	maxVisibilitySeconds = 12 * 3600
)

// rule describes an attribute that can be set. The attribute is a number if it has a maximum.
type rule struct {
	name, fallback string
	least, most    int
	choices        []string
	fifoOnly       bool
}

var rules = []rule{
	{name: attrDelay, fallback: "0", most: maxDelaySeconds},
	{name: attrMaxSize, fallback: "1048576", least: 1 << 10, most: maxMessageBytes},
	{name: attrWait, fallback: "0", most: maxWaitSeconds},
	{name: attrVisibility, fallback: "30", most: maxVisibilitySeconds},
	{name: attrRetention, fallback: "345600", least: 1, most: 365 * 24 * 3600}, // the range of a group's time to live
	{name: attrByContent, fallback: "false", choices: []string{"true", "false"}, fifoOnly: true},
	{name: attrFIFO, fallback: "true", choices: []string{"true", "false"}, fifoOnly: true},
	{name: attrScope, fallback: "queue", choices: []string{"queue", "messageGroup"}, fifoOnly: true},
	{name: attrThroughput, fallback: "perQueue", choices: []string{"perQueue", "perMessageGroupId"}, fifoOnly: true},
	{name: attrManagedSSE, choices: []string{"true", "false"}},
	{name: attrKMSReuse, least: 60, most: 24 * 3600},
	{name: attrKMSKey},
	{name: attrPolicy},
	{name: attrRedrive},
	{name: attrRedriveAllow},
}

// unencrypted has the true values of the attributes for encryption, because a node encrypts nothing on disk. Templates may set others.
var unencrypted = map[string]string{attrManagedSSE: "false", attrKMSKey: "", attrKMSReuse: ""}

// ruleOf returns the zero rule for an attribute that cannot be set.
func ruleOf(name string) rule {
	if i := slices.IndexFunc(rules, func(r rule) bool { return r.name == name }); i >= 0 {
		return rules[i]
	}
	return rule{}
}

// attribute returns a stored attribute or its default, or else "".
func (q *queue) attribute(name string) string {
	if name == attrRetention {
		return strconv.FormatInt(q.settings.GetTimeToLive().GetSeconds(), 10)
	}
	return cmp.Or(q.settings.GetLabels()[labelPrefix+name], ruleOf(name).fallback)
}

// number returns a numeric attribute. A label may have been changed natively, so a value that is not allowed counts as absent.
func (q *queue) number(name string) int {
	r := ruleOf(name)
	n, err := strconv.Atoi(q.attribute(name))
	if err != nil || n < r.least || n > r.most {
		n, _ = strconv.Atoi(r.fallback)
	}
	return n
}

// has reports whether an attribute has a value. The spacing of JSON and the order of its keys do not count.
func (q *queue) has(name, value string) bool {
	var stored, given map[string]any
	if json.Unmarshal([]byte(q.attribute(name)), &stored) != nil || json.Unmarshal([]byte(value), &given) != nil {
		return value == q.attribute(name) || name == attrScope && value == q.scope()
	}
	return reflect.DeepEqual(stored, given)
}

func unixNow() string { return strconv.FormatInt(time.Now().Unix(), 10) }

// settingsOf returns the change of a group that stores checked attributes.
func settingsOf(values map[string]string) *waystationv1.GroupSettings {
	s := &waystationv1.GroupSettings{Labels: map[string]string{labelPrefix + attrModified: unixNow()}}
	for name, value := range values {
		seconds, _ := strconv.ParseInt(value, 10, 64) // used only for numbers
		switch name {
		case attrRetention:
			s.TimeToLive = &durationpb.Duration{Seconds: seconds}
			continue
		case attrVisibility: // for native workers; a receive gives its own length
			s.Lease = &durationpb.Duration{Seconds: min(max(seconds, 1), 3600)}
		}
		s.Labels[labelPrefix+name] = value
	}
	return s
}

// checkAttributes returns the attributes in their stored form. An empty value removes an attribute.
func (o *op) checkAttributes(q *queue, given map[string]string) (map[string]string, error) {
	values := map[string]string{}
	for _, spelling := range slices.Sorted(maps.Keys(given)) {
		name := strings.TrimSpace(spelling)
		value, err := o.checkAttribute(q, name, given[spelling])
		if err != nil {
			return nil, err
		}
		values[name] = value
	}
	if values[attrKMSKey] != "" && values[attrManagedSSE] == "true" {
		return nil, awswire.Errorf(awswire.InvalidAttributeName, "You can use one type of server-side encryption (SSE) at one time. You can either enable KMS SSE or SQS SSE.")
	}
	maps.DeleteFunc(values, func(name, _ string) bool { _, is := unencrypted[name]; return is })
	return values, nil
}

func (o *op) checkAttribute(q *queue, name, value string) (string, error) {
	r := ruleOf(name)
	switch {
	case !q.fifo && (name == attrScope || name == attrThroughput):
		return "", awswire.Errorf(awswire.InvalidAttributeName, "You can specify the %s only when FifoQueue is set to true.", name)
	case r.name == "" || r.fifoOnly && !q.fifo:
		return "", unknownAttribute(name)
	case name == attrFIFO && strings.EqualFold(value, "false"):
		return "", awswire.Errorf(awswire.InvalidAttributeValue, "Invalid value for the parameter FifoQueue. Reason: Modifying queue type is not supported.")
	case r.most != 0:
		if n, err := strconv.Atoi(value); err == nil && n >= r.least && n <= r.most {
			return strconv.Itoa(n), nil
		}
	case r.choices != nil:
		if i := slices.IndexFunc(r.choices, func(c string) bool { return strings.EqualFold(c, value) }); i >= 0 {
			return r.choices[i], nil
		}
	case !isText(value):
	case value == "" || name == attrKMSKey:
		return value, nil
	case name == attrRedrive:
		return o.checkRedrivePolicy(q, value)
	case name == attrRedriveAllow:
		return value, checkAllowPolicy(value)
	case json.Unmarshal([]byte(value), new(map[string]any)) == nil: // the policy
		return value, nil
	}
	return "", awswire.Errorf(awswire.InvalidAttributeValue, "Invalid value for the parameter %s.", name)
}

func unknownAttribute(name string) error {
	return awswire.Errorf(awswire.InvalidAttributeName, "Unknown Attribute %.256s.", name)
}

type setRequest struct {
	QueueURL   string
	Attributes map[string]string `query:"Attribute"`
}

func (o *op) setAttributes(in *setRequest) (any, error) {
	q, err := o.open(in.QueueURL, current)
	if err != nil {
		return nil, err
	}
	if len(in.Attributes) == 0 {
		return nil, missing("Attribute.Name")
	}
	values, err := o.checkAttributes(q, in.Attributes)
	if err = cmp.Or(err, q.checkScope(values[attrScope])); err == nil {
		_, err = o.update(o.cfg.API, q, settingsOf(values))
	}
	return nil, err
}

type getRequest struct {
	QueueURL       string
	AttributeNames []string `query:"AttributeName"`
}

type getAnswer struct {
	Attributes map[string]string `query:"Attribute"`
}

func (o *op) getAttributes(in *getRequest) (any, error) {
	q, err := o.open(in.QueueURL, current)
	if err != nil {
		return nil, err
	}
	values := map[string]string{
		attrARN: o.arnOf(q.name), attrCreated: q.attribute(attrCreated), attrModified: q.attribute(attrModified),
		attrVisible: "", attrInFlight: "", attrDelayed: "",
	}
	for _, r := range rules {
		if values[r.name] = q.attribute(r.name); r.fifoOnly && !q.fifo {
			values[r.name] = ""
		}
	}
	maps.Copy(values, unencrypted)
	if q.fifo {
		values[attrScope] = q.scope()
	}
	if o.cfg.ContentLimit != nil {
		values[attrMaxSize] = strconv.Itoa(min(q.number(attrMaxSize), o.cfg.ContentLimit(o.space)))
	}
	for _, name := range in.AttributeNames {
		if _, known := values[name]; !known && name != "All" {
			return nil, unknownAttribute(name)
		}
	}
	wanted := func(name string) bool {
		return slices.Contains(in.AttributeNames, name) || slices.Contains(in.AttributeNames, "All")
	}
	if wanted(attrVisible) || wanted(attrInFlight) || wanted(attrDelayed) {
		switch n, err := o.count(q); {
		case err == nil:
			values[attrVisible], values[attrInFlight], values[attrDelayed] = decimal(visibleOf(n)), decimal(n.GetInFlight()), decimal(n.GetDelayed()-n.GetBackingOff())
		case !hasCode(err, codeDenied): // frameworks ask for all attributes, even with a key that may only send
			return nil, err
		}
	}
	maps.DeleteFunc(values, func(name, value string) bool { return value == "" || !wanted(name) })
	return &getAnswer{values}, nil
}

func decimal(n uint64) string { return strconv.FormatUint(n, 10) }
