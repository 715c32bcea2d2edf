package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
	"github.com/waystation/waystation/node/internal/api/apitest"
)

// scriptBackend is the Relay, Delivery and Cluster of TestScripts. It logs each call, and sets every field of its answers.
type scriptBackend struct {
	api.Delivery                               // scripts open no sessions
	waystationv1.UnimplementedWaystationServer // stands in for the calls that no script makes

	begun   time.Time
	log     []string
	refusal *refuse.Refusal
	fail    []int // the calls that are refused, from 1
	hang    int   // the call that waits for the end of its context
	flip    bool  // inverts the booleans of answers
	items   bool  // settlements and renewals are refused one by one
	padding int   // bytes added to the content of stored packets
	// If depth is not 0, messages are nested only to that depth, and all strings, numbers and booleans stay empty.
	depth int
}

func (b *scriptBackend) called(ctx context.Context, name string, args ...any) error {
	for _, arg := range args {
		text, _ := json.Marshal(arg)
		name += " " + strings.ReplaceAll(string(text), `"`, "")
	}
	b.log = append(b.log, fmt.Sprintf("%v %s", time.Since(b.begun), name))
	if len(b.log) == b.hang {
		<-ctx.Done()
		return ctx.Err()
	}
	if slices.Contains(b.fail, len(b.log)) {
		return b.refusal
	}
	return nil
}

// filled logs a call and returns a T whose fields are all set.
func filled[T any](ctx context.Context, b *scriptBackend, name string, args ...any) (x T, err error) {
	switch err = b.called(ctx, name, args...); {
	case err != nil:
	case b.depth > 0:
		allocate(reflect.ValueOf(&x).Elem(), b.depth)
	default:
		b.fill(reflect.ValueOf(&x).Elem(), name, 0)
	}
	switch x := any(x).(type) { // remove the groups' counts, because only ListGroups returns them
	case *waystationv1.Group:
		withoutCounts(x)
	case []*waystationv1.Group:
		withoutCounts(x...)
	}
	return x, err
}

func withoutCounts(groups ...*waystationv1.Group) {
	for _, g := range groups {
		if g != nil {
			g.Counts = nil
		}
	}
}

// allocate creates the messages and optional values in v, to the given depth. Each list of messages gets one element.
func allocate(v reflect.Value, depth int) {
	switch kind := v.Kind(); {
	case v.Type() == reflect.TypeFor[*waystationv1.Key](): // a key always has a permission
		v.Set(reflect.ValueOf(&waystationv1.Key{Grant: &waystationv1.Grant{Allow: []string{"admin"}}}))
	case depth == 0, v.Type() == reflect.TypeFor[*refuse.Refusal](), v.Type() == reflect.TypeFor[*timestamppb.Timestamp]():
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		allocate(v.Elem(), depth)
	case kind == reflect.Slice && (v.Type().Elem().Kind() == reflect.Pointer || v.Type().Elem().Kind() == reflect.Struct):
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		allocate(v.Index(0), depth)
	case kind == reflect.Struct:
		for field, value := range v.Fields() {
			if field.Name == "At" || field.Name == "To" { // a node always sets these times
				value.Set(reflect.ValueOf(&timestamppb.Timestamp{Seconds: 1}))
			} else if field.IsExported() {
				allocate(value, depth-1)
			}
		}
	}
}

// fill sets a string to its field's name and a number to a hash of that name. Adjacent booleans differ.
func (b *scriptBackend) fill(v reflect.Value, name string, index int) {
	n := crc32.ChecksumIEEE([]byte(name))%900 + 100
	switch kind := v.Kind(); {
	case name == "Nanos", name == "Refusal" && !b.items:
	case name == "Refusal":
		v.Set(reflect.ValueOf(b.refusal))
	case name == "Packet" && kind == reflect.Slice:
		v.SetBytes(wire.AppendPacket(nil, &wire.PacketFields{RepoID: "r", Content: make([]byte, b.padding), Traceparent: "trace", HasCRC: true, CRC: 5}))
	case v.Type() == reflect.TypeFor[repository.Reason]():
		v.Set(reflect.ValueOf(repository.ReasonAttempts))
	case v.Type() == reflect.TypeFor[[]byte]():
		v.SetBytes([]byte(name))
	case kind == reflect.String && (name == "Repos" || name == "Kinds"):
		v.SetString("!" + name) // a filter that takes the scripts' packets
	case kind == reflect.String:
		v.SetString(name)
	case kind == reflect.Bool:
		v.SetBool((index%2 == 0) != b.flip)
	case v.Type().Implements(reflect.TypeFor[protoreflect.Enum]()) && kind == reflect.Int32:
		v.SetInt(1)
	case v.CanInt(), v.CanUint(), v.CanFloat():
		v.Set(reflect.ValueOf(n).Convert(v.Type()))
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		b.fill(v.Elem(), name, index)
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		b.fill(v.Index(0), name, index)
	case kind == reflect.Array:
		for i := range v.Len() {
			b.fill(v.Index(i), name+strconv.Itoa(i), i)
		}
	case kind == reflect.Map:
		value := reflect.New(v.Type().Elem()).Elem()
		b.fill(value, name, index)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("key"), value)
	case kind == reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.Name == "Seconds" {
				b.fill(v.Field(i), name, i)
			} else if f.IsExported() {
				b.fill(v.Field(i), f.Name, i)
			}
		}
	}
}

func (b *scriptBackend) Offer(f *actors.Frame, sink actors.Sink) {
	defer f.Release()
	ended, cancel := context.WithCancel(context.Background())
	cancel() // Offer never blocks: a packet that hangs gets no answer
	for i := range f.Packets {
		set := map[string]any{}
		for field, value := range reflect.ValueOf(apitest.Fields(&f.Packets[i])).Fields() {
			if !value.IsZero() {
				set[field.Name] = value.Interface()
			}
		}
		r, err := filled[actors.PublishResult](ended, b, "Offer", set, "counted", f.Bytes > 0)
		if r.Index = f.First + uint64(i); err != nil {
			r.Refusal = b.refusal
		}
		if len(b.log) != b.hang {
			sink.Results([]actors.PublishResult{r})
		}
	}
}

func (b *scriptBackend) Parked(repo string) bool { return repo == "parked" }

func (b *scriptBackend) LogTimeMs() int64 { return 5000 }

func (b *scriptBackend) Groups(context.Context, string) ([]*waystationv1.Group, error) {
	return filled[[]*waystationv1.Group](context.Background(), b, "Groups")
}

func (b *scriptBackend) ReadPackets(ctx context.Context, repo string, from repository.Seq, limit uint32) ([]query.StoredPacket, repository.Seq, error) {
	if repo == "empty" { // reserveResponses uses this repository to get a minimal response
		return nil, 9, nil
	}
	x, err := filled[[]query.StoredPacket](ctx, b, "ReadPackets", repo, from, limit)
	return x, 9, err
}

func (b *scriptBackend) DeadLetters(ctx context.Context, q query.DeadLetterQuery) ([]*waystationv1.DeadLetter, string, error) {
	x, err := filled[[]*waystationv1.DeadLetter](ctx, b, "DeadLetters", q)
	return x, "Next", err
}

// RedriveOrDiscard simulates 2,500 dead letters, of which every second one matches. A call that
// fails has handled one.
func (b *scriptBackend) RedriveOrDiscard(ctx context.Context, o query.DeadLetterCommand) (done query.DeadLetterProgress, err error) {
	if err := b.called(ctx, "RedriveOrDiscard", o); err != nil {
		return query.DeadLetterProgress{Examined: 1, Count: 1}, err
	}
	at, _ := strconv.Atoi(o.Cursor)
	done.Examined = min(2500-at, int(o.Limit))
	done.Count = (done.Examined + 1) / 2
	if at += done.Examined; at < 2500 && len(b.log) < 10 {
		done.Next = strconv.Itoa(at)
	}
	return done, nil
}

func (b *scriptBackend) Describe(ctx context.Context) *waystationv1.DescribeClusterResponse {
	x, _ := filled[*waystationv1.DescribeClusterResponse](ctx, b, "Describe")
	return x
}

func (b *scriptBackend) Export(ctx context.Context, group uint32, send func(*waystationv1.ExportGroupResponse) error) error {
	if err := b.called(ctx, "Export", group); err != nil {
		return err
	}
	return send(&waystationv1.ExportGroupResponse{Data: []byte("Data")})
}

func (b *scriptBackend) Unpark(ctx context.Context, repo string) (bool, error) {
	return filled[bool](ctx, b, "Unpark", repo)
}

func (b *scriptBackend) Resolve(ctx context.Context, repo string) (string, error) {
	if repo != "spelling" { // other names pass through unchanged, because every read also calls Resolve
		return repo, nil
	}
	return filled[string](ctx, b, "Resolve", repo)
}

func (b *scriptBackend) Pull(ctx context.Context, cfg delivery.PullConfig) ([]delivery.Delivery, error) {
	list, err := filled[[]delivery.Delivery](ctx, b, "Pull", cfg)
	for i := range list {
		if d := &list[i]; len(d.SupersededMetadata) > 0 {
			d.SupersededMetadata = wire.AppendSupersededPair(nil, []byte("key"), []byte("value"))
		}
	}
	return list, err
}

func (b *scriptBackend) Settle(ctx context.Context, group string, list []delivery.Settlement) ([]delivery.SettleReply, error) {
	x, err := filled[[]delivery.SettleReply](ctx, b, "Settle", group, list)
	return x[:min(len(x), len(list))], err
}

func (b *scriptBackend) Renew(ctx context.Context, group string, list []delivery.LeaseRef) ([]delivery.RenewReply, error) {
	return filled[[]delivery.RenewReply](ctx, b, "Renew", group, list)
}

func (b *scriptBackend) Inspect(ctx context.Context, repo string, name query.PacketName, _ query.LookupOptions) (*query.PacketInfo, error) {
	return filled[*query.PacketInfo](ctx, b, "Lookup", repo, name)
}

func (b *scriptBackend) RepositoryIn(ctx context.Context, repo, _ string) (*waystationv1.GetRepositoryResponse, error) {
	return filled[*waystationv1.GetRepositoryResponse](ctx, b, "Repository", repo)
}

func (b *scriptBackend) UnorderedID(ctx context.Context, repo string) (string, error) {
	return filled[string](ctx, b, "UnorderedID", repo)
}

func (b *scriptBackend) Result(ctx context.Context, q query.ResultQuery) (*waystationv1.PacketResult, error) {
	x, err := filled[*waystationv1.PacketResult](ctx, b, "Result", q)
	if b.flip && x != nil {
		x.Result = nil
	}
	return x, err
}

// ReadOutput always includes the packet's outcome, because a stream of live output would otherwise never end.
func (b *scriptBackend) ReadOutput(ctx context.Context, q query.OutputQuery) (*waystationv1.ReadOutputResponse, error) {
	x, err := filled[*waystationv1.ReadOutputResponse](ctx, b, "ReadOutput", q)
	if x != nil && x.Outcome == nil {
		x.Outcome = &waystationv1.PacketResult{}
	}
	return x, err
}

func (b *scriptBackend) WriteOutput(ctx context.Context, w query.OutputWrite) (*waystationv1.WriteOutputResponse, error) {
	return filled[*waystationv1.WriteOutputResponse](ctx, b, "WriteOutput", w)
}

func (b *scriptBackend) SaveCheckpoint(ctx context.Context, w query.OutputWrite) error {
	_, err := filled[*waystationv1.SaveCheckpointResponse](ctx, b, "SaveCheckpoint", w)
	return err
}

func (b *scriptBackend) OpenProducer(ctx context.Context, q *waystationv1.OpenProducerRequest) (*waystationv1.OpenProducerResponse, error) {
	epoch, err := filled[uint64](ctx, b, "OpenProducer", q.GetProducer())
	return &waystationv1.OpenProducerResponse{Producer: q.GetProducer(), Epoch: epoch}, err
}

func (b *scriptBackend) CreateGroup(ctx context.Context, q *waystationv1.CreateGroupRequest) (*waystationv1.CreateGroupResponse, error) {
	g, err := filled[*waystationv1.Group](ctx, b, "CreateGroup", q.GetName(), q.GetSettings())
	return &waystationv1.CreateGroupResponse{Group: g}, err
}

func (b *scriptBackend) UpdateGroup(ctx context.Context, q *waystationv1.UpdateGroupRequest) (*waystationv1.UpdateGroupResponse, error) {
	g, err := filled[*waystationv1.Group](ctx, b, "UpdateGroup", q.GetName(), q.GetSettings())
	return &waystationv1.UpdateGroupResponse{Group: g}, err
}

func (b *scriptBackend) ListWorkers(ctx context.Context, q *waystationv1.ListWorkersRequest) (*waystationv1.ListWorkersResponse, error) {
	return filled[*waystationv1.ListWorkersResponse](ctx, b, "Workers", q)
}

func (b *scriptBackend) Verify(ctx context.Context, limit time.Duration) (*waystationv1.VerifyClusterResponse, error) {
	return filled[*waystationv1.VerifyClusterResponse](ctx, b, "Verify", limit)
}

func (b *scriptBackend) DrainNode(ctx context.Context, q *waystationv1.DrainNodeRequest) (*waystationv1.DrainNodeResponse, error) {
	return &waystationv1.DrainNodeResponse{}, b.called(ctx, "Drain", q.GetNode(), q.GetUndo())
}

func (b *scriptBackend) RemoveNode(ctx context.Context, q *waystationv1.RemoveNodeRequest) (*waystationv1.RemoveNodeResponse, error) {
	return &waystationv1.RemoveNodeResponse{}, b.called(ctx, "Remove", q.GetNode())
}

func (b *scriptBackend) DeleteGroup(ctx context.Context, q *waystationv1.DeleteGroupRequest) (*waystationv1.DeleteGroupResponse, error) {
	return &waystationv1.DeleteGroupResponse{}, b.called(ctx, "DeleteGroup", q.GetName())
}
