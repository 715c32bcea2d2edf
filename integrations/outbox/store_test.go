package outbox_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/outbox"
	"github.com/waystation/waystation/internal/testkit"
)

func TestAFullOutboxStoresAllOrNothing(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	o := configure(newOutbox(t, n.addr).Dir, func(s *outbox.Settings) { s.MaxPackets, s.MaxBytes = 3, 1000 })
	store(t, o, "r", "0", strings.Repeat("1", 500))
	testkit.IsError(t, "by count", tryStore(o, "r", "a", "b"), outbox.ErrFull)
	testkit.IsError(t, "by bytes", tryStore(o, "r", strings.Repeat("c", 500)), outbox.ErrFull)
	store(t, o, "r", "2")
	testkit.Equal(t, "files left behind", len(testkit.Must(os.ReadDir(filepath.Join(o.Dir, "incoming")))), 0)
	flush(t, o)
	testkit.Equal(t, "sent", len(n.contents("r")), 3)

	store(t, o, "r", numbers(3)...)
	testkit.NoError(t, os.RemoveAll(filepath.Join(o.Dir, "waiting")))
	store(t, testkit.Must(outbox.Open(o.Dir)), "r", numbers(3)...) // packets that were deleted by hand no longer count against the limit
}

func TestPacketsThatNoNodeAcceptsAreRefusedAtOnce(t *testing.T) {
	t.Parallel()
	o := newOutbox(t, "")
	for field, p := range map[string]client.Packet{
		"repo_id":        {RepoID: "r\n"},
		"unordered":      {RepoID: strings.Repeat("r", 500), Unordered: true},
		"content":        {RepoID: "r", Content: make([]byte, 8<<20+1)},
		"metadata":       {RepoID: "r", Metadata: map[string]string{"k": "\xff"}},
		"time_to_live":   {RepoID: "r", TimeToLive: -1e9},
		"deliver_after:": {RepoID: "r", TimeToLive: 1e9, DeliverAfter: 2e9},
	} {
		err := storePackets(o, outbox.Packet{Packet: client.Packet{RepoID: "fine"}}, outbox.Packet{Packet: p})
		if err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("%s: %v", field, err)
		}
	}
	testkit.Equal(t, "waiting", testkit.Must(o.Status()).Waiting, 0)
}

// releasedFile is a packet in format 1. Every later version must still send it.
const releasedFile = "57534f31005b8e7e0a017212036669782a200a1a4d53555643374c5a5356544a324135374f4949584e575646484b100118015a0c08d180cdd90610a6afbadc026dab5c9f62"

func TestEveryDamageIsSetAside(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	o, intact := newOutbox(t, n.addr), testkit.Must(hex.DecodeString(releasedFile))
	var files [][]byte
	for i := range intact {
		flipped := slices.Clone(intact)
		flipped[i] ^= 1 << (i % 8)
		if files = append(files, flipped); i%4 == 0 {
			files = append(files, intact[:i])
		}
	}
	for i, data := range append(files, intact) {
		testkit.NoError(t, os.WriteFile(waitingFile(o, i+1), data, 0o600))
	}
	testkit.NoError(t, os.WriteFile(filepath.Join(o.Dir, "waiting", ".DS_Store"), nil, 0o600))
	flush(t, o)
	aside := testkit.Must(o.Status()).SetAside
	testkit.Equal(t, "set aside, with the intact packet behind them", len(aside), len(files)+1)
	testkit.Equal(t, "dropped", testkit.Must(o.Drop(nil)), len(files))
	flush(t, o)
	testkit.Equal(t, "sent", n.contents(""), []string{"fix"})
	for _, p := range aside[:len(files)] {
		if !strings.Contains(p.Reason, "damaged") {
			t.Errorf("%+v", p)
		}
	}
}

func TestOrderSurvivesAWrongLedger(t *testing.T) {
	for name, spoil := range map[string]func(path string, old []byte) error{
		"deleted": func(path string, _ []byte) error { return os.Remove(path) },
		"damaged": func(path string, old []byte) error { return os.WriteFile(path, make([]byte, len(old)), 0o600) },
		"behind":  func(path string, old []byte) error { return os.WriteFile(path, old, 0o600) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startNode(t)
			o := newOutbox(t, n.addr)
			store(t, o, "r", "0")
			flush(t, o)
			ledger := filepath.Join(o.Dir, "ledger")
			old := testkit.Must(os.ReadFile(ledger))
			store(t, o, "r", "1", "2")
			testkit.NoError(t, spoil(ledger, old))
			store(t, testkit.Must(outbox.Open(o.Dir)), "r", "3")
			testkit.NoError(t, os.Rename(waitingFile(o, 4), waitingFile(o, 9))) // create a gap in the numbers, as copying an active outbox can
			flush(t, o)
			testkit.Equal(t, "sent", n.contents("r"), numbers(4))
		})
	}
}

func TestFoldersThatAreNotOutboxesAreLeftAlone(t *testing.T) {
	t.Parallel()
	for file, want := range map[[2]string]string{
		{"main.go", ""}:                   "has other files",
		{"outbox.json", `{"version": 2}`}: "update it",
		{"outbox.json", `{"vers`}:         "is damaged",
	} {
		dir := t.TempDir()
		testkit.NoError(t, os.WriteFile(filepath.Join(dir, file[0]), []byte(file[1]), 0o600))
		if _, err := outbox.Configure(dir, func(*outbox.Settings, bool) error { return nil }); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v", file, err)
		}
		testkit.Equal(t, "files", len(testkit.Must(os.ReadDir(dir))), 1)
	}
	testkit.IsError(t, "an empty folder", testkit.ErrorOf(outbox.Open(t.TempDir())), outbox.ErrNoOutbox)
}

func TestSendersMustMeanTheOutboxsDestination(t *testing.T) {
	type to = outbox.Destination
	for _, c := range []struct {
		own, sender to
		inherited   bool
		want        string
	}{
		{to{Addr: "a:1,b:1"}, to{Addr: "c:1,b:1", Namespace: "default"}, false, ""},
		{to{Addr: "a:1"}, to{Addr: "b:1"}, true, "address"},
		{to{Addr: "a:1"}, to{}, false, "address"},
		{to{}, to{Addr: "a:1"}, true, "address"},
		{to{Namespace: "acme"}, to{}, false, "namespace"},
		{to{Addr: "a:1", Namespace: "acme", KeyFile: "/k", TLS: "true"}, to{}, true, ""},
		{to{KeyFile: "/k"}, to{KeyFile: "/k", Namespace: "default"}, true, "namespace"},
		{to{KeyFile: "/k"}, to{Key: "other"}, true, "key"},
		{to{TLS: "false"}, to{TLS: "true"}, true, "setting for TLS"},
	} {
		testkit.Equal(t, fmt.Sprintf("%#v", c), outbox.Settings{Destination: c.own, Inherited: c.inherited}.Conflict(c.sender), c.want)
	}
}

func TestFailuresOfSilentSendersAreKept(t *testing.T) {
	for _, name := range []string{"HOME", "XDG_CACHE_HOME", "LocalAppData"} {
		t.Setenv(name, t.TempDir())
	}
	o := newOutbox(t, "")
	outbox.NoteFailure(o.Dir, errors.New("bad input"))
	outbox.NoteFailure(filepath.Join(o.Dir, "missing"), errors.New("no folder"))
	testkit.Equal(t, "in the outbox", testkit.Must(o.Status()).LastFailure.Message, "bad input")
	testkit.Equal(t, "without one", outbox.HomelessFailure().Message, "no folder")
}

func BenchmarkStore(b *testing.B) {
	for _, waiting := range []int{0, 100_000} {
		b.Run(fmt.Sprint("waiting=", waiting), func(b *testing.B) {
			o := configure(newOutbox(b, "").Dir, func(s *outbox.Settings) { s.MaxPackets = 1 << 30 })
			for i := range waiting {
				testkit.NoError(b, os.WriteFile(waitingFile(o, i+1), nil, 0o600))
			}
			content := strings.Repeat("x", 1024)
			store(b, o, "r", content) // the first Store counts the existing files, so keep it out of the measurement
			for b.Loop() {
				store(b, testkit.Must(outbox.Open(o.Dir)), "r", content)
			}
		})
	}
}
