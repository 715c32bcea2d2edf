package conformance

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/feature"
	pb "github.com/waystation/waystation/messages/waystation/v1"
)

// node is one scripted node. It serves gRPC, and the HTTP routes for protobuf (docs/guides/http.md).
type node struct {
	pb.UnimplementedWaystationServer
	cluster *cluster
	number  int
	route   *pb.RouteNode
	link    link
	stop    func()

	draining atomic.Bool
	identity identity
}

func startNode(t *testing.T, c *cluster, number int) *node {
	var config net.ListenConfig
	grpcPort, grpcErr := config.Listen(t.Context(), "tcp", "127.0.0.1:0")
	httpPort, httpErr := config.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err := errors.Join(grpcErr, httpErr); err != nil {
		t.Fatal(err)
	}
	n := &node{cluster: c, number: number, route: &pb.RouteNode{
		Id: fmt.Sprint("node-", number), Grpc: grpcPort.Addr().String(), Http: httpPort.Addr().String(),
	}}
	grpcServer, httpServer := grpc.NewServer(n.identityOptions()...), &http.Server{Handler: n.withIdentity(n.routes()), ReadHeaderTimeout: patience}
	pb.RegisterWaystationServer(grpcServer, n)
	healthv1.RegisterHealthServer(grpcServer, healthService{node: n})
	go func() { _ = grpcServer.Serve(linkListener{grpcPort, &n.link}) }()
	go func() { _ = httpServer.Serve(linkListener{httpPort, &n.link}) }()
	n.stop = func() {
		grpcServer.Stop()
		_ = httpServer.Close()
	}
	t.Cleanup(n.stop)
	return n
}

func (n *node) OpenProducer(_ context.Context, r *pb.OpenProducerRequest) (*pb.OpenProducerResponse, error) {
	return n.cluster.openProducer(r.GetProducer()), nil
}

// DescribeCluster states only the feature level, which the Go client checks before its first next packet.
func (n *node) DescribeCluster(context.Context, *pb.DescribeClusterRequest) (*pb.DescribeClusterResponse, error) {
	id, _ := n.identity.check(nil)
	return &pb.DescribeClusterResponse{ClusterId: id, FeatureLevel: feature.Newest}, nil
}

func (n *node) PublishStream(stream pb.Waystation_PublishStreamServer) error {
	frame := new(pb.PublishStreamRequest) // start with an empty frame, so that the first response tells the client the routes
	for index := uint64(0); ; {
		response, err := n.cluster.publish(n, frame, index)
		if err != nil || stream.Send(response) != nil {
			return statusOf(errBroken)
		}
		index += uint64(len(frame.GetPackets()))
		if frame, err = stream.Recv(); err != nil {
			return statusOf(err)
		}
	}
}

func (n *node) Work(stream pb.Waystation_WorkServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	if !n.cluster.admits(first) {
		return noGroup.status()
	}
	s := n.cluster.openStream(n, first, codec.CallerAcceptsPacked(stream.Context()))
	go func() {
		for {
			request, err := stream.Recv() // request is nil once the client has closed its side of the stream
			if err != nil && !errors.Is(err, io.EOF) || !s.receive(request) {
				return
			}
		}
	}()
	return statusOf(s.forward(stream.Context(), func(m message) error { return stream.Send(m.packed()) }))
}

func statusOf(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	if errors.Is(err, errDeleted) {
		return noGroup.status()
	}
	return status.Error(codes.Unavailable, err.Error())
}

func (n *node) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /readyz", n.serveReadiness)
	mux.HandleFunc("POST /v1/producers", n.serveProducer)
	mux.HandleFunc("POST /v1/packets", n.servePublish)
	mux.HandleFunc("POST /v1/groups", n.serveCreateGroup)
	mux.HandleFunc("GET /v1/groups/{group}/settings", n.serveGroup)
	mux.HandleFunc("POST /v1/groups/{group}/work", n.serveWork)
	mux.HandleFunc("POST /v1/groups/{group}/checkpoint", n.serveCheckpoint)
	mux.HandleFunc("POST /v1/repos/{repo}/call", n.serveResult)
	mux.HandleFunc("GET /v1/repos/{repo}/results/{packet}", n.serveResult)
	mux.HandleFunc("POST /v1/streams/{id}", n.serveStream)
	mux.HandleFunc("DELETE /v1/streams/{id}", n.serveStream)
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { refuse(w, http.StatusNotImplemented, "UNIMPLEMENTED") })
	return mux
}

func (n *node) serveProducer(w http.ResponseWriter, r *http.Request) {
	var request struct{ Producer string }
	if json.NewDecoder(r.Body).Decode(&request) != nil {
		refuse(w, http.StatusBadRequest, "INVALID_ARGUMENT")
		return
	}
	opened := n.cluster.openProducer(request.Producer)
	answer := map[string]string{"producer": request.Producer, "epoch": strconv.FormatUint(opened.GetEpoch(), 10)}
	if last := opened.GetLastEpoch(); last > 0 {
		answer["last_epoch"] = strconv.FormatUint(last, 10)
	}
	writeJSON(w, http.StatusOK, answer)
}

func (n *node) servePublish(w http.ResponseWriter, r *http.Request) {
	frame := new(pb.PublishStreamRequest)
	if !n.decompress(w, r) || !readProtobuf(w, r, frame) {
		return
	}
	response, err := n.cluster.publish(n, frame, 0)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	if r.Header.Get("Waystation-Routes") != "true" {
		response.Routes = nil
	}
	body, _ := proto.Marshal(response) // cannot fail: all strings come from parsed messages, so they are valid UTF-8
	w.Header().Set("Content-Type", protobuf)
	_, _ = w.Write(body)
}

func (n *node) serveWork(w http.ResponseWriter, r *http.Request) {
	first := new(pb.WorkRequest)
	if !readProtobuf(w, r, first) {
		return
	}
	if !n.cluster.admits(first) {
		noGroup.write(w)
		return
	}
	s := n.cluster.openStream(n, first, r.Header.Get("Accept") == acceptGzipFrames)
	w.Header().Set("Waystation-Stream", strconv.Itoa(s.number))
	writeFrame := func(kind byte, payload []byte) error {
		_, err := w.Write(append(binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(payload))), payload...))
		return errors.Join(err, http.NewResponseController(w).Flush())
	}
	err := s.forward(r.Context(), func(m message) error { return writeFrame(m.frame()) })
	var reason []byte
	if errors.Is(err, errDeleted) {
		reason, _ = proto.Marshal(&pb.Error{Code: "NOT_FOUND", Field: "group", Message: err.Error()})
	} else if !errors.Is(err, io.EOF) {
		panic(http.ErrAbortHandler)
	}
	_ = writeFrame(1, reason)
}

func (n *node) serveStream(w http.ResponseWriter, r *http.Request) {
	var request *pb.WorkRequest // stays nil if the client closes its side of the stream
	if r.Method == http.MethodPost {
		if request = new(pb.WorkRequest); !readProtobuf(w, r, request) {
			return
		}
	}
	number, _ := strconv.Atoi(r.PathValue("id"))
	if s := n.cluster.stream(number); s == nil || !s.receive(request) {
		refuse(w, http.StatusNotFound, "NOT_FOUND")
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

const protobuf = "application/x-protobuf"

// readProtobuf parses the request's body into m. If that fails, it refuses the request and returns false.
func readProtobuf(w http.ResponseWriter, r *http.Request, m proto.Message) bool {
	body, err := io.ReadAll(r.Body)
	if err != nil || r.Header.Get("Content-Type") != protobuf || proto.Unmarshal(body, m) != nil {
		refuse(w, http.StatusBadRequest, "INVALID_ARGUMENT")
		return false
	}
	return true
}

func refuse(w http.ResponseWriter, status int, code string) {
	writeJSON(w, status, map[string]any{"error": map[string]string{"code": code, "message": "refused by the scripted node"}})
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body)
}
