package rehearsal

import (
	"flag"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/waystation/waystation/deploy/check"
)

var maxGap = flag.Duration("max-gap", 0, "fail if a rolling update leaves this long without a receipt; 0 only reports it")

// folderVariable is set for the test's second process, which has its own network and mounts. The first process
// owns the folder, and removes it after the second process has exited.
const folderVariable = "REHEARSAL_FOLDER"

func TestMain(m *testing.M) {
	slog.SetLogLoggerLevel(slog.LevelWarn) // Helm reports the chart's links at each rendering
	m.Run()
}

func TestClusterInPods(t *testing.T) {
	folder := os.Getenv(folderVariable)
	if folder == "" {
		folder = t.TempDir()
		runIsolated(t, folder, 8*time.Minute, func() {
			run(t, exec.Command("go", "build", "-C", "../../..", "-o", folder+"/loadtest", "./loadtest"))
		})
		return
	}
	k := newKubernetes(t, folder, check.Options{
		Files: []string{"values-staging.yaml"}, Upgrade: true, // an upgrade has the hook too
		Values: "{external: {enabled: true, host: " + externalHost + "}, updateCheck: {waitSeconds: 1}}",
	})
	k.addPods()

	t.Log("three pods start at once, before their names resolve")
	for _, p := range k.pods {
		k.start(p)
	}
	k.createMonitorKey()
	k.awaitSafeToUpdate()

	t.Log("a rolling update gives each pod a new address")
	var loads []*load
	for i := range k.pods {
		loads = append(loads, k.startLoads()...)
		p := k.pods[len(k.pods)-1-i]
		p.signal(syscall.SIGTERM)
		k.replace(p)
	}
	if gap := k.verify(loads); *maxGap > 0 && gap >= *maxGap {
		t.Errorf("there was no receipt for %v", gap)
	}
	k.awaitSafeToUpdate()

	t.Log("an update begins while one node is down")
	loads = k.startLoads()
	updateBesideANodeThatIsDown(k)
	k.verify(loads)
	k.awaitSafeToUpdate()

	t.Log("all pods are killed, and come back with new addresses")
	loads = k.startLoads()
	for _, p := range k.pods {
		p.signal(syscall.SIGKILL)
		k.remove(p)
	}
	for _, p := range k.pods {
		k.start(p)
	}
	k.verify(loads)
	k.awaitSafeToUpdate()
}

func updateBesideANodeThatIsDown(k *kubernetes) {
	down, second := k.pods[0], k.pods[2]
	down.signal(syscall.SIGKILL)
	k.remove(down)
	k.await("the hook to refuse the update", func() bool {
		out, err := k.runHook()
		return err != nil && strings.Contains(out, down.name)
	})

	second.signal(syscall.SIGTERM) // as `kubectl rollout restart` does
	select {
	case <-second.exited:
		k.t.Fatalf("%s stopped while %s was down", second.name, down.name)
	case <-time.After(k.drainDelay() + 3*time.Second):
	}
	k.await("a receipt from the two remaining nodes", func() bool {
		return k.client(host{}, "waystation", "send", "--addr", k.service, "--repo", "acme/api", "/dev/null").Run() == nil
	})
	k.start(down)
	k.replace(second)
}

// buildStatic builds a statically linked program from a source tree, so that the program can run in an empty root folder.
func buildStatic(t *testing.T, tree, program string) {
	build := exec.Command("go", "build", "-C", tree, "-o", program, ".")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	run(t, build)
}

// runIsolated builds the program, calls prepare, and runs the test again in a new network and mount namespace.
func runIsolated(t *testing.T, folder string, timeout time.Duration, prepare func()) {
	if out, err := exec.Command("unshare", "-n", "-m", "ip", "link", "add", "name", "pods", "type", "bridge").CombinedOutput(); err != nil {
		t.Skipf("NOT RUN: it needs root, unshare and ip: %v: %s", err, out)
	}
	buildStatic(t, "../../..", folder+"/waystation")
	prepare()

	// All its processes end with it, because it is the first of a process namespace.
	again := exec.Command("unshare", "-n", "-m", "-p", "--kill-child", "--mount-proc", os.Args[0],
		"-test.v", "-test.run=^"+t.Name()+"$", "-test.timeout="+timeout.String(), "-max-gap="+maxGap.String())
	again.Env, again.Stdout, again.Stderr = append(os.Environ(), folderVariable+"="+folder), os.Stdout, os.Stderr
	if err := again.Run(); err != nil {
		t.Fatal(err)
	}
}

func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v: %s", cmd.Args, err, &stderr)
	}
	return string(out)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
