package docs

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

// TestEarlierDataFolders starts a node on a data folder that an earlier commit wrote, and checks that all of its
// content is there. datafolder.sh writes the folders. The repository in/state was flushed to the state, and in/log
// must be replayed from the log. The content expires ten years after it was written.
func TestEarlierDataFolders(t *testing.T) {
	for _, commit := range []string{"85883d2", "b3535e6", "19aeb57", "76b7493", "5adbfce2", "6baff97e", "a7ec3326", "f23294f45"} {
		t.Run(commit, func(t *testing.T) {
			dir := t.TempDir()
			extractArchive(t, "testdata/data-"+commit+".tar.gz", dir)
			n := startNode(t, dir, "--cluster-name", "fixture")
			wantFragments(t, n.run("group show build --output json"),
				`"max_attempts":7,`, `"lease":"42s"`, `"max_batch":9,`, `"strategy":"round-robin"`)
			wantFragments(t, n.run("group show audit --output json"), `"order_policy":"block"`)
			wantPackets(t, n, "build", 3, 4)
			wantPackets(t, n, "audit", 1, 2, 3, 4)
			for _, repo := range []string{"in/state", "in/log"} {
				wantFragments(t, n.run("dead list --group build --output json --repo", repo),
					`"sequence":"2"`, `"packet_id":"id-2"`, `"reason":"rejected"`, `"last_error":"the reason"`)
				wantFragments(t, n.run("result --group build", repo, "id-1"), "the result")
				// An id with a result is remembered as long as the result, beyond the dedup window.
				wantFragments(t, n.run("send --id id-1 --output json --repo", repo), `"sequence":"1"`, `"duplicate":true`)
				wantFragments(t, n.run("send --id new --output json --repo", repo), `"sequence":"5"`, `"duplicate":false`)
			}
			n.run("verify")
			if code := n.stop(); code != 0 {
				t.Errorf("exit code %d: %s", code, n.log.String())
			}
		})
	}
}

// wantPackets checks that a group gets exactly these sequences of both repositories, in order, as they were sent.
func wantPackets(t *testing.T, n *node, group string, sequences ...int) {
	t.Helper()
	got := map[string][]string{}
	until(t, "the packets of "+group, func() bool {
		var pulled struct {
			Deliveries []struct {
				Repo     string `json:"repo_id"`
				ID       string `json:"packet_id"`
				Sequence string
				Content  []byte
				Metadata map[string]string
			}
		}
		answer := n.want(http.StatusOK, "POST /v1/groups/"+group+"/pull", `{"max":100,"wait_ms":1000}`)
		testkit.NoError(t, json.Unmarshal([]byte(answer), &pulled))
		for _, d := range pulled.Deliveries {
			got[d.Repo] = append(got[d.Repo], fmt.Sprintf("%s %s %q %v", d.Sequence, d.ID, d.Content, d.Metadata))
		}
		return len(got) >= 2
	})
	for _, repo := range []string{"in/state", "in/log"} {
		var want []string
		for _, seq := range sequences {
			want = append(want, fmt.Sprintf(`%[1]d id-%[1]d "%[2]s %[1]d" map[n:%[1]d]`, seq, repo))
		}
		if !slices.Equal(got[repo], want) {
			t.Errorf("group %s got %q of %s, want %q", group, got[repo], repo, want)
		}
	}
}

func wantFragments(t *testing.T, output string, fragments ...string) {
	t.Helper()
	for _, f := range fragments {
		if !strings.Contains(output, f) {
			t.Errorf("%s is missing in %s", f, output)
		}
	}
}

// extractArchive writes the regular files of a .tar.gz into dir.
func extractArchive(t *testing.T, archive, dir string) {
	t.Helper()
	f, err := os.Open(archive)
	testkit.NoError(t, err)
	defer f.Close()
	z, err := gzip.NewReader(f)
	testkit.NoError(t, err)
	for files := tar.NewReader(z); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		testkit.NoError(t, err)
		if h.Typeflag != tar.TypeReg {
			continue
		}
		content, err := io.ReadAll(files)
		testkit.NoError(t, err)
		path := filepath.Join(dir, h.Name)
		testkit.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		testkit.NoError(t, os.WriteFile(path, content, 0o600))
	}
}
