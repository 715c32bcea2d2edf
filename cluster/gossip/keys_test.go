package gossip

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/waystation/waystation/internal/testkit"
)

func TestParseKeys(t *testing.T) {
	for name, c := range map[string]struct {
		text string
		want int
		err  string
	}{
		"one":       {key(1), 1, ""},
		"several":   {"# new\n" + key(1) + "\n\n  " + key(2) + "\r\n", 2, ""},
		"short key": {"MTIzNDU2Nzg5MDEyMzQ1Ng==", 1, ""},
		"Notepad":   {"\ufeff" + key(1) + "\r\n", 1, ""},
		"CR":        {"# old\r" + key(1) + "\r" + key(2), 2, ""},
		"joined":    {"\ufeff" + key(1) + "\r\n\ufeff" + key(2), 2, ""},
		"empty":     {"\n# nothing\n", 0, "no key"},
		"no base64": {key(1) + "\nsecret word", 0, "line 2"},
		"size":      {"YWJj", 0, "3 bytes"},
		"twice":     {key(1) + "\n" + key(1), 0, "repeats"},
		"many":      {strings.Join(many(17), "\n"), 0, "17 keys"},
	} {
		got, err := parseKeys([]byte(c.text))
		if len(got) != c.want || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%s: %d keys, %v", name, len(got), err)
		}
		if err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: the line is in the error: %v", name, err)
		}
	}
}

func many(n int) (out []string) {
	for i := range n {
		out = append(out, key(byte(i)))
	}
	return out
}

// Keys change while readers iterate over them, as memberlist does for each packet. A key that is in
// both files must be present whenever other nodes may encrypt with it.
func TestSetKeysUnderReaders(t *testing.T) {
	raw := func(ids ...byte) (out [][]byte) {
		for _, id := range ids {
			out = append(out, slices.Repeat([]byte{id}, 32))
		}
		return out
	}
	ring, err := memberlist.NewKeyring(raw(1, 2, 3), raw(1)[0])
	testkit.NoError(t, err)
	stop := make(chan struct{})
	var readers sync.WaitGroup
	for range 2 {
		readers.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				seen := map[byte]bool{}
				for _, k := range ring.GetKeys() {
					if seen[k[0]] {
						t.Errorf("key %d twice", k[0])
					}
					seen[k[0]] = true
				}
				if !seen[1] {
					t.Error("the key that is in all files is missing")
				}
			}
		})
	}
	for range 500 {
		for _, want := range [][]byte{{1, 2, 3, 4}, {1, 4}, {1}, {1, 2, 3}} {
			testkit.NoError(t, setKeys(ring, raw(want...)))
			got := ring.GetKeys()
			sorted := slices.SortedFunc(slices.Values(got), bytes.Compare)
			if !slices.EqualFunc(sorted, raw(want...), bytes.Equal) || !bytes.Equal(got[0], raw(want[0])[0]) {
				t.Fatalf("got %v, want %v", got, want)
			}
		}
	}
	close(stop)
	readers.Wait()
}

// Rotates keys as the comment of ReloadKeys describes, while record updates are being gossiped.
func TestRotateKeysUnderWay(t *testing.T) {
	t.Parallel()
	var all []*Gossip
	var files []string
	for id := byte(1); id <= 3; id++ {
		files = append(files, keyFile(t, 1))
		g := start(t, id, keys(files[id-1]))
		if id > 1 {
			join(t, g, all[0])
		}
		all = append(all, g)
	}
	boot := uint64(1)
	told := func() {
		boot++
		for _, g := range all {
			testkit.NoError(t, g.UpdateMeta(Meta{Node: g.config.Meta.Node, Boot: boot}))
		}
		for _, g := range all {
			await(t, "all records come through", func() bool {
				return len(g.Members()) == 3 && !slices.ContainsFunc(g.Members(), func(m Member) bool { return m.Boot != boot })
			})
		}
	}
	told()
	for _, file := range [][]byte{{1, 2}, {2, 1}, {2}} {
		for i, g := range all {
			writeKeys(t, files[i], file...)
			testkit.NoError(t, g.ReloadKeys())
			told()
		}
	}
	if got := all[0].keyring.GetKeys(); len(got) != 1 || got[0][0] != 2 {
		t.Fatalf("keys at the end: %v", got)
	}
	late := start(t, 4, keys(keyFile(t, 1)))
	if _, err := late.Join(t.Context(), []string{all[0].Address().String()}); err == nil {
		t.Fatal("the old key still opens the door")
	}
}

func TestReloadKeepsTheOldKeysOnAnError(t *testing.T) {
	file := keyFile(t, 1)
	g := start(t, 1, keys(file))
	for _, text := range []string{"", "not base64!", "YWJj"} {
		testkit.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		if err := g.ReloadKeys(); err == nil {
			t.Errorf("%q was taken", text)
		}
	}
	testkit.NoError(t, os.Remove(file))
	if err := g.ReloadKeys(); err == nil {
		t.Error("a missing file was taken")
	}
	if got := g.keyring.GetKeys(); len(got) != 1 || got[0][0] != 1 {
		t.Fatalf("keys: %v", got)
	}
	if err := start(t, 2).ReloadKeys(); err == nil {
		t.Error("a node without keys reloaded them")
	}
}

// With a key, any address may be bound; a wildcard advertises a real one.
func TestWildcardWithAKey(t *testing.T) {
	g, err := tryStart(t, 1, keys(keyFile(t, 1)), bind(netip.MustParseAddrPort("127.0.0.1:0")), func(c *Config) {
		c.Advertise = netip.MustParseAddrPort("192.0.2.7:0")
	})
	testkit.NoError(t, err)
	if at := g.Address(); at.Addr().String() != "192.0.2.7" || int(at.Port()) != g.Port() {
		t.Fatalf("advertised %v, port %d", at, g.Port())
	}
	at, err := advertiseAddress(Config{Bind: netip.MustParseAddrPort("0.0.0.0:0")}, 5)
	if err == nil && (at.Addr().IsUnspecified() || at.Port() != 5) {
		t.Fatalf("wildcard advertises %v", at)
	}
	if err != nil && !strings.Contains(err.Error(), "--advertise") {
		t.Fatal(err)
	}
}

// Changing the files is enough, without a call of ReloadKeys, even if a file is invalid for a
// while.
func TestKeysOfChangedFiles(t *testing.T) {
	soon := func(c *Config) { c.keyPollOverride = 20 * time.Millisecond }
	files := []string{keyFile(t, 1), keyFile(t, 1)}
	one, two := start(t, 1, keys(files[0]), soon), start(t, 2, keys(files[1]), soon)
	join(t, two, one)
	sees(t, one, 1, 2)
	putFile(t, files[0], "half a li")
	await(t, "the bad file to be told of", func() bool { return count(t, one, "key_reload_errors_total", "") == 1 })
	writeKeys(t, files[0], 3)
	await(t, "a file without the key in use to be told of", func() bool { return count(t, one, "key_reload_errors_total", "") == 2 })
	for round, file := range [][]byte{{1, 2}, {2, 1}, {2}} {
		for i, g := range []*Gossip{one, two} {
			writeKeys(t, files[i], file...)
			await(t, "the new keys", func() bool { return count(t, g, "key_reloads_total", "") >= float64(round+1) })
		}
	}
	sees(t, one, 1, 2)
	sees(t, two, 1, 2)
	if _, err := start(t, 3, keys(keyFile(t, 2))).Join(t.Context(), []string{one.Address().String()}); err != nil {
		t.Errorf("the new key does not open the door: %v", err)
	}
	if _, err := start(t, 4, keys(keyFile(t, 1))).Join(t.Context(), []string{one.Address().String()}); !errors.Is(err, ErrKey) {
		t.Errorf("the old key: %v", err)
	}
}

func TestKeyFileErrorsNameTheFile(t *testing.T) {
	dir := t.TempDir()
	_, err := LoadKeys(dir)
	testkit.Prints(t, "a folder", "true", errors.Is(err, syscall.EISDIR))
	path := filepath.Join(dir, "keys")
	_, err = LoadKeys(path)
	testkit.Prints(t, "a missing file", "true", errors.Is(err, os.ErrNotExist))
	putFile(t, path, "# a comment\n\n"+key(1)+"!")
	_, err = LoadKeys(path)
	testkit.Prints(t, "a damaged line", "read gossip keys: "+path+": line 3 is not base64", err)
	putFile(t, path, key(1)+"\n"+strings.Repeat("#", 1<<17))
	_, err = LoadKeys(path)
	testkit.Prints(t, "a line that is too long", "true", strings.Contains(fmt.Sprint(err), path+" is larger than"))
	all, err := parseKeys([]byte(strings.Join(many(maxKeys), "\n")))
	testkit.Prints(t, "the most keys", "16 <nil>", len(all), err)
}

func TestReloadWarnsIfOthersCannotReadThisNode(t *testing.T) {
	g, _ := offline(t, nil)
	g.config.KeyFile = keyFile(t, 1)
	g.keyring, _ = memberlist.NewKeyring(nil, bytes.Repeat([]byte{1}, 32))
	putFile(t, g.config.KeyFile, "")
	testkit.Prints(t, "an empty file", "read gossip keys: "+g.config.KeyFile+": the file has no key", g.ReloadKeys())
	testkit.Prints(t, "a node without keys", "true", strings.Contains(fmt.Sprint(new(Gossip).ReloadKeys()), "started without a key file"))
	for _, c := range []struct {
		ring []byte
		want string
	}{{[]byte{1, 2}, "1 false true"}, {[]byte{2, 1}, "2 false true"}, {[]byte{3, 2}, "3 true true"}} {
		log := logOf(g)
		writeKeys(t, g.config.KeyFile, c.ring...)
		testkit.Prints(t, "reload", "<nil>", g.ReloadKeys())
		testkit.Prints(t, "first key, warned, logged", c.want, g.keyring.GetPrimaryKey()[0], strings.Contains(log.String(), "the first gossip key is new here"), strings.Contains(log.String(), `reloaded" keys=2`))
	}
}
