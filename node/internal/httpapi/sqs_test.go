package httpapi

import (
	"bufio"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/smithy-go/aws-http-auth/credentials"
	"github.com/aws/smithy-go/aws-http-auth/sigv4"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/integrations/sqs"
	"github.com/waystation/waystation/integrations/sqs/awswire"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/access/quota"
	"github.com/waystation/waystation/node/internal/api"
	"github.com/waystation/waystation/node/internal/api/apitest"
	"github.com/waystation/waystation/node/internal/console"
)

// fakeSQS records its calls. Its action Publish publishes as the caller, and PublishAsNode as the node.
type fakeSQS struct {
	h      *Handler
	calls  []sqs.Call
	during func()
}

func withFakeSQS(h *Handler) *fakeSQS {
	s := &fakeSQS{h: h, during: func() {}}
	h.protocols[0].Protocol.(*sqs.Protocol).Service = func() sqs.Performer { return s }
	return s
}

func (s *fakeSQS) Close() {}

func (s *fakeSQS) Do(ctx context.Context, c *sqs.Call) (any, error) {
	s.calls = append(s.calls, *c)
	s.during()
	var in struct{ Repo string }
	err := c.Request.Decode(&in)
	cfg, publish := sqs.ConfigFor(s.h.forIntegrations()), &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{RepoId: in.Repo, PacketId: "1"}}
	switch c.Request.Action {
	case "Publish":
		_, err = cfg.API.Publish(ctx, publish)
	case "PublishAsNode":
		_, err = cfg.Node.Publish(ctx, publish)
	}
	if err != nil {
		return nil, awswire.Errorf("Failed", "%v", err)
	}
	return &in, nil
}

func jsonRequest(t *testing.T, action, body string, headers ...string) *http.Request {
	return newRequest(t.Context(), "POST", "/", body, append(headers, "X-Amz-Target", "AmazonSQS."+action)...)
}

func formRequest(t *testing.T, path, body string, headers ...string) *http.Request {
	return newRequest(t.Context(), "POST", path, body, append(headers, "Content-Type", "application/x-www-form-urlencoded; charset=utf-8")...)
}

// wantAnswer serves a request, and matches the response's status, error header and body with a regular expression.
func wantAnswer(t *testing.T, h *Handler, r *http.Request, pattern string) http.Header {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	if got := fmt.Sprint(w.Code, " ", w.Header().Get("X-Amzn-Query-Error"), w.Body); !regexp.MustCompile("^" + pattern).MatchString(got) {
		t.Errorf("%s %s:\n got %.500s\nwant %s", r.Method, r.URL, got, pattern)
	}
	testkit.Equal(t, "reserved memory", h.bodyBudget.Used()+h.unverifiedBudget.Used()+h.wholeBudget.Used(), 0)
	return w.Header()
}

func TestSQSIsRecognisedBesideTheOtherRoutes(t *testing.T) {
	f := newFixture()
	h := newHandler(f.calls, Config{Listen: "127.0.0.1:0", Health: f.health, BodyBytes: 1 << 20, Console: console.Embedded()})
	withFakeSQS(h)
	get := func(path string, headers ...string) *http.Request {
		return newRequest(t.Context(), "GET", path, "", headers...)
	}
	const signature, inXML = "AWS4-HMAC-SHA256 Credential=x", "200 .*<AResult><Repo>r</Repo>"
	wantAnswer(t, h, jsonRequest(t, "A", `{"Repo":"r"}`), `200 {"Repo":"r"}`)
	for _, path := range []string{"/", "/000000000000/q", "/queue/q.fifo", "/shop/q/"} {
		wantAnswer(t, h, formRequest(t, path, "Action=A&Repo=r"), inXML)
		wantAnswer(t, h, formRequest(t, path+"?Action=A", "Repo=r"), inXML)
		wantAnswer(t, h, get(path+"?Action=A&Repo=r"), inXML)
	}
	wantAnswer(t, h, get("/shop/q", "Authorization", signature), "404 <UnknownOperationException>")
	wantAnswer(t, h, formRequest(t, "/repos/a", "hello"), "404 .*begin with /v1/")

	wantAnswer(t, h, get("/?x=1", "Authorization", signature), "200 (?i)<!doctype html")
	wantAnswer(t, h, get("/shop/q"), "404 .*no such route")
	wantAnswer(t, h, formRequest(t, "/a/b/c", "Action=A"), "404 .*no such route")
	wantAnswer(t, h, get("/v1/groups?Action=A"), "400 .*is not a parameter of this call")
	wantAnswer(t, h, get("/healthz?Action=A"), "400 .*is not a parameter of this call")
}

func TestSQSCallDescribesTheRequest(t *testing.T) {
	f := newFixture()
	s := withFakeSQS(f.http)
	wantAnswer(t, f.http, formRequest(t, "/shop/q", "Action=A"), "200")
	wantAnswer(t, f.http, jsonRequest(t, "A", "", "Authorization", "AWS4-HMAC-SHA256 Credential=shop/20260301/eu-west-1/sqs/aws4_request",
		"X-Forwarded-Host", "queue.example, inner", "X-Forwarded-Proto", "https", "X-Amzn-Trace-Id", "Root=1"), "200")
	wantAnswer(t, f.http, jsonRequest(t, "A", "", "Host", "localhost:8443", "X-Forwarded-Host", "localhost"), "200")
	for i := range s.calls {
		s.calls[i].Request = nil
	}
	testkit.Equal(t, "calls", s.calls, []sqs.Call{
		{Endpoint: "http://127.0.0.1", Path: "/shop/q", Region: "us-east-1"},
		{Endpoint: "https://queue.example", Path: "/", Region: "eu-west-1", AccessKeyID: "shop", TraceHeader: "Root=1"},
		{Endpoint: "http://localhost:8443", Path: "/", Region: "us-east-1"},
	})
}

func TestWebPagesCannotUseSQSWithoutAKey(t *testing.T) {
	f := newFixture()
	for _, h := range []*Handler{f.http, newHandler(f.calls, Config{Listen: "0.0.0.0:0", Health: f.health, BodyBytes: 1 << 20})} {
		s := withFakeSQS(h)
		for _, headers := range [][]string{
			{"Origin", "https://other.example"},
			{"Origin", "null"},
			{"Sec-Fetch-Site", "cross-site"},
			{"Host", "rebound.example", "Origin", "http://rebound.example"},
		} {
			wantAnswer(t, h, formRequest(t, "/", "Action=A", headers...), "403 .*<Code>AccessDenied<")
			wantAnswer(t, h, newRequest(t.Context(), "GET", "/a/q?Action=A", "", headers...), "403 .*<Code>AccessDenied<")
		}
		for _, headers := range [][]string{{"User-Agent", "Mozilla/5.0"}, {"Host", "rebound.example"}} { // an image, and a script after DNS rebinding
			wantAnswer(t, h, newRequest(t.Context(), "GET", "/?Action=A", "", headers...), "403 .*<Code>AccessDenied<")
		}
		testkit.Equal(t, "actions", len(s.calls), 0)
		wantAnswer(t, h, formRequest(t, "/", "Action=A", "User-Agent", "Mozilla/5.0 PowerShell"), "200")
	}
}

func TestSQSRefusalsAreInTheClientsProtocol(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := newFixture()
		withFakeSQS(f.http)
		wantAnswer(t, newHandler(nil, Config{Health: f.health}), jsonRequest(t, "A", ""), "503 ServiceUnavailable;Receiver.*is starting")
		wantAnswer(t, newHandler(nil, Config{Health: f.health}), formRequest(t, "/", "Action=A"), "503 .*<Code>ServiceUnavailable<")
		wantAnswer(t, f.http, jsonRequest(t, "A", "").WithContext(WithOverLimit(t.Context())), "503 .*connection limit")
		wantAnswer(t, f.http, formRequest(t, "/", "Action=A&Repo=%"), "400 .*<Code>MalformedQueryString<")
		wantAnswer(t, f.http, formRequest(t, "/", "Action=A&"+apikey.New()+"=%"), `400 .*wsk_…`)
		wantAnswer(t, f.http, jsonRequest(t, "A", strings.Repeat(" ", 12<<20+1)), "413 RequestEntityTooLarge")
		slow := jsonRequest(t, "A", "")
		slow.Body, slow.ContentLength = io.NopCloser(&trickle{6}), 100
		wantAnswer(t, f.http, slow, "408 RequestTimeout")
	})
}

func TestSQSBodyHoldsMemoryOnlyIfItIsLarge(t *testing.T) {
	f := newFixture()
	s := withFakeSQS(f.http)
	for _, x := range []struct{ size, stated, want int64 }{{200, 200, 0}, {200, -1, 0}, {100_000, 100_000, 300_000}} {
		s.during = func() { testkit.Equal(t, "bytes", f.http.bodyBudget.Used(), x.want) }
		r := jsonRequest(t, "A", "{}"+strings.Repeat(" ", int(x.size)-2))
		r.ContentLength = x.stated
		wantAnswer(t, f.http, r, "200")
	}
	s.during = func() {}
	defer testkit.Must(f.http.reserveBody(nil, f.http.bodyBudget.Limit()))()
	for body, want := range map[string]string{"{}": "", strings.Repeat(" ", 100_000): "RequestThrottled;Sender"} {
		w := httptest.NewRecorder()
		f.http.ServeHTTP(w, jsonRequest(t, "A", body))
		testkit.Equal(t, "while the memory is full", w.Header().Get("X-Amzn-Query-Error"), want)
	}
}

// oneQueue is a backend with an empty queue.
type oneQueue struct{ *scriptBackend }

func (oneQueue) ResolveGroup(context.Context, *waystationv1.ResolveGroupRequest) (*waystationv1.ResolveGroupResponse, error) {
	return &waystationv1.ResolveGroupResponse{Group: &waystationv1.Group{Name: "q", Settings: &waystationv1.GroupSettings{Repos: []string{"sqs/q/1/*"}, Labels: map[string]string{"sqs.CreatedTimestamp": "1"}}}}, nil
}

func TestDrainEndsALongPollOfSQS(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := newFixture()
		h := newHandler(api.NewCalls(f.relay, f.backend, oneQueue{f.backend}, f.health, wire.DefaultLimits()), f.http.cfg)
		defer h.Close()
		f.backend.hang = 1
		time.AfterFunc(time.Second, f.health.Drain)
		begin := time.Now()
		header := wantAnswer(t, h, jsonRequest(t, "ReceiveMessage", `{"QueueUrl":"q","WaitTimeSeconds":20}`), "200 {}$")
		testkit.Prints(t, "time, connection", "1s close", time.Since(begin), header.Get("Connection"))
		header = wantAnswer(t, h, formRequest(t, "/", "Action=ReceiveMessage&QueueUrl=q"), "200 .*<ReceiveMessageResult")
		testkit.Prints(t, "time, connection of a later receive", "1s close", time.Since(begin), header.Get("Connection"))
		wantAnswer(t, h, jsonRequest(t, "ReceiveMessage", `{"QueueUrl":"q","WaitTimeSeconds":21}`), "400 InvalidParameterValue")
		wantAnswer(t, h, jsonRequest(t, "SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`), "200 .*MessageId")
	})
}

func TestStartingNodeHasNoMessagesForSQS(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f, begin := newFixture(), time.Now()
		starting := newHandler(nil, Config{Health: f.health, AwaitStart: func(context.Context) http.Handler { <-time.After(time.Second); return nil }})
		header := wantAnswer(t, starting, jsonRequest(t, "ReceiveMessage", `{"QueueUrl":"q"}`), "200 {}$")
		testkit.Prints(t, "time, connection", "1s close", time.Since(begin), header.Get("Connection"))
		wantAnswer(t, f.http, jsonRequest(t, "ReceiveMessage", "").WithContext(WithOverLimit(t.Context())), "503 .*connection limit")
	})
}

func TestOtherServicesOfAWSAreNotOffered(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		keyed, _, gate := newKeyedSQS(t)
		pair, _ := newSigningKey(gate)
		f := newFixture()
		keyless := newHandler(api.NewCalls(f.relay, f.backend, oneQueue{f.backend}, f.health, wire.DefaultLimits()), f.http.cfg)
		defer keyless.Close()
		request := func(id, service, body string) *http.Request {
			return formRequest(t, "/", body, "X-Amz-Date", time.Now().UTC().Format("20060102T150405Z"),
				"Authorization", "AWS4-HMAC-SHA256 Credential="+id+"/20270101/us-east-1/"+service+"/aws4_request, SignedHeaders=host, Signature=00")
		}
		const notOffered = "400 .*<Code>InvalidAction</Code>.*%s is not offered"
		wantAnswer(t, keyed, request(pair.AccessKeyID, "sns", "Action=Publish"), fmt.Sprintf(notOffered, "SNS"))
		wantAnswer(t, keyed, request("AKIAOFAWS", "sns", "Action=Publish"), fmt.Sprintf(notOffered, "SNS"))
		wantAnswer(t, keyed, request(pair.AccessKeyID, "sts", "Action=GetCallerIdentity"), fmt.Sprintf(notOffered, "STS"))
		wantAnswer(t, keyless, request("ANY", "sns", "Action=Publish"), fmt.Sprintf(notOffered, "SNS"))
		wantAnswer(t, keyless, request("ANY", "sns", "Action=AddPermission"), fmt.Sprintf(notOffered, "SNS"))
		wantAnswer(t, keyless, request("ANY", "execute-api", "Action=GetQueueUrl"), "400 .*<Code>MissingParameter<")
	})
}

func TestSQSAsksForTheBodyOnlyIfItReadsIt(t *testing.T) {
	f := newFixture()
	withFakeSQS(f.http)
	server := httptest.NewServer(f.http)
	defer server.Close()
	for length, want := range map[int][]int{2: {100, 200}, 20 << 20: {413}} {
		conn := testkit.Must(net.Dial("tcp", server.Listener.Addr().String()))
		defer conn.Close()
		fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: 127.0.0.1\r\nX-Amz-Target: AmazonSQS.A\r\nExpect: 100-continue\r\nContent-Length: %d\r\n\r\n", length)
		in := bufio.NewReader(conn)
		for _, status := range want {
			resp, err := http.ReadResponse(in, nil)
			testkit.NoError(t, err)
			resp.Body.Close()
			if testkit.Equal(t, "status", resp.StatusCode, status); status == http.StatusContinue {
				fmt.Fprint(conn, "{}")
			}
		}
	}
}

func TestSQSMetricHasOnlyKnownActions(t *testing.T) {
	f, registry := newFixture(), prometheus.NewRegistry()
	h := newHandler(f.calls, Config{Health: f.health, Registerer: registry})
	withFakeSQS(h)
	wantAnswer(t, h, jsonRequest(t, "SendMessage", ""), "200")
	wantAnswer(t, h, jsonRequest(t, "Invented", "["), "400")
	var series []string
	for _, m := range testkit.Must(registry.Gather())[0].GetMetric() {
		series = append(series, m.GetLabel()[0].GetValue()+" "+m.GetLabel()[1].GetValue())
	}
	testkit.Equal(t, "series", series, []string{"SendMessage ok", "other Failed"})
}

// newSigningKey stores a key for SQS that may publish to every repository except "other".
func newSigningKey(gate *apitest.Gate) (pair credentials.Credentials, revoke func()) {
	pair.SecretAccessKey = apikey.New()
	hash, record := apikey.HashOf(pair.SecretAccessKey), access.RecordName(namespace.Default, false, "k")
	stored := &peerv1.StoredKey{Secret: hash[:], Grant: &waystationv1.Grant{Allow: []string{"publish"}, Repos: []string{"*", "!other"}, Sqs: true}}
	pair.AccessKeyID = apikey.NewAccessKeyID()
	stored.Signer = access.NewSigner(pair.SecretAccessKey, pair.AccessKeyID)
	gate.Put(record, stored)
	return pair, func() {
		stored.RevokedMs = time.Now().UnixMilli()
		gate.Put(record, stored)
	}
}

func signedRequest(t *testing.T, pair credentials.Credentials, action, body string, headers ...string) *http.Request {
	r, hash := jsonRequest(t, action, body, headers...), sha256.Sum256([]byte(body))
	testkit.NoError(t, sigv4.New().SignRequest(&sigv4.SignRequestInput{Request: r, PayloadHash: hash[:], Credentials: pair, Service: "sqs", Region: "r"}))
	return r
}

func newKeyedSQS(t *testing.T) (*Handler, *fakeSQS, *apitest.Gate) {
	f := newFixture()
	gate := f.setGate(t, quota.Limits{})
	f.calls.SetGate(gate.Gate)
	return f.http, withFakeSQS(f.http), gate
}

func TestSQSIsAdmittedOnlyByItsSignature(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h, s, gate := newKeyedSQS(t)
		pair, revoke := newSigningKey(gate)
		with := func(id, secret string) *http.Request {
			return signedRequest(t, credentials.Credentials{AccessKeyID: id, SecretAccessKey: secret}, "A", "{}")
		}
		wantAnswer(t, h, jsonRequest(t, "A", "{}"), "403 MissingAuthenticationToken;.*key create --sqs")
		wantAnswer(t, h, with("test", "test"), "403 InvalidClientTokenId;.*key create --sqs")
		wantAnswer(t, h, with(pair.SecretAccessKey, pair.AccessKeyID), "403 InvalidClientTokenId;.*rotate that key")
		testkit.Equal(t, "questions about ids that cannot exist", gate.Questions(), 0)
		wantAnswer(t, h, with(pair.AccessKeyID+"A", pair.SecretAccessKey), "403 InvalidClientTokenId;.*does not know this access key id")
		wantAnswer(t, h, with(pair.AccessKeyID, apikey.New()), "403 SignatureDoesNotMatch;")
		old := with(pair.AccessKeyID, pair.SecretAccessKey)
		<-time.After(16 * time.Minute)
		wantAnswer(t, h, old, "400 RequestExpired;")
		testkit.Equal(t, "actions", len(s.calls), 0)

		wantAnswer(t, h, signedRequest(t, pair, "Publish", `{"Repo":"r"}`), "200")
		testkit.Prints(t, "sender, namespace, access key id", "k default true", s.calls[0].Sender, s.calls[0].Namespace, s.calls[0].AccessKeyID == "")
		wantAnswer(t, h, signedRequest(t, pair, "Publish", `{"Repo":"other"}`), "400 .*does not reach")
		wantAnswer(t, h, signedRequest(t, pair, "PublishAsNode", `{"Repo":"other"}`), "200")
		wantAnswer(t, h, jsonRequest(t, "Publish", `{"Repo":"r"}`, "Authorization", "Bearer "+pair.SecretAccessKey), "200")

		proxied := signedRequest(t, pair, "A", "{}", "Host", "queue.example", "X-Forwarded-Host", "queue.example")
		proxied.Host = "127.0.0.1:7401"
		wantAnswer(t, h, proxied, "200")
		for _, x := range []struct{ called, host, forwardedHost, forwardedPort string }{
			{"localhost:8443", "localhost:8443", "localhost", ""},
			{"localhost:8443", "localhost:8443", "localhost", "443"},
			{"localhost", "localhost:7401", "localhost", ""},
			{"queue.example:8443", "127.0.0.1:7401", "queue.example", "8443"},
		} {
			proxied := signedRequest(t, pair, "A", "{}", "Host", x.called)
			proxied.Host, proxied.Header["X-Forwarded-Host"], proxied.Header["X-Forwarded-Port"] = x.host, []string{x.forwardedHost}, []string{x.forwardedPort}
			wantAnswer(t, h, proxied, "200")
			testkit.Equal(t, "the start of queue URLs", s.calls[len(s.calls)-1].Endpoint, "http://"+x.called)
		}

		revoke()
		wantAnswer(t, h, signedRequest(t, pair, "A", "{}"), "403 InvalidClientTokenId;.*was revoked")
	})
}

func TestWrongSignaturesOfSQSAreSlowedDown(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h, _, gate := newKeyedSQS(t)
		pair, _ := newSigningKey(gate)
		begin := time.Now()
		for range 51 {
			wantAnswer(t, h, signedRequest(t, credentials.Credentials{AccessKeyID: pair.AccessKeyID}, "A", "{}"), "403 SignatureDoesNotMatch;")
		}
		wantAnswer(t, h, signedRequest(t, pair, "A", "{}"), "200")
		testkit.Equal(t, "delay", time.Since(begin), time.Second)
	})
}

func TestUnverifiedBodyOfSQSHasItsOwnMemory(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h, s, gate := newKeyedSQS(t)
		pair, _ := newSigningKey(gate)
		body := "{}" + strings.Repeat(" ", 99_998)
		r := signedRequest(t, pair, "A", body)
		slow, sender := io.Pipe()
		r.Body = slow
		used := func() []int64 { return []int64{h.unverifiedBudget.Used(), h.bodyBudget.Used()} }
		s.during = func() { testkit.Equal(t, "after the check", used(), []int64{0, 300_000}) }
		go func() {
			fmt.Fprint(sender, body)
			synctest.Wait()
			testkit.Equal(t, "before the check", used(), []int64{100_001, 0})
			sender.Close()
		}()
		wantAnswer(t, h, r, "200")
	})
}
