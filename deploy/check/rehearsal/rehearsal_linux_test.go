package rehearsal

import (
	"flag"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

var maxGap = flag.Duration("max-gap", 0, "fail if a rolling update leaves this long without a receipt; 0 only reports it")

// folderVariable is set for the test's second process, which has its own network and mounts. The first process
// owns the folder, and removes it after the second process has exited.
const folderVariable = "REHEARSAL_FOLDER"

func TestClusterInPods(t *testing.T) {
	folder := os.Getenv(folderVariable)
	if folder == "" {
		runIsolated(t)
		return
	}
	k := newKubernetes(t, folder)

	t.Log("three pods start at once, before their names resolve")
	for _, p := range k.pods {
		k.start(p)
	}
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

// runIsolated builds the programs, and runs the test again in a new network and mount namespace.
func runIsolated(t *testing.T) {
	if out, err := exec.Command("unshare", "-n", "-m", "ip", "link", "add", "name", "pods", "type", "bridge").CombinedOutput(); err != nil {
		t.Skipf("NOT RUN: it needs root, unshare and ip: %v: %s", err, out)
	}
	folder := t.TempDir()
	static := exec.Command("go", "build", "-C", "../../..", "-o", folder+"/waystation", ".")
	static.Env = append(os.Environ(), "CGO_ENABLED=0")
	run(t, static)
	run(t, exec.Command("go", "build", "-C", "../../..", "-o", folder+"/loadtest", "./loadtest"))

	// All its processes end with it, because it is the first of a process namespace.
	again := exec.Command("unshare", "-n", "-m", "-p", "--kill-child", "--mount-proc", os.Args[0], "-test.v", "-test.timeout=8m", "-max-gap="+maxGap.String())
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
