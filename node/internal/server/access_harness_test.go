package server_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/access/audit"
)

// keyHolder makes calls to one node with one key, over gRPC or HTTP. It repeats a call while the answer
// says to send it again.
type keyHolder struct {
	t   testing.TB
	n   *node
	key string // empty: none
	ns  string // the namespace that the calls name, if any
}

func (h keyHolder) with(key string) keyHolder { h.key, h.ns = key, ""; return h }
func (h keyHolder) in(ns string) keyHolder    { h.ns = ns; return h }
func (h keyHolder) at(n *node) keyHolder      { h.n = n; return h }

// keyFile writes a key into a new file.
func keyFile(t testing.TB, key string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "admin.key")
	testkit.NoError(t, os.WriteFile(path, []byte(key+"\n"), 0o600))
	return path
}

// startKeyed starts a node that requires keys, and returns a client that uses the key in --admin-key-file.
func startKeyed(t testing.TB, change ...func(*config.Config)) keyHolder {
	t.Helper()
	key := apikey.New()
	keyed := func(c *config.Config) { c.Security.RequireKeys, c.Security.AdminKeyFile = true, keyFile(t, key) }
	root := keyHolder{t: t, n: start(t, dataDir(t), append([]func(*config.Config){keyed}, change...)...), key: key}
	await(t, "the cluster to store the first key", func() bool { return root.keys(`{"cluster":true}`)["admin-key-file"] != nil })
	return root
}

// admitting lets a new node join with the cluster's first key.
func (h keyHolder) admitting(name string) func(*config.Config) {
	return func(c *config.Config) {
		joining(h.n, name)(c)
		c.Security.AdminKeyFile = keyFile(h.t, h.key)
	}
}

func (h keyHolder) context(ctx context.Context) context.Context {
	if h.key != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+h.key)
	}
	if h.ns != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, namespace.MetadataKey, h.ns)
	}
	return ctx
}

// keyedAnswer is the answer to a gRPC or HTTP call.
type keyedAnswer struct {
	code codes.Code
	text string // the error, or the response as JSON
}

// do makes a call until the node can answer it. call is a method of the API such as "Pull", a full method
// name such as "grpc.health.v1.Health.Check", or a route such as "GET /v1/groups". request is JSON.
func (h keyHolder) do(call, request string) (a keyedAnswer) {
	h.t.Helper()
	await(h.t, "an answer to "+apikey.Redact(call), func() bool {
		a = h.once(call, request)
		return a.code != codes.Unavailable && a.code != codes.ResourceExhausted && !strings.Contains(a.text, `"UNKNOWN"`)
	})
	return a
}

func (h keyHolder) once(call, request string) keyedAnswer {
	h.t.Helper()
	if method, path, isHTTP := strings.Cut(call, " "); isHTTP {
		return h.overHTTP(method, path, request)
	}
	ctx, cancel := context.WithTimeout(h.t.Context(), time.Minute)
	defer cancel()
	return callByName(h.context(ctx), h.t, h.n.conn, call, request)
}

// callByName sends one message to a gRPC method of any kind, and returns the first answer.
// For a unary method it also waits for the status, because the node sends the status only after it has recorded the call in the audit.
func callByName(ctx context.Context, t testing.TB, conn *grpc.ClientConn, name, request string) keyedAnswer {
	t.Helper()
	if !strings.Contains(name, ".") {
		name = waystationv1.Waystation_ServiceDesc.ServiceName + "." + name
	}
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name))
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	m := found.(protoreflect.MethodDescriptor)
	in, out := dynamicpb.NewMessage(m.Input()), dynamicpb.NewMessage(m.Output())
	if request != "" {
		if err := protojson.Unmarshal([]byte(request), in); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: m.IsStreamingServer()}, "/"+string(m.Parent().FullName())+"/"+string(m.Name()))
	if err == nil {
		_ = stream.SendMsg(in) // RecvMsg has the reason
		if !m.IsStreamingClient() {
			_ = stream.CloseSend()
		}
		err = stream.RecvMsg(out)
	}
	if err != nil {
		return keyedAnswer{status.Code(err), protojson.MarshalOptions{}.Format(status.Convert(err).Proto())}
	}
	return keyedAnswer{codes.OK, protojson.MarshalOptions{}.Format(out)}
}

// headers adds h's key and namespace to the headers of an HTTP request.
func (h keyHolder) headers(all ...string) []string {
	if h.key != "" {
		all = append(all, "Authorization", "Bearer "+h.key)
	}
	if h.ns != "" {
		all = append(all, namespace.Header, h.ns)
	}
	return all
}

// mustHTTP makes a request such as "GET /v1/keys", and fails the test on an error. If the output argument is not nil, the answer is decoded into it.
func (h keyHolder) mustHTTP(request, body string, out any, headers ...string) {
	h.t.Helper()
	h.n.must(request, body, out, h.headers(headers...)...)
}

func (h keyHolder) overHTTP(method, path, body string) keyedAnswer {
	h.t.Helper()
	status, text := h.n.request(method, path, body, h.headers()...)
	code, known := map[int]codes.Code{
		200: codes.OK, 202: codes.OK, 204: codes.OK, 400: codes.InvalidArgument, 401: codes.Unauthenticated, 403: codes.PermissionDenied, 404: codes.NotFound,
		405: codes.Unimplemented, 409: codes.FailedPrecondition, 429: codes.ResourceExhausted, 503: codes.Unavailable,
	}[status]
	if !known {
		code = codes.Unknown
	}
	return keyedAnswer{code, string(text)}
}

// want makes a call, and checks the answer's code and that its text has all parts.
func (h keyHolder) want(call, request string, code codes.Code, parts ...string) string {
	h.t.Helper()
	a := h.do(call, request)
	ok := a.code == code
	for _, part := range parts {
		ok = ok && strings.Contains(a.text, part)
	}
	if !ok {
		h.t.Errorf("%s %s: %v %.600s\nwant %v with %q", call, request, a.code, a.text, code, parts)
	}
	return a.text
}

// must makes a gRPC call that must succeed, and reads its answer into out unless that is nil.
func (h keyHolder) must(call, request string, out proto.Message) {
	h.t.Helper()
	h.decode(call, h.do(call, request), out)
}

func (h keyHolder) decode(call string, a keyedAnswer, out proto.Message) {
	h.t.Helper()
	if a.code != codes.OK {
		h.t.Fatalf("%s: %v %s", call, a.code, a.text)
	}
	if out != nil {
		testkit.NoError(h.t, protojson.Unmarshal([]byte(a.text), out))
	}
}

// create creates a key, and returns its holder. fields are those of a CreateKeyRequest.
func (h keyHolder) create(name, fields string) keyHolder {
	h.t.Helper()
	a := h.do("CreateKey", `{"name":"`+name+`",`+fields+`}`)
	for strings.Contains(a.text, "there is a key of this name") { // the answer to an earlier attempt was lost
		h.must("RevokeKey", `{"name":"`+name+`"}`, nil)
		a = h.do("CreateKey", `{"name":"`+name+`",`+fields+`}`)
	}
	var made waystationv1.CreateKeyResponse
	h.decode("CreateKey", a, &made)
	return h.with(made.GetSecret())
}

// team creates a namespace with the group ci, and returns h in that namespace.
func (h keyHolder) team(name string) keyHolder {
	h.t.Helper()
	h.must("CreateNamespace", `{"name":"`+name+`"}`, nil)
	h.in(name).must("CreateGroup", `{"name":"ci"}`, nil)
	return h.in(name)
}

// keys returns the answer to a ListKeysRequest by name.
func (h keyHolder) keys(request string) map[string]*waystationv1.Key {
	h.t.Helper()
	var list waystationv1.ListKeysResponse
	h.must("ListKeys", request, &list)
	byName := map[string]*waystationv1.Key{}
	for _, k := range list.GetKeys() {
		byName[k.GetName()] = k
	}
	return byName
}

// The grants that most tests need, as fields of a CreateKeyRequest.
const (
	grantPublish = `"grant":{"allow":["publish"]}`
	grantWork    = `"grant":{"allow":["work"],"groups":["ci"]}`
	grantRead    = `"grant":{"allow":["read"]}`
	grantMonitor = `"grant":{"allow":["monitor"]}`
	grantAdmin   = `"grant":{"allow":["admin"]}`
)

// packetFor returns a PublishRequest.
func packetFor(repo string) string { return `{"packet":{"repo_id":"` + repo + `","content":"eA=="}}` }

// newKey creates a key with the given JSON fields over HTTP, and returns a client that uses the key.
func (h keyHolder) newKey(fields string) keyHolder {
	h.t.Helper()
	var made struct{ Secret string }
	h.mustHTTP("POST /v1/keys", "{"+fields+"}", &made)
	return h.with(made.Secret)
}

// newTeam creates a namespace, and returns its admin, whose key has the name lead.
func (h keyHolder) newTeam(name string) keyHolder {
	h.t.Helper()
	h.mustHTTP("POST /v1/namespaces", `{"name":"`+name+`","keep":"1h"}`, nil)
	return h.in(name).newKey(`"name":"lead","allow":["admin"]`)
}

// records returns the audit's records. It skips the records of failed calls, because the test client retries such calls.
func (h keyHolder) records(query string) []auditRecord {
	h.t.Helper()
	var page struct{ Records []auditRecord }
	h.mustHTTP("GET /v1/audit?"+query, "", &page)
	return slices.DeleteFunc(page.Records, func(r auditRecord) bool { return strings.HasPrefix(r.Outcome, "failed: ") })
}

// awaitRecord waits for a record of a change, and returns it.
func (h keyHolder) awaitRecord(query, action, detail string) (r auditRecord) {
	h.t.Helper()
	await(h.t, "a record of "+action+" with "+detail, func() bool {
		return slices.ContainsFunc(h.records(query), func(x auditRecord) bool {
			r = x
			return x.Kind == audit.KindChange && x.Action == action && strings.Contains(x.Detail, detail)
		})
	})
	return r
}

// wantStreamEnd waits until the node ends a stream, and returns why.
func wantStreamEnd(t testing.TB, stream grpc.ClientStream) error {
	t.Helper()
	ended := make(chan error, 1)
	go func() {
		var err error
		for err == nil {
			err = stream.RecvMsg(&emptypb.Empty{})
		}
		ended <- err
	}()
	select {
	case err := <-ended:
		return err
	case <-time.After(time.Minute):
		t.Fatal("the stream is still open")
		return nil
	}
}

// openWork returns a work stream for the group ci that the node has admitted.
func (h keyHolder) openWork() waystationv1.Waystation_WorkClient { return h.openWorkFor("ci") }

func (h keyHolder) openWorkFor(group string) (stream waystationv1.Waystation_WorkClient) {
	h.t.Helper()
	await(h.t, "a work stream", func() bool {
		var err error
		stream, err = h.tryWork(group)
		return err == nil
	})
	return stream
}

// tryWork opens a work stream, and waits for the node's first answer.
func (h keyHolder) tryWork(group string) (waystationv1.Waystation_WorkClient, error) {
	stream, err := h.n.rpc.Work(h.context(h.t.Context()))
	if err == nil {
		_ = stream.Send(&waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{Group: group, Credit: 1}}) // Recv has the reason
		_, err = stream.Recv()
	}
	return stream, err
}

// openPublish returns a publish stream that the node has admitted.
func (h keyHolder) openPublish() (stream waystationv1.Waystation_PublishStreamClient) {
	h.t.Helper()
	await(h.t, "a publish stream", func() bool {
		var err error
		if stream, err = h.n.rpc.PublishStream(h.context(h.t.Context())); err == nil {
			_ = stream.Send(&waystationv1.PublishStreamRequest{}) // Recv has the reason
			_, err = stream.Recv()
		}
		return err == nil
	})
	return stream
}
