package server_test

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/server"
)

func TestExistingDataFolderBecomesPrivate(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("files have no modes")
	}
	t.Parallel()
	for _, foreign := range []string{"", "notes.txt"} {
		dir := dataDir(t)
		start(t, dir).stop()
		if foreign != "" {
			testkit.NoError(t, os.WriteFile(filepath.Join(dir, foreign), nil, 0o600))
		}
		var files []string
		testkit.NoError(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
			files = append(files, path)
			return os.Chmod(path, 0o755)
		}))
		start(t, dir).stop()
		open := slices.DeleteFunc(files, func(path string) bool {
			info, err := os.Stat(path)
			return err != nil || info.Mode().Perm() != 0o755
		})
		status := exec.Command("sh", "-c", "git init -q && git status --porcelain -uall")
		status.Dir = filepath.Dir(dir)
		want := []any{[]string{}, ""}
		if foreign != "" { // the node leaves a shared folder, and the files of others, as they are
			want = []any{[]string{dir, filepath.Join(dir, foreign)}, "?? waystation-data/notes.txt\n"}
		}
		testkit.Equal(t, "open files, and what Git sees", []any{open, string(testkit.Must(status.Output()))}, want)
	}
}

func TestNewNodeNeedsASecretWhereClientsNeedAKey(t *testing.T) {
	t.Parallel()
	root := startKeyed(t)
	withKey := func(key string) func(*config.Config) {
		return func(c *config.Config) { c.Security.AdminKeyFile = keyFile(t, key) }
	}
	says(t, launch(t, dataDir(t), server.Hooks{}, joining(root.n, "stranger")).turnedAway(), "one of its secrets", "--admin-key-file")
	says(t, launch(t, dataDir(t), server.Hooks{}, joining(root.n, "guesser"), withKey(apikey.New())).turnedAway(), "one of its secrets")
	start(t, dataDir(t), joining(root.n, "second"), withKey(root.key))
}

func TestNewNodeThatExpectsOthersWaitsBetweenTwoClusters(t *testing.T) {
	t.Parallel()
	a, b := start(t, dataDir(t)), start(t, dataDir(t))
	n := launch(t, dataDir(t), server.Hooks{}, func(c *config.Config) {
		c.Name, c.Join, c.BootstrapExpect = "new", a.Addresses.Gossip+","+b.Addresses.Gossip, 3
	})
	await(t, "an explanation", func() bool { return strings.Contains(n.log.String(), "--join names several clusters") })
	testkit.Equal(t, "members", []int{len(a.describe().GetNodes()), len(b.describe().GetNodes())}, []int{1, 1})
}

func TestWorkersKeyMustReachAllOfItsGroup(t *testing.T) {
	t.Parallel()
	root := startKeyed(t)
	worker := root.in("default").newKey(`"name":"w","allow":["work"],"groups":["*"],"repos":["acme/*","!acme/secret"]`)
	for name, x := range map[string]struct {
		repos string
		want  codes.Code
	}{
		"all":      {`"*"`, codes.PermissionDenied},
		"two":      {`"acme/api","globex/*"`, codes.PermissionDenied},
		"excluded": {`"acme/*"`, codes.PermissionDenied},
		"within":   {`"acme/api/*"`, codes.OK},
		"same":     {`"acme/*","!acme/s*"`, codes.OK},
	} {
		root.mustHTTP("POST /v1/groups", `{"name":"`+name+`","repos":[`+x.repos+`]}`, nil)
		worker.want("POST /v1/groups/"+name+"/pull", `{}`, x.want)
		worker.want("Settle", `{"group":"`+name+`"}`, x.want)
	}
	if _, err := worker.tryWork("all"); err == nil || !strings.Contains(err.Error(), "takes other repositories too") {
		t.Errorf("a stream: %v", err)
	}
}

func TestCancelledTimerIsInTheAudit(t *testing.T) {
	t.Parallel()
	lead := startKeyed(t).newTeam("acme")
	lead.must("Publish", `{"packet":{"repo_id":"r","timer":"payment","timer_in":"3600s"}}`, nil)
	lead.newKey(`"name":"other","allow":["publish"]`).want("DELETE /v1/timers?repo=r&name=payment", "", codes.OK)
	testkit.Equal(t, "the key", lead.awaitRecord("", "timer cancel", "r payment").Key, "other")
}

func TestSignInOfAClusterKeyIsInNoNamespacesAudit(t *testing.T) {
	t.Parallel()
	root := startKeyed(t)
	lead := root.in("default").newKey(`"name":"lead","allow":["admin"]`)
	signedIn(t, root)
	signedIn(t, lead)
	signIns := func(h keyHolder, query string) (keys []string) {
		for _, r := range h.records(query) {
			if r.Action == "sign in" {
				keys = append(keys, r.Key)
			}
		}
		return keys
	}
	await(t, "both records", func() bool { return len(signIns(root, "all=true")) == 2 })
	testkit.Equal(t, "what the namespace sees", signIns(lead, ""), []string{"lead"})
}
