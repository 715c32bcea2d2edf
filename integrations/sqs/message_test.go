package sqs_test

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func text(dataType, value string) args { return args{"DataType": dataType, "StringValue": value} }

// The expected digests are answers of AWS.
func TestDigestsAreThoseOfSQS(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs")
		trace := "Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad8;Sampled=1"
		sent := c.do("SendMessage", args{
			"QueueUrl": url, "MessageBody": "msg", "MessageSystemAttributes": args{"AWSTraceHeader": text("String", trace)},
			"MessageAttributes": args{"Help.Me": text("String", "Me"), "Hello": text("String", "There"), "General": text("String", "Kenobi")},
		})
		c.want(sent, "MD5OfMessageBody", "6e2baaf3b97dbeef01c0043275f9a0e7", "MD5OfMessageAttributes", "4c360f3fdafd970e05fae2f149d997f5",
			"MD5OfMessageSystemAttributes", "5ae4d5d7636402d80f4eb6d213245a88", "SequenceNumber", "")
		for pattern, digest := range map[string]string{
			"All": sent.at("MD5OfMessageAttributes"), "Hel.*": "83fee93c1bcd8b9a5a923ffacdc636c7", "Hello": "a311262e065454b75da111d535b8dacd", "Help": "",
		} {
			m := c.receive(url, "msg", "VisibilityTimeout", 0, "MessageAttributeNames", []string{pattern}, "AttributeNames", []string{"AWSTraceHeader"})[0]
			c.want(m, "MessageId", sent.at("MessageId"), "MD5OfBody", sent.at("MD5OfMessageBody"), "MD5OfMessageAttributes", digest, "Attributes", "map[AWSTraceHeader:"+trace+"]")
		}

		url = c.create("binary")
		binary := args{"DataType": "Binary", "BinaryValue": []byte("traceparent\x1e00-774062d6c37081a5a0b9b5b88e30627c-2d2482211f6489da-01")}
		c.with("X-Amzn-Trace-Id", trace).do("SendMessage", args{"QueueUrl": url, "MessageBody": "a", "MessageAttributes": args{"attr1": binary}})
		c.want(c.receive(url, "a")[0], "MD5OfMessageAttributes", "8cbe4db156db8a94db8b801b7addb984", "Attributes/AWSTraceHeader", trace)
	})
}

func TestLargeAttributesSurviveAMove(t *testing.T) {
	withNode(t, func(c *client) {
		dead := c.create("dead")
		url := c.create("jobs", "RedrivePolicy", redrive("dead", 1))
		for _, size := range []int{12_000, 500_000} {
			large := strings.Repeat(`"`, size)
			sent := c.do("SendMessage", args{"QueueUrl": url, "MessageBody": "a", "MessageAttributes": args{
				"large": text("String", large), "n": text("Number.int", "007"), "b": args{"DataType": "Binary.png", "BinaryValue": []byte{0, 255}},
			}})
			c.receive(url, "a", "VisibilityTimeout", 0)
			c.receive(url, "")
			c.want(c.receive(dead, "a")[0], "MessageId", sent.at("MessageId"), "MD5OfMessageAttributes", sent.at("MD5OfMessageAttributes"), "MessageAttributes/large/StringValue", large)
		}
	})
}

func TestBadMessagesAreRefused(t *testing.T) {
	withNode(t, func(c *client) {
		url, fifo := c.create("jobs", "MaximumMessageSize", "1024"), c.create("jobs.fifo", "ContentBasedDeduplication", "false")
		for want, in := range map[string]args{
			"parameter MessageBody":     {"MessageBody": ""},
			"InvalidMessageContents":    {"MessageBody": "\x01"},
			"shorter than 1024 bytes":   {"MessageBody": strings.Repeat("a", 1024), "MessageAttributes": args{"a": text("String", "b")}},
			"DelaySeconds":              {"MessageBody": "a", "DelaySeconds": 901},
			"MessageGroupId is invalid": {"MessageBody": "a", "MessageGroupId": "a b"},
			"reserved":                  {"MessageBody": "a", "MessageAttributes": args{"aws.id": text("String", "b")}},
			"non-empty value":           {"MessageBody": "a", "MessageAttributes": args{"a": text("Binary", "b")}},
			"to a number":               {"MessageBody": "a", "MessageAttributes": args{"a": text("Number", "b")}},
			"type prefixes":             {"MessageBody": "a", "MessageAttributes": args{"a": text("Text", "b")}},
		} {
			in["QueueUrl"] = url
			c.refused("SendMessage", in, want)
		}
		c.refused("SendMessage", args{"QueueUrl": fifo, "MessageBody": "a"}, "parameter MessageGroupId")
		c.refused("SendMessageBatch", batch(fifo, "a"), "ContentBasedDeduplication")
		c.refused("SendMessageBatch", batch(url), "EmptyBatchRequest")
		c.refused("SendMessageBatch", batch(url, strings.Split("abcdefghijk", "")...), "You have sent 11.")
		c.refused("SendMessageBatch", batch(url, strings.Repeat("a", 1<<20), "b"), "You have sent 1048577 bytes.")
		c.refused("DeleteMessageBatch", args{"QueueUrl": url, "Entries": []args{{"Id": "a"}, {"Id": "a"}}}, "Id a repeated.")
		c.refused("ReceiveMessage", args{"QueueUrl": url, "WaitTimeSeconds": 21}, "WaitTimeSeconds")

		out := c.do("SendMessageBatch", batch(url, "a", "\x01", "c"))
		testkit.Prints(c.t, "entries", "0 2 / 1 InvalidMessageContents", column(out.list("Successful"), "Id"), "/", column(out.list("Failed"), "Id"), column(out.list("Failed"), "Code"))
		c.receive(url, "a c")
	})
}

func TestVisibilityInAStandardQueue(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs", "VisibilityTimeout", "5")
		c.send(url, "a", "b")
		c.do("SendMessage", args{"QueueUrl": url, "MessageBody": "late", "DelaySeconds": 3})
		c.counts(url, "2", "0", "1")
		first := c.receive(url, "a b")
		c.counts(url, "0", "2", "1")
		c.do("ChangeMessageVisibility", hide(url, first[0], 3600))
		c.do("DeleteMessage", about(url, c.receive(url, "late", "WaitTimeSeconds", 20)[0]))
		second := c.receive(url, "b", "WaitTimeSeconds", 20)[0]
		c.want(second, "Attributes/ApproximateReceiveCount", "2")

		c.do("ChangeMessageVisibility", hide(url, first[1], 0)) // an old handle acts on the present receive
		c.receive(url, "b")
		for range 2 {
			c.do("DeleteMessage", about(url, first[1]))
		}
		c.refused("ChangeMessageVisibility", hide(url, second, 1), "Message does not exist")
		c.receive(url, "", "WaitTimeSeconds", 20)
		out := c.do("ChangeMessageVisibilityBatch", args{"QueueUrl": url, "Entries": []args{
			{"Id": "bad", "ReceiptHandle": "x", "VisibilityTimeout": 0}, {"Id": "good", "ReceiptHandle": first[0]["ReceiptHandle"], "VisibilityTimeout": 0},
		}})
		testkit.Prints(c.t, "entries", "good bad", column(out.list("Successful"), "Id"), column(out.list("Failed"), "Id"))
		c.receive(url, "a")
	})
}

func TestDamagedAndForeignHandlesAreRefused(t *testing.T) {
	withNode(t, func(c *client) {
		url, other := c.create("jobs"), c.create("other")
		c.send(url, "a")
		m := c.receive(url, "a")[0]
		c.refused("DeleteMessage", about(other, m), "ReceiptHandleIsInvalid")
		handle := m.at("ReceiptHandle")
		for i := range handle {
			for _, damaged := range []string{handle[:i] + string(handle[i]^1) + handle[i+1:], handle[:i] + handle[i+1:]} {
				c.refused("DeleteMessage", args{"QueueUrl": url, "ReceiptHandle": damaged}, "ReceiptHandleIsInvalid")
			}
		}
		c.counts(url, "0", "1", "0")
	})
}

func TestFIFOQueueKeepsEachGroupInOrder(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs.fifo", "VisibilityTimeout", "5")
		sent := c.send(url, "a1", "A1", "a2", "a1", "a3")
		c.want(sent[3], "MessageId", sent[0].at("MessageId"), "SequenceNumber", sent[0].at("SequenceNumber"))
		list := c.receive(url, "a1 a2 a3 A1")
		c.want(list[1], "MessageId", sent[2].at("MessageId"), "Attributes/SequenceNumber", sent[2].at("SequenceNumber"), "Attributes/MessageGroupId", "a")
		c.send(url, "a4")
		c.receive(url, "")

		c.do("DeleteMessageBatch", args{"QueueUrl": url, "Entries": []args{
			{"Id": "x", "ReceiptHandle": list[3]["ReceiptHandle"]}, {"Id": "y", "ReceiptHandle": list[1]["ReceiptHandle"]},
		}})
		again := c.receive(url, "a1", "WaitTimeSeconds", 20, "MaxNumberOfMessages", 1)[0]
		c.refused("DeleteMessage", about(url, list[0]), "has expired")
		c.refused("ChangeMessageVisibility", hide(url, list[0], 0), "has expired")
		c.do("DeleteMessage", about(url, again))
		c.receive(url, "a3 a4")
	})
}

func TestFirstMessageWithADeduplicationIDWins(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs.fifo")
		for _, body := range []string{"first", "second"} {
			c.do("SendMessage", args{"QueueUrl": url, "MessageBody": body, "MessageGroupId": "g", "MessageDeduplicationId": "x"})
		}
		c.receive(url, "first")
	})
}

func TestDeduplicationLastsFiveMinutes(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs.fifo")
		c.send(url, "a")
		pass(299 * time.Second)
		c.send(url, "a")
		c.counts(url, "1", "0", "0")
		pass(2 * time.Second)
		c.send(url, "a")
		c.receive(url, "a a")
	})
}

func TestEveryMessageGroupIsItsOwnRepository(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs.fifo", "DeduplicationScope", "messageGroup")
		groups := []string{"a", "A", "a/", "a/../a", "*", "!a", "a~unordered-" + strings.Repeat("0", 32)}
		for _, group := range groups {
			c.do("SendMessage", args{"QueueUrl": url, "MessageBody": "same", "MessageGroupId": group})
			c.want(c.receive(url, "same")[0], "Attributes/MessageGroupId", group)
		}
	})
}

func TestNativeClientsShareAQueue(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs.fifo")
		c.do("SendMessage", args{"QueueUrl": url, "MessageBody": "hello", "MessageGroupId": "g", "MessageAttributes": args{"s": text("String", "x"), "n": text("Number", "1")}})
		p := testkit.Must(c.native.Pull(c.t.Context(), &waystationv1.PullRequest{Group: "jobs.fifo"})).GetDeliveries()[0].GetPacket()
		testkit.Prints(c.t, "packet", c.prefix("jobs.fifo")+"g hello map[aws.type.n:Number n:1 s:x]", p.GetRepoId(), string(p.GetContent()), p.GetMetadata())

		compress := func(content string) []byte {
			var b bytes.Buffer
			w := gzip.NewWriter(&b)
			w.Write([]byte(content))
			w.Close()
			return b.Bytes()
		}
		huge := compress(strings.Repeat("a", 5<<20))
		for i, x := range []struct {
			content        []byte
			compression    waystationv1.ContentEncoding
			body, encoding string
		}{
			{[]byte("plain"), waystationv1.ContentEncoding_IDENTITY, "plain", ""},
			{nil, waystationv1.ContentEncoding_IDENTITY, "", ""},
			{[]byte{0, 255}, waystationv1.ContentEncoding_IDENTITY, "AP8=", "base64"},
			{compress("small"), waystationv1.ContentEncoding_GZIP, "small", ""},
			{huge, waystationv1.ContentEncoding_GZIP, base64.StdEncoding.EncodeToString(huge), "gzip+base64"},
		} {
			testkit.Must(c.native.Publish(c.t.Context(), &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{
				RepoId: c.prefix("jobs.fifo") + string(rune('0'+i)), Content: x.content, ContentEncoding: x.compression,
				Metadata: texts{"branch": "main", "empty": "", "no name": "x", "aws.envelope": "json"},
			}}))
			c.want(c.receive(url, x.body)[0], "MessageAttributes/branch/StringValue", "main", "MessageAttributes/waystation.encoding/StringValue", x.encoding,
				"MessageAttributes/empty", "", "MessageAttributes/no name", "")
		}
	})
}

// The messages are in different partitions, and wait before the first receive.
func TestOldestMessagesAreReceivedFirst(t *testing.T) {
	withNode(t, func(c *client) {
		bodies := strings.Fields("a1 b1 c1 d1 e1 f1 g1 h1 i1 j1 k1 l1")
		for _, url := range []string{c.create("jobs"), c.create("jobs.fifo")} {
			for _, body := range bodies {
				c.send(url, body)
				pass(5 * time.Millisecond)
			}
			for _, body := range bodies {
				c.receive(url, body, "MaxNumberOfMessages", 1)
			}
		}
		url := c.create("groups.fifo")
		for _, body := range strings.Fields("a1 b1 c1 b2 a2 d1") {
			c.send(url, body)
			pass(5 * time.Millisecond)
		}
		c.receive(url, "a1 a2 b1", "MaxNumberOfMessages", 3, "VisibilityTimeout", 0)
		c.receive(url, "c1 d1 a1 a2 b1 b2")
	})
}

func TestMessageOfAStandardQueueIsCancelledByItsID(t *testing.T) {
	withNode(t, func(c *client) {
		url := c.create("jobs")
		id := c.send(url, "a", "b")[0].at("MessageId")
		pass(time.Hour)
		testkit.Must(c.native.CancelPacket(c.t.Context(), &waystationv1.CancelPacketRequest{RepoId: c.prefix("jobs") + "messages", PacketId: id}))
		c.receive(url, "b")
	})
}
