package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit/fakenode"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/backup/s3/s3test"
)

func s3Variables(service *s3test.Server) map[string]string {
	return map[string]string{"AWS_ENDPOINT_URL": service.URL, "AWS_ACCESS_KEY_ID": s3test.AccessKeyID + "\n", "AWS_SECRET_ACCESS_KEY": "secret"}
}

func TestBackupToAStoreAndRestoreFromIt(t *testing.T) {
	for name, store := range map[string]string{"folder": "saved", "bucket": "s3://bucket/prod/"} {
		t.Run(name, func(t *testing.T) {
			e, env := startLocalNode(t), s3Variables(s3test.Start(t))
			run := func(line string) commandResult {
				return cliEnv(t, "", env, strings.Fields(strings.ReplaceAll(line, "STORE", store))...)
			}
			run("backups STORE").says(t, exitOK, "there are no backups")
			run("restore --from STORE --data-dir new --if-empty").says(t, exitFailure, "no complete backup")
			var made [3]struct {
				Name    string
				Deleted []string
			}
			for i := range made {
				cli(t, fmt.Sprint("packet-", i), "send", "--repo", "r").says(t, exitOK)
				if r := run("backup --to STORE --keep 2 --output json"); r.code != exitOK || strings.Contains(r.err, "WARNING") || json.Unmarshal([]byte(r.out), &made[i]) != nil {
					t.Fatalf("%+v", r)
				}
			}
			if last, err := backup.ReadLast(e.DataDir); last.Format("20060102T150405.000Z") != made[2].Name[:20] || !slices.Equal(made[2].Deleted, []string{made[0].Name}) {
				t.Errorf("recorded: %v, %v; backups: %+v", last, err, made)
			}
			run("backups STORE").says(t, exitOK, made[1].Name, made[2].Name, "complete")
			run("backups STORE --output json").says(t, exitOK, `"name":"`+made[1].Name, `"state":"complete"`)
			run("restore --from STORE --data-dir older --output json "+made[1].Name).says(t, exitOK, `"backup":"`+made[1].Name)
			run("restore --from STORE --data-dir gone "+made[0].Name).says(t, exitFailure, "not a complete backup")

			const restore = "restore --from STORE --data-dir new --name n-0 --cluster-name second --if-empty"
			run(restore+" --only-on n-1").says(t, exitOK, "only n-1 restores")
			run(restore+" --peers "+e.Addresses.HTTP).says(t, exitOK, "belongs to a cluster")
			run(restore+" --only-on n-0").says(t, exitOK, "new cluster second", made[2].Name)
			run("restore --from STORE --data-dir new").says(t, exitFailure, "not empty")
			cfg := testConfig(t)
			cfg.DataDir, cfg.Name, cfg.ClusterName = "new", "n-0", "second"
			restored, _ := serve(t, cfg)
			delete(env, "AWS_ACCESS_KEY_ID") // later starts do not depend on the store
			run(restore).says(t, exitOK, "holds a node already")
			run("tail r --addr "+restored.Addresses.GRPC).says(t, exitOK, "packet-0", "packet-1", "packet-2")
		})
	}
}

func TestOnlyAStoredBackupIsRecordedAndDisplacesOthers(t *testing.T) {
	e, service := startLocalNode(t), s3test.Start(t)
	run := func(refused string) commandResult {
		service.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			fails := r.Method == refused && strings.HasSuffix(r.URL.Path, "manifest.json")
			if fails {
				s3test.Refuse(w, http.StatusForbidden, "AccessDenied")
			}
			return fails
		})
		return cliEnv(t, "", s3Variables(service), "backup", "--to", "s3://bucket", "--keep", "1")
	}
	run("").says(t, exitOK)
	keys := service.Keys()
	first, _ := backup.ReadLast(e.DataDir)
	run(http.MethodPut).says(t, exitFailure, "AccessDenied")
	if last, _ := backup.ReadLast(e.DataDir); !last.Equal(first) || !slices.Equal(service.Keys(), keys) {
		t.Errorf("after a failure: recorded %v, objects %q", last, service.Keys())
	}
	run(http.MethodDelete).says(t, exitFailure, "the backup is complete, but older data was not deleted")
	if last, _ := backup.ReadLast(e.DataDir); !last.After(first) {
		t.Errorf("a good backup is not recorded: %v", last)
	}
}

func TestUnreadableManifestStopsNoListingOrRetention(t *testing.T) {
	startLocalNode(t)
	for code, status := range map[string]int{"InvalidObjectState": http.StatusForbidden, "AccessDenied": http.StatusForbidden, "KMS.DisabledException": http.StatusBadRequest} {
		service := s3test.Start(t)
		run := func(line string) commandResult { return cliEnv(t, "", s3Variables(service), strings.Fields(line)...) }
		run("backup --to s3://bucket").says(t, exitOK)
		run("backup --to s3://bucket").says(t, exitOK)
		keys := service.Keys()
		older, unreadable := path.Dir(keys[0]), path.Dir(keys[len(keys)-1])
		service.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			refused := r.Method == http.MethodGet && strings.Contains(r.URL.Path, unreadable)
			if refused {
				s3test.Refuse(w, status, code)
			}
			return refused
		})
		run("restore --from s3://bucket --data-dir new").says(t, exitFailure, code) // and not the older backup
		run("backup --to s3://bucket --keep 1").says(t, exitOK, "deleted: "+older+"\n", unreadable+" stays", code)
		run("backups s3://bucket").says(t, exitOK, "unreadable", "complete", unreadable, code)
	}
}

func TestBucketThatDemandsEncryption(t *testing.T) {
	startLocalNode(t)
	service := s3test.Start(t)
	run := func(line string) commandResult { return cliEnv(t, "", s3Variables(service), strings.Fields(line)...) }
	service.DemandEncryption("AES256", "")
	run("backup --to s3://bucket").says(t, exitFailure, "AccessDenied", "set --s3-sse")
	run("backup --to s3://bucket --s3-sse AES256").says(t, exitOK)
	service.DemandEncryption("aws:kms", "key")
	run("backup --to s3://bucket --s3-sse aws:kms").says(t, exitFailure, "--s3-sse-kms-key-id")
	run("backup --to s3://bucket --s3-sse aws:kms --s3-sse-kms-key-id key --keep 1").says(t, exitOK, "deleted: ")
	run("restore --from s3://bucket --data-dir new").says(t, exitOK, "the new cluster")
}

func TestRetentionSaysThatAVersionedBucketKeepsTheData(t *testing.T) {
	startLocalNode(t)
	service := s3test.Start(t)
	run := func(output string) commandResult {
		return cliEnv(t, "", s3Variables(service), "backup", "--to", "s3://bucket", "--keep", "1", "--output", output)
	}
	run("text").says(t, exitOK)
	run("json").says(t, exitOK, `"deleted":["`, `"versions_remain":false`)
	service.EnableVersioning()
	run("json").says(t, exitOK, `"versions_remain":true`)
	run("text").says(t, exitOK, "deleted: ", "old versions")
}

func TestBackupAndRestoreWithARole(t *testing.T) {
	startLocalNode(t)
	service := s3test.Start(t)
	if err := os.WriteFile("token", []byte(s3test.Token), 0o600); err != nil {
		t.Fatal(err)
	}
	web := map[string]string{"AWS_ENDPOINT_URL": service.URL, "AWS_WEB_IDENTITY_TOKEN_FILE": "token", "AWS_ROLE_ARN": s3test.Role}
	cliEnv(t, "", web, "backup", "--to", "s3://bucket").says(t, exitOK)
	agent := map[string]string{"AWS_CONTAINER_CREDENTIALS_FULL_URI": service.URL + s3test.AgentPath, "AWS_CONTAINER_AUTHORIZATION_TOKEN": s3test.Token}
	cliEnv(t, "", agent, "restore", "--from", "s3://bucket", "--s3-endpoint", service.URL, "--data-dir", "new").says(t, exitOK, "the new cluster")
}

func TestRestoreAfterAnInterruption(t *testing.T) {
	saved := oldBackup(t)
	interrupted := func(remains string) string {
		data := t.TempDir()
		if err := os.MkdirAll(filepath.Join(data, remains, "log"), 0o700); err != nil {
			t.Fatal(err)
		}
		return data
	}
	cli(t, "", "restore", saved, "--data-dir", interrupted("restore.partial")).says(t, exitOK, "the new cluster")
	// The earlier restore may have used another backup, so the exit code must not confirm this one.
	from := []string{"restore", "--from", filepath.Dir(saved), filepath.Base(saved), "--data-dir"}
	cli(t, "", append(from, interrupted("restore.complete"))...).says(t, exitFailure, "an earlier restore", "start that node")
	cli(t, "", append(from, interrupted("restore.complete"), "--if-empty")...).says(t, exitOK, "is now complete")
}

func TestBackupOfAnOlderNodeWarnsOfTheMetric(t *testing.T) {
	n := fakenode.Start(t)
	const head = `ExportGroup head{cluster_id:"\x0a\x0b\x0c\x0d" partitions:1 group:%d}`
	n.Script(0, `DescribeCluster cluster_id:"0a0b0c0d" partitions{}`, fmt.Sprintf(head, 1), fmt.Sprintf(head, 0), "RecordBackup !UNIMPLEMENTED unknown")
	cli(t, "", "backup", "--to", t.TempDir(), "--addr", n.Addr).says(t, exitOK, "1 partitions", "metrics do not show it")
}

func TestWrongUseOfAStore(t *testing.T) {
	env := s3Variables(s3test.Start(t))
	env["WAYSTATION_ADDR"] = fakenode.Start(t).Addr
	t.Chdir(t.TempDir())
	for line, want := range map[string]string{
		"backup":                                         "want one folder",
		"backup d --to e":                                "want one folder",
		"backup --to=":                                   "want one folder",
		"backup s3://bucket":                             "write --to s3://bucket",
		"backup d --keep 3":                              "--keep needs --to",
		"backup --to d --keep 0":                         "at least 1",
		"backup --to d --keep-for 0s":                    "want a duration",
		"backup --to gs://bucket":                        "want a folder or s3://",
		"backup --to s3:/bucket":                         "want a folder or s3://",
		"backup --to d --s3-region r":                    "is a folder",
		"backup --to d --s3-sse AES256":                  "is a folder",
		"backup d --s3-sse AES256":                       "--s3-sse needs --to",
		"backup --to s3://bucket --s3-sse aes":           "want AES256",
		"backup --to s3://bucket --s3-sse-kms-key-id k":  "needs --s3-sse aws:kms",
		"backups s3://bucket/a/../b":                     "the prefix",
		"backups s3://":                                  "bucket",
		"backups s3://bucket --s3-endpoint localhost":    "want a URL",
		"backups s3://bucket --s3-ca absent":             "--s3-ca",
		"backups":                                        "want the folder",
		"restore s3://bucket --data-dir d":               "write --from s3://bucket",
		"restore b --data-dir d --if-empty":              "--if-empty needs --from",
		"restore --from= --data-dir d":                   "has no value",
		"restore --from s --data-dir d --only-on=":       "has no value",
		"restore --from s --data-dir d ../b":             "not the name of a backup",
		"restore --from s --data-dir d --peers host":     "want HOST:PORT",
		"restore b --data-dir d --cluster-name new\x01a": "printable",
	} {
		t.Run(line, func(t *testing.T) { cliEnv(t, "", env, strings.Fields(line)...).says(t, exitUsage, want) })
	}
	cliEnv(t, "", env, "backups", "s3://other").says(t, exitFailure, "create the bucket")
	delete(env, "AWS_SECRET_ACCESS_KEY")
	cliEnv(t, "", env, "backups", "s3://bucket").says(t, exitUsage, "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	if left, err := os.ReadDir("."); err != nil || len(left) > 0 {
		t.Errorf("files left: %v, %v", left, err)
	}
}
