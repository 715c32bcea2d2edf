package sqs_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestQueuesAreCreatedListedAndDeleted(t *testing.T) {
	withNode(t, func(c *client) {
		testkit.Must(c.native.CreateGroup(c.admin, &waystationv1.CreateGroupRequest{Name: "jobs-native"}))
		url := c.create("jobs", "VisibilityTimeout", "45")
		testkit.Equal(c.t, "URL", url, endpoint+"/000000000000/jobs")
		testkit.Equal(c.t, "URL of the same request", c.create("jobs", "VisibilityTimeout", "45", "DelaySeconds", "0"), url)
		c.refused("CreateQueue", args{"QueueName": "jobs", "Attributes": texts{"VisibilityTimeout": "46"}}, "QueueNameExists", "attribute VisibilityTimeout")
		c.refused("CreateQueue", args{"QueueName": "jobs-native"}, "QueueNameExists", "not a queue")
		c.refused("DeleteQueue", args{"QueueUrl": "jobs-native"}, "QueueDoesNotExist")
		upper, fifo := c.create("Jobs"), c.create("jobs.fifo")

		c.want(c.do("ListQueues", args{"QueueNamePrefix": "jobs"}), "QueueUrls", "["+url+" "+fifo+"]")
		page := c.do("ListQueues", args{"MaxResults": 2})
		c.want(page, "QueueUrls", "["+upper+" "+url+"]")
		c.want(c.do("ListQueues", args{"MaxResults": 2, "NextToken": page["NextToken"]}), "QueueUrls", "["+fifo+"]", "NextToken", "")

		c.send(url, "old", "older")
		c.receive(upper, "")
		old := c.receive(url, "old older", "VisibilityTimeout", 0)[0]
		c.do("DeleteQueue", args{"QueueUrl": url})
		c.refused("GetQueueUrl", args{"QueueName": "jobs"}, "QueueDoesNotExist")
		c.refused("SendMessage", args{"QueueUrl": url, "MessageBody": "lost"}, "QueueDoesNotExist")
		c.receive(c.create("jobs"), "")
		c.refused("DeleteMessage", about(url, old), "ReceiptHandleIsInvalid")
	})
}

func TestAttributesAreStoredAndChecked(t *testing.T) {
	withNode(t, func(c *client) {
		url, fifo := c.create("jobs"), c.create("jobs.fifo")
		c.want(c.attributes(url), "QueueArn", arn("jobs"), "MessageRetentionPeriod", "345600", "SqsManagedSseEnabled", "false", "FifoQueue", "", "KmsDataKeyReusePeriodSeconds", "")
		c.want(c.attributes(fifo), "FifoQueue", "true", "DeduplicationScope", "queue")
		c.do("SetQueueAttributes", args{"QueueUrl": url, "Attributes": texts{"VisibilityTimeout": "43200", "MessageRetentionPeriod": "1209600", "KmsMasterKeyId": "k"}})
		c.want(c.attributes(url), "VisibilityTimeout", "43200", "MessageRetentionPeriod", "1209600", "SqsManagedSseEnabled", "false", "KmsMasterKeyId", "", "KmsDataKeyReusePeriodSeconds", "")
		c.refused("GetQueueAttributes", args{"QueueUrl": url, "AttributeNames": []string{"Colour"}}, "Unknown Attribute Colour.")
		c.create("closed", "RedriveAllowPolicy", `{"redrivePermission":"denyAll"}`)
		for _, x := range [][3]string{
			{"VisibilityTimeout", "43201", "Invalid value for the parameter VisibilityTimeout."},
			{"DelaySeconds", "soon", "InvalidAttributeValue"},
			{"Policy", "[", "InvalidAttributeValue"},
			{"FifoQueue", "true", "Unknown Attribute FifoQueue."},
			{"QueueArn", "mine", "Unknown Attribute QueueArn."},
			{"RedrivePolicy", redrive("absent", 1), "does not exist"},
			{"RedrivePolicy", redrive("jobs.fifo", 1), "same type"},
			{"RedrivePolicy", redrive("jobs", 0), "maxReceiveCount"},
			{"RedrivePolicy", redrive("closed", 1), "RedriveAllowPolicy"},
		} {
			c.refused("SetQueueAttributes", args{"QueueUrl": url, "Attributes": texts{x[0]: x[1]}}, x[2])
		}
		for _, name := range []string{"", "a/b", "plain.fifo", strings.Repeat("a", 81)} {
			c.refused("CreateQueue", args{"QueueName": name}, "InvalidParameterValue")
		}
	})
}

func TestTagsAndPermissions(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.do("CreateQueue", args{"QueueName": "jobs", "tags": texts{"team": "a", "empty": ""}}).at("QueueUrl")
		c.do("TagQueue", args{"QueueUrl": url, "Tags": texts{"Team": `""`, "gone": "soon"}})
		c.do("UntagQueue", args{"QueueUrl": url, "TagKeys": []string{"gone", "absent"}})
		c.want(c.do("ListQueueTags", args{"QueueUrl": url}), "Tags", `map[Team:"" empty: team:a]`)

		permission := args{"QueueUrl": url, "Label": "friends", "AWSAccountIds": []string{"111111111111"}, "Actions": []string{"SendMessage"}}
		c.do("AddPermission", permission)
		c.refused("AddPermission", permission, "Already exists.")
		if policy := c.attributes(url).at("Policy"); !strings.Contains(policy, `"Action":"SQS:SendMessage"`) {
			c.t.Errorf("the policy is %s", policy)
		}
		c.do("RemovePermission", permission)
		c.want(c.attributes(url), "Policy", "")
		c.refused("RemovePermission", permission, "can't find label.")
	})
}

func TestPurgeRemovesMessagesAndTheirIDs(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs.fifo")
		c.send(url, "a1", "a2")
		held := c.receive(url, "a1", "MaxNumberOfMessages", 1)[0]
		for range 2 {
			c.do("PurgeQueue", args{"QueueUrl": url})
			c.receive(url, "")
			c.send(url, "a1", "a1")
			c.want(c.receive(url, "a1")[0], "Attributes/MessageDeduplicationId", held.at("Attributes/MessageDeduplicationId"))
		}
		c.do("DeleteMessage", about(url, held))
	})
}

func TestRetentionDeletesMessages(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs", "MessageRetentionPeriod", "5")
		c.send(url, "a")
		pass(6 * time.Second)
		c.receive(url, "")
		c.counts(url, "0", "0", "0")
	})
}

func TestAccountsAreNamespaces(t *testing.T) {
	withNode(t, func(c *client) {
		testkit.Must(c.native.CreateNamespace(c.admin, &waystationv1.CreateNamespaceRequest{Name: "team"}))
		signedBy := func(id string) *client {
			return c.with("Authorization", "AWS4-HMAC-SHA256 Credential="+id+"/20000101/eu-west-1/sqs/aws4_request, SignedHeaders=host, Signature=00")
		}
		theirs, ours := signedBy("team").create("jobs"), signedBy("nobody").create("jobs")
		testkit.Prints(c.t, "URLs", endpoint+"/team/jobs "+endpoint+"/000000000000/jobs", theirs, ours)
		c.want(signedBy("nobody").attributes(theirs), "QueueArn", "arn:aws:sqs:eu-west-1:team:jobs")
		c.refused("SetQueueAttributes", args{"QueueUrl": theirs, "Attributes": texts{"RedrivePolicy": redrive("jobs", 1)}}, "does not exist")
		c.refused("SendMessage", args{"QueueUrl": endpoint + "/absent/jobs", "MessageBody": "a"}, "QueueDoesNotExist")

		c.withKey("default-admin", &waystationv1.Grant{Allow: []string{"admin"}}).refused("SendMessage", args{"QueueUrl": theirs, "MessageBody": "a"}, "AccessDenied")
		c.admin = metadata.AppendToOutgoingContext(c.admin, "waystation-namespace", "team")
		c.withKey("sender", &waystationv1.Grant{Allow: []string{"publish"}}).send("https://sqs.us-east-1.amazonaws.com/123456789012/jobs", "moved")
		c.receive(ours, "")
		c.want(c.receive(theirs, "moved")[0], "Attributes/SenderId", "sender")
	})
}

func TestKeysNeedOnlyTheirOwnPermission(t *testing.T) {
	withNode(t, func(c *client) {
		dead := c.create("dead")
		url := c.create("jobs", "RedrivePolicy", redrive("dead", 1))
		sender := c.withKey("sender", &waystationv1.Grant{Allow: []string{"publish"}, Repos: []string{"sqs/jobs/*"}})
		worker := c.withKey("worker", &waystationv1.Grant{Allow: []string{"work"}, Groups: []string{"jobs"}})
		for _, k := range []*client{sender, worker} {
			c.want(k.do("GetQueueUrl", args{"QueueName": "jobs"}), "QueueUrl", url)
			testkit.Equal(c.t, "URL", k.create("jobs"), url)
			k.refused("CreateQueue", args{"QueueName": "other"}, "AccessDenied")
			k.refused("PurgeQueue", args{"QueueUrl": url}, "AccessDenied")
			k.refused("GetQueueUrl", args{"QueueName": "dead"}, "AccessDenied")
		}
		sender.send(url, "a", "b")
		c.want(sender.attributes(url), "VisibilityTimeout", "30", "ApproximateNumberOfMessages", "")
		sender.refused("ReceiveMessage", args{"QueueUrl": url}, "AccessDenied")
		worker.refused("SendMessageBatch", batch(url, "c"), "AccessDenied")
		worker.counts(url, "2", "0", "0")

		list := worker.receive(url, "a b")
		sender.refused("DeleteMessage", about(url, list[0]), "AccessDenied")
		worker.do("DeleteMessage", about(url, list[0]))
		worker.do("ChangeMessageVisibility", hide(url, list[1], 0))
		worker.receive(url, "")
		c.receive(dead, "b")
	})
}

func TestQueryProtocolHasTheNamesOfSQS(t *testing.T) {
	withNode(t, func(c *client) {
		for _, x := range [][2]string{
			{"Action=CreateQueue&QueueName=jobs&Attribute.1.Name=DelaySeconds&Attribute.1.Value=0&Tag.1.Key=k&Tag.1.Value=v", "/000000000000/jobs</QueueUrl>"},
			{"Action=ListQueueTags&QueueUrl=jobs", "<Tag><Key>k</Key><Value>v</Value></Tag>"},
			{"Action=ListQueues", "<ListQueuesResult><QueueUrl>"},
			{"Action=SendMessageBatch&QueueUrl=jobs&SendMessageBatchRequestEntry.1.Id=x&SendMessageBatchRequestEntry.1.MessageBody=a" +
				"&SendMessageBatchRequestEntry.1.MessageAttribute.1.Name=n&SendMessageBatchRequestEntry.1.MessageAttribute.1.Value.DataType=Binary" +
				"&SendMessageBatchRequestEntry.1.MessageAttribute.1.Value.BinaryValue=AAE%3D", "<SendMessageBatchResultEntry><Id>x</Id><MessageId>"},
			{"Action=ReceiveMessage&QueueUrl=jobs&MessageAttributeName.1=n", "<MessageAttribute><Name>n</Name><Value><DataType>Binary</DataType><BinaryValue>AAE="},
			{"Action=DeleteMessageBatch&QueueUrl=jobs&DeleteMessageBatchRequestEntry.1.Id=x&DeleteMessageBatchRequestEntry.1.ReceiptHandle=h", "<BatchResultErrorEntry><Id>x</Id><SenderFault>true"},
			{"Action=PurgeQueue&QueueUrl=absent", "for this wsdl version"},
			{"Action=Dance", "InvalidAction"},
		} {
			got := string(c.post(c.t.Context(), http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}, []byte(x[0])))
			if !strings.Contains(got, x[1]) {
				c.t.Errorf("%s: got %s, want %s in it", x[0], got, x[1])
			}
		}
	})
}
