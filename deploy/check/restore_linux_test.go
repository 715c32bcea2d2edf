package check

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
)

// localRelease runs the containers of a release as processes. Their arguments are the rendered ones, except that
// each pod's name becomes a loopback address, the ports are higher, and mounts become folders.
type localRelease struct {
	t            *testing.T
	ctx          context.Context
	abort        context.CancelFunc
	program, dir string // dir has a folder for each claim, and one for the secrets of each release
	name         string
	network      int // tells the releases' addresses apart
	*Release
}

func (l *localRelease) ip(ordinal int) string {
	pid := os.Getpid() // another run of this test has other addresses
	return fmt.Sprintf("127.%d.%d.%d", 1+pid/256%250, pid%256, 10*l.network+ordinal)
}

func (l *localRelease) pod() *corev1.PodSpec {
	return &one[*appsv1.StatefulSet](l.t, l.Release).Spec.Template.Spec
}

func (l *localRelease) dataVolume(ordinal int) string {
	return filepath.Join(l.dir, fmt.Sprintf("data-%s-%d", l.name, ordinal))
}

func (l *localRelease) secrets() string { return filepath.Join(l.dir, "secrets-"+l.name) }

// createSecrets makes a CA, a certificate and an administrator's key that no other release has.
func (l *localRelease) createSecrets() {
	dir := l.secrets()
	direct := func(args ...string) string { return l.output(exec.CommandContext(l.ctx, l.program, args...)) }
	direct("cert", "ca", "--dir", dir)
	direct("cert", "node", "tls", "--dir", dir, "--hosts", l.ip(0)+","+l.ip(1)+","+l.ip(2))
	key, err := exec.CommandContext(l.ctx, l.program, "key", "generate").Output()
	l.must(err)
	l.must(os.WriteFile(filepath.Join(dir, "admin.key"), key, 0o600))
	for entry, file := range map[string]string{"ca.crt": "node-ca.pem", "tls.crt": "tls.pem", "tls.key": "tls-key.pem"} {
		l.must(os.Symlink(file, filepath.Join(dir, entry)))
	}
}

// createBackupKey creates the backup key, as the chart's installation notes instruct, and stores the key in a secret.
func (l *localRelease) createBackupKey() {
	args := regexp.MustCompile(`-- waystation (.*) > backup.key`).FindStringSubmatch(l.Notes)[1]
	key := regexp.MustCompile(`wsk_\w+`).FindString(l.exec(0, "", strings.Fields(args)...))
	l.must(os.WriteFile(filepath.Join(l.secrets(), "backup.key"), []byte(key), 0o600))
}

// command returns the process of a container. Only what the container mounts is replaced by a folder that exists.
func (l *localRelease) command(pod *corev1.PodSpec, c corev1.Container, ordinal int) *exec.Cmd {
	pairs := []string{"0.0.0.0", l.ip(ordinal), ":740", ":1740", l.name + ".queue.svc.cluster.local", l.ip(0)}
	for i := range 3 {
		pairs = append(pairs, fmt.Sprintf("%s-%d.%[1]s-nodes.queue.svc.cluster.local", l.name, i), l.ip(i))
	}
	folders := map[string]string{"data": l.dataVolume(ordinal)}
	for _, v := range pod.Volumes {
		if folders[v.Name] = l.secrets(); v.PersistentVolumeClaim != nil {
			folders[v.Name] = filepath.Join(l.dir, v.PersistentVolumeClaim.ClaimName)
		}
	}
	for _, m := range c.VolumeMounts {
		l.must(os.MkdirAll(filepath.Join(folders[m.Name], "lost+found"), 0o700))
		pairs = append(pairs, "="+m.MountPath, "="+folders[m.Name])
	}
	p, local := Expand(&c, fmt.Sprintf("%s-%d", l.name, ordinal), l.ip(ordinal)), strings.NewReplacer(pairs...)
	for _, list := range [][]string{p.Args, p.Env} {
		for i, text := range list {
			if list[i] = local.Replace(text); strings.Contains(list[i], "=/") && !strings.Contains(list[i], "="+l.dir) {
				l.t.Fatalf("%s is on no volume of the container %s", text, c.Name)
			}
		}
	}
	cmd := exec.CommandContext(l.ctx, l.program, p.Args...)
	cmd.Env, cmd.Dir = p.Env, l.dir
	return cmd
}

func (l *localRelease) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// output runs a process, which must succeed and print each of want.
func (l *localRelease) output(cmd *exec.Cmd, want ...string) string {
	l.t.Helper()
	out, err := cmd.CombinedOutput()
	for _, text := range want {
		if err == nil && !strings.Contains(string(out), text) {
			err = fmt.Errorf("%q is missing", text)
		}
	}
	if err != nil {
		l.t.Fatalf("%v: %v\n%s", cmd.Args, err, out)
	}
	return string(out)
}

// start runs a pod's init container, which must print initSays, and then starts its node.
func (l *localRelease) start(ordinal int, initSays string) (kill func()) {
	l.t.Helper()
	for _, c := range l.pod().InitContainers {
		l.output(l.command(l.pod(), c, ordinal), initSays)
	}
	node, log := l.command(l.pod(), l.pod().Containers[0], ordinal), &strings.Builder{}
	node.Stdout, node.Stderr = log, log
	l.must(node.Start())
	var killed atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		if err := node.Wait(); !killed.Load() && l.ctx.Err() == nil {
			l.t.Errorf("%s-%d has ended: %v", l.name, ordinal, err)
			l.abort()
		}
	})
	kill = func() {
		killed.Store(true)
		_ = node.Process.Kill()
		running.Wait()
	}
	l.t.Cleanup(func() {
		if kill(); l.t.Failed() {
			l.t.Logf("%s-%d:\n%s", l.name, ordinal, log)
		}
	})
	return kill
}

// exec is `kubectl exec`. It repeats the command until it succeeds, because leaders may be moving.
func (l *localRelease) exec(ordinal int, stdin string, args ...string) string {
	l.t.Helper()
	c := l.pod().Containers[0]
	c.Args = args
	for {
		cmd := l.command(l.pod(), c, ordinal)
		cmd.Stdin = strings.NewReader(stdin)
		out, err := cmd.CombinedOutput()
		if err == nil {
			return string(out)
		}
		select {
		case <-time.After(500 * time.Millisecond):
		case <-l.ctx.Done():
			l.t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
}

func TestRestoreIntoANewRelease(t *testing.T) {
	t.Parallel()
	program, dir := compileWaystation(t), t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	install := func(name string, network int, values string) *localRelease {
		values = fmt.Sprintf("{fullnameOverride: %s, settings: {cluster-name: %[1]s, partitions: 3, disk-reserve: 0, memory-limit: 256MiB}, %s}", name, values)
		l := &localRelease{t, ctx, cancel, program, dir, name, network, render(t, Options{Name: name, Values: values})}
		l.createSecrets()
		return l
	}
	const repos, packets = 4, 12
	old := install("old", 1, "replicas: 1, backup: {enabled: true, keep: 1, claimName: backups, keySecretName: reader}")
	killOld := old.start(0, "")
	old.exec(0, "", "status", "--wait=1m")
	old.createBackupKey()
	job := &one[*batchv1.CronJob](t, old.Release).Spec.JobTemplate.Spec.Template.Spec
	old.output(old.command(job, job.Containers[0], 0), "3 partitions")
	for i := range packets {
		old.exec(0, fmt.Sprintf("packet-%02d", i), "send", fmt.Sprint("--repo=r", i%repos), fmt.Sprint("--id=", i))
	}
	old.output(old.command(job, job.Containers[0], 0), "deleted: ")
	killOld()

	next := install("next", 2, "restore: {enabled: true, claimName: backups}")
	next.start(1, "only next-0 restores")
	next.start(2, "only next-0 restores")
	killFirst := next.start(0, "new cluster next")
	next.exec(1, "", "status", "--wait=1m", "--copies=3")
	next.exec(1, "after the restore", "send", "--repo=r0", "--id=later")
	killFirst()
	killFirst = next.start(0, "holds a node already")
	var all string
	for i := range repos {
		all += next.exec(i%3, "", "tail", fmt.Sprint("r", i))
	}
	for i := range packets {
		equal(t, fmt.Sprint("copies of packet ", i), strings.Count(all, fmt.Sprintf("packet-%02d", i)), 1)
	}
	equal(t, "copies of the later packet", strings.Count(all, "after the restore"), 1)

	// The first pod loses its volume.
	killFirst()
	next.must(os.RemoveAll(next.dataVolume(0)))
	next.output(next.command(next.pod(), next.pod().InitContainers[0], 0), "belongs to a cluster")
}
