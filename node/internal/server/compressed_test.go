package server_test

import (
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// gRPC clients may compress their messages. The limits apply to the decompressed message.
func TestCompressedMessages(t *testing.T) {
	t.Parallel()
	n := start(t, t.TempDir())
	for _, name := range []string{"gzip", "deflate"} {
		packet := func(content []byte) *waystationv1.CodePacket {
			return &waystationv1.CodePacket{RepoId: "acme/" + name, Content: content}
		}
		publish := func(content []byte) error {
			_, err := n.rpc.Publish(t.Context(), &waystationv1.PublishRequest{Packet: packet(content)}, grpc.UseCompressor(name))
			return err
		}
		if err := publish([]byte("hello")); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		stream, err := n.rpc.PublishStream(t.Context(), grpc.UseCompressor(name))
		testkit.NoError(t, err)
		if err := stream.Send(&waystationv1.PublishStreamRequest{Packets: []*waystationv1.CodePacket{packet([]byte("again"))}}); err != nil {
			t.Error(err)
		}
		for receipts := 0; receipts == 0; {
			answer, err := stream.Recv()
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			receipts = len(answer.GetResults())
		}
		if err := stream.CloseSend(); err != nil {
			t.Error(err)
		}
		n.ensureGroup(name)
		pulled, err := n.rpc.Pull(t.Context(), &waystationv1.PullRequest{Group: name, Max: 2, WaitMs: 10_000}, grpc.UseCompressor(name))
		if err != nil || len(pulled.GetDeliveries()) == 0 || string(pulled.GetDeliveries()[0].GetPacket().GetContent()) != "hello" {
			t.Errorf("%s: pulled %v, %v", name, pulled, err)
		}
		if err := publish(make([]byte, 9<<20)); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%s: more than a packet may have: %v", name, err)
		}
		if err := publish(make([]byte, 65<<20)); status.Code(err) != codes.ResourceExhausted {
			t.Errorf("%s: more than a message may have: %v", name, err)
		}
	}
}
