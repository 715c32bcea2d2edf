package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/waystation/waystation/client"
)

// A refused packet does not suppress the receipts of the packets in flight with it.
func TestSendSaysWhatWasTaken(t *testing.T) {
	e := startNode(t)
	c, err := client.Dial(t.Context(), e.Addresses.GRPC)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var out strings.Builder
	err = (&sender{client: c, output: "text", out: &out, stderr: io.Discard}).run(t.Context(), func(yield func(packetInput) bool) {
		for _, name := range []string{"a", "gone", "b"} {
			load := func() (client.Packet, error) {
				if name == "gone" {
					return client.Packet{}, errors.New("no such file")
				}
				return client.Packet{RepoID: name}, nil
			}
			if !yield(packetInput{name, load}) {
				return
			}
		}
	})
	if err == nil || !strings.Contains(err.Error(), "send gone: no such file") || strings.Contains(err.Error(), "canceled") {
		t.Errorf("failure: %v", err)
	}
	// b was either in flight or is reported as not sent.
	if got := out.String(); got != "a 1\nb 1\n" && (got != "a 1\n" || !strings.Contains(err.Error(), "from b on")) {
		t.Errorf("receipts: %q, %v", got, err)
	}
}

// Packets after a refused one are not sent, because that would break the repository's order.
func TestSendStopsAfterARefusal(t *testing.T) {
	e := startNode(t)
	c, err := client.Dial(t.Context(), e.Addresses.GRPC)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	sent := 0
	err = (&sender{client: c, output: "text", out: io.Discard, stderr: io.Discard}).run(t.Context(), func(yield func(packetInput) bool) {
		for i := range 4 * maxUnacknowledged {
			load := func() (client.Packet, error) {
				if sent++; i == 0 {
					return client.Packet{}, errors.New("refused")
				}
				return client.Packet{RepoID: "acme/api"}, nil
			}
			if !yield(packetInput{fmt.Sprint("file", i), load}) {
				return
			}
		}
	})
	// Some packets are in flight before the refusal arrives.
	if sent > maxUnacknowledged+4 || err == nil || !strings.Contains(err.Error(), "not sent after that: ") {
		t.Errorf("%d of %d were sent: %v", sent, 4*maxUnacknowledged, err)
	}
}

// A file that is not compressed as --encoding says is found before anything is sent.
func TestSendChecksTheEncoding(t *testing.T) {
	startNode(t)
	dir := t.TempDir()
	packed, plain := filepath.Join(dir, "a.gz"), filepath.Join(dir, "b.gz")
	if err := errors.Join(os.WriteFile(packed, []byte("\x1f\x8b\x08..."), 0o644), os.WriteFile(plain, []byte("plain"), 0o644)); err != nil {
		t.Fatal(err)
	}
	if r := cli(t, "", "send", "--repo", "a", "--encoding", "gzip", packed, plain); r.code != 2 || r.out != "" || !strings.Contains(r.err, "b.gz") || !strings.Contains(r.err, "not compressed with gzip") {
		t.Errorf("a plain file: %+v", r)
	}
	if r := cli(t, "plain", "send", "--repo", "a", "--encoding", "zstd"); r.code != 1 || r.out != "" || !strings.Contains(r.err, "not compressed with zstd") {
		t.Errorf("plain standard input: %+v", r)
	}
	if r := cli(t, "plain", "call", "--repo", "a", "--group", "g", "--encoding", "gzip"); r.code != 2 || !strings.Contains(r.err, "not compressed with gzip") {
		t.Errorf("a call: %+v", r)
	}
	if r := cli(t, "", "send", "--repo", "a", "--encoding", "gzip", packed); r.code != 0 || r.out != "a 1\n" {
		t.Errorf("a packed file: %+v", r)
	}
}
