package rehearsal

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/waystation/waystation/deploy/check"
)

const (
	externalHost = "queue.example.com"
	// nameDelay is how long after a pod's start its name still resolves to its previous address, or not at all.
	nameDelay = 2 * time.Second
)

// kubernetes runs the pods of one release.
type kubernetes struct {
	t       *testing.T
	folder  string
	release *check.Release
	set     *appsv1.StatefulSet
	service string // the address for clients inside
	network *network
	secrets map[string]secret
	pods    []*pod
}

// pod is one ordinal of the StatefulSet. Its root folder, with the volume, outlives its processes.
type pod struct {
	name, root string
	spec       *corev1.PodSpec

	host    host
	process *os.Process
	exited  chan struct{}
	err     error // valid once exited is closed

	terminating atomic.Bool
}

func newKubernetes(t *testing.T, folder string, o check.Options) *kubernetes {
	o.Chart = "../../helm"
	r, err := check.Render(o)
	must(t, err)
	k := &kubernetes{t: t, folder: folder, release: r, set: check.All[*appsv1.StatefulSet](r)[0], network: newNetwork(t, folder)}
	serviceHost := k.set.Name + "." + k.set.Namespace + ".svc.cluster.local"
	k.service = serviceHost + ":7400"
	k.network.names.Store(serviceHost, gateway)
	k.network.names.Store(externalHost, gateway)
	k.secrets = issueSecrets(t, r, filepath.Join(folder, "waystation"))
	t.Cleanup(k.printLogs)
	return k
}

func (k *kubernetes) addPods() {
	spec := &k.set.Spec.Template.Spec
	for i := range int(*k.set.Spec.Replicas) {
		name := fmt.Sprintf("%s-%d", k.set.Name, i)
		k.pods = append(k.pods, &pod{name: name, root: k.makeRoot(name, "waystation", spec), spec: spec})
	}
}

func (k *kubernetes) hook() *corev1.PodSpec {
	return &check.All[*batchv1.Job](k.release)[0].Spec.Template.Spec
}

// makeRoot makes a root folder with the program and the container's mounts. The pod's user can write only to its volume.
func (k *kubernetes) makeRoot(name, program string, spec *corev1.PodSpec) string {
	t, root := k.t, filepath.Join(k.folder, name)
	writeFile(t, root+"/etc/resolv.conf", resolvConf)
	must(t, os.Link(filepath.Join(k.folder, program), root+"/waystation"))
	must(t, os.Mkdir(root+"/proc", 0o755))
	must(t, syscall.Mount("proc", root+"/proc", "proc", 0, ""))
	sources := map[string]*corev1.SecretVolumeSource{}
	for _, v := range spec.Volumes {
		sources[v.Name] = v.Secret
	}
	for _, m := range spec.Containers[0].VolumeMounts {
		must(t, os.MkdirAll(root+m.MountPath, 0o755))
		if source := sources[m.Name]; source != nil {
			k.secrets[source.SecretName].mount(t, root+m.MountPath, source, int(*spec.SecurityContext.FSGroup))
		} else {
			must(t, os.Chown(root+m.MountPath, int(*spec.SecurityContext.RunAsUser), -1))
		}
	}
	return root
}

// container returns the command that runs a process as the pod's user, in its root folder and network.
func container(h host, root string, spec *corev1.PodSpec, p check.Process) *exec.Cmd {
	user := fmt.Sprintf("--userspec=%d:%d", *spec.SecurityContext.RunAsUser, *spec.SecurityContext.RunAsGroup)
	cmd := h.command("chroot", append([]string{user, root, "/waystation"}, p.Args...)...)
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH")}, p.Env...)
	return cmd
}

// start starts a pod at a new address.
func (k *kubernetes) start(p *pod) {
	h, exited := k.network.addHost(), make(chan struct{})
	log, err := os.OpenFile(p.root+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(k.t, err)
	defer log.Close()
	cmd := container(h, p.root, p.spec, check.Expand(&p.spec.Containers[0], p.name, h.ip.String()))
	cmd.Stdout, cmd.Stderr = log, log
	must(k.t, cmd.Start())
	p.host, p.process, p.exited = h, cmd.Process, exited
	p.terminating.Store(false)
	go func() {
		p.err = cmd.Wait()
		close(exited)
	}()
	time.AfterFunc(nameDelay, func() {
		k.network.names.Store(fmt.Sprintf("%s.%s.%s.svc.cluster.local", p.name, k.set.Spec.ServiceName, k.set.Namespace), h.ip)
	})
	go k.probe(p, h.ip, exited)
}

// probe keeps a pod in the Service while it is ready and not terminating.
func (k *kubernetes) probe(p *pod, ip netip.Addr, exited <-chan struct{}) {
	path := k.set.Spec.Template.Spec.Containers[0].ReadinessProbe.HTTPGet.Path
	client := http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	defer k.network.endpoints.Delete(ip)
	for {
		select {
		case <-exited:
			return
		case <-time.After(500 * time.Millisecond):
		}
		resp, err := client.Get("http://" + ip.String() + ":7401" + path)
		if err == nil {
			_ = resp.Body.Close()
		}
		if err == nil && resp.StatusCode == http.StatusOK && !p.terminating.Load() {
			k.network.endpoints.Store(ip, true)
		} else {
			k.network.endpoints.Delete(ip)
		}
	}
}

func (p *pod) signal(s syscall.Signal) {
	p.terminating.Store(true)
	_ = p.process.Signal(s) // replace reports a process that has ended by itself
}

func (p *pod) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// remove waits for a pod's process to end, and takes its address out of the network.
func (k *kubernetes) remove(p *pod) {
	k.await(p.name+" to exit", p.hasExited)
	k.network.removeHost(p.host)
}

// replace starts a terminating pod again once it has ended. Unlike Kubernetes, it does not wait for minReadySeconds.
func (k *kubernetes) replace(p *pod) {
	if k.remove(p); p.err != nil {
		k.t.Fatalf("%s ended with %v", p.name, p.err)
	}
	k.start(p)
	k.await(p.name+" to be ready", func() bool {
		_, ready := k.network.endpoints.Load(p.host.ip)
		return ready
	})
}

func (k *kubernetes) drainDelay() time.Duration {
	d, err := time.ParseDuration(k.release.Node(0, "").Flag("drain-delay"))
	must(k.t, err)
	return d
}

// runHook runs the Job that precedes `helm upgrade`.
func (k *kubernetes) runHook() (string, error) {
	spec := k.hook()
	out, err := container(host{}, filepath.Join(k.folder, "hook"), spec, check.Expand(&spec.Containers[0], "hook", "")).CombinedOutput()
	writeFile(k.t, filepath.Join(k.folder, "hook.log"), out)
	return string(out), err
}

// createMonitorKey creates the API key that the chart's Helm hook uses. It retries until the cluster accepts the request.
func (k *kubernetes) createMonitorKey() {
	k.await("a key for the hook", func() bool {
		name := "monitor-" + strings.ToLower(rand.Text()) // use a new name each time, because an attempt that timed out may have created its key
		key, err := k.client(host{}, "waystation", "key", "create", name, "--addr", k.service, "--cluster", "--allow", "monitor").Output()
		k.secrets[monitorSecret] = secret{"monitor.key": key}
		return err == nil
	})
	k.makeRoot("hook", "waystation", k.hook())
}

func (k *kubernetes) awaitSafeToUpdate() {
	k.await("three copies, and the hook to allow an update", func() bool {
		_, err := k.runHook()
		return err == nil && k.client(host{}, "waystation", "status", "--addr", k.service, "--wait", "1s", "--copies", "3").Run() == nil
	})
}

func (k *kubernetes) await(what string, done func() bool) {
	k.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); <-time.After(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			k.t.Fatalf("waited two minutes for %s", what)
		}
	}
}

func (k *kubernetes) printLogs() {
	if k.t.Failed() {
		out, _ := exec.Command("sh", "-c", `ls -t "$0"/*.log | head -n 12 | xargs tail -n 40`, k.folder).CombinedOutput() // the output has its errors
		k.t.Logf("%s", out)
	}
}
