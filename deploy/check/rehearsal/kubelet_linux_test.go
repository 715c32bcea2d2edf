package rehearsal

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/waystation/waystation/deploy/check"
)

const machine = "machine"

// kubelet simulates the scheduler, the kubelet and the volumes. It runs the first container of each pod, and never
// restarts a container. The image's tag selects a program in the test's folder.
type kubelet struct {
	*kubernetes
	api     *apiServer
	running map[types.UID]*pod
	// jobKeys maps a component, such as "backup", to the name of the Kubernetes Secret from which its latest pod took its API key.
	jobKeys map[string]string
}

func newKubelet(k *kubernetes, api *apiServer) *kubelet {
	logs := http.NewServeMux()
	logs.HandleFunc("/containerLogs/{namespace}/{pod}/", func(w http.ResponseWriter, r *http.Request) {
		http.ServeFile(w, r, filepath.Join(k.folder, "latest", r.PathValue("pod")+".log"))
	})
	server := httptest.NewTLSServer(logs)
	k.t.Cleanup(server.Close)
	node := corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: machine}}
	node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "127.0.0.1"}}
	node.Status.DaemonEndpoints.KubeletEndpoint.Port = int32(server.Listener.Addr().(*net.TCPAddr).Port)
	must(k.t, api.try("POST", "/api/v1/nodes", node, nil))
	return &kubelet{kubernetes: k, api: api, running: map[types.UID]*pod{}, jobKeys: map[string]string{}}
}

// sync reconciles each pod once. If updating a pod fails, for example because the pod was deleted, sync ignores the error.
func (k *kubelet) sync() {
	var list corev1.PodList
	must(k.t, k.api.try("GET", "pods", nil, &list))
	for _, object := range list.Items {
		p, deleted := k.running[object.UID], object.DeletionTimestamp != nil
		switch {
		case p == nil && !deleted:
			k.schedule(&object)
		case deleted && (p == nil || p.hasExited()):
			k.report(&object, p)
			_ = k.api.try("DELETE", "pods/"+object.Name, metav1.DeleteOptions{GracePeriodSeconds: new(int64), Preconditions: &metav1.Preconditions{UID: &object.UID}}, nil)
		case deleted && !p.terminating.Load():
			p.signal(syscall.SIGTERM)
		default:
			k.report(&object, p)
		}
	}
}

// schedule starts a pod, unless one of its claims or secrets is missing.
func (k *kubelet) schedule(object *corev1.Pod) {
	volumes := map[string]string{}
	for _, v := range object.Spec.Volumes {
		var claim corev1.PersistentVolumeClaim
		var stored corev1.Secret
		switch {
		case v.PersistentVolumeClaim != nil:
			if k.api.try("GET", "persistentvolumeclaims/"+v.PersistentVolumeClaim.ClaimName, nil, &claim) != nil || claim.DeletionTimestamp != nil {
				return
			}
			volumes[v.Name] = filepath.Join(k.folder, "volumes", string(claim.UID))
		case v.Secret != nil:
			if k.api.try("GET", "secrets/"+v.Secret.SecretName, nil, &stored) != nil {
				return
			}
			k.secrets[stored.Name] = stored.Data
			if v.Name == "keys" {
				k.jobKeys[object.Labels["app.kubernetes.io/component"]] = stored.Name
			}
		}
	}
	if k.api.try("POST", "pods/"+object.Name+"/binding", corev1.Binding{ObjectMeta: object.ObjectMeta, Target: corev1.ObjectReference{Name: machine}}, nil) != nil {
		return
	}
	c := &object.Spec.Containers[0]
	_, program, _ := strings.Cut(c.Image, ":")
	p := &pod{name: object.Name, root: k.makeRoot(object.Name+"."+object.ResourceVersion, program, &object.Spec), spec: &object.Spec}
	for _, m := range c.VolumeMounts {
		if folder := volumes[m.Name]; folder != "" {
			must(k.t, os.MkdirAll(folder, 0o755))
			must(k.t, os.Chown(folder, int(*p.spec.SecurityContext.RunAsUser), -1))
			must(k.t, syscall.Mount(folder, p.root+m.MountPath, "", syscall.MS_BIND, ""))
		}
	}
	k.start(p)
	k.running[object.UID] = p
	k.publish(p)
}

// publish writes two files for the test's scripts: latest/POD runs a command inside the pod, and latest/POD.log links to the pod's log.
func (k *kubelet) publish(p *pod) {
	latest := filepath.Join(k.folder, "latest", p.name)
	cmd := container(p.host, p.root, p.spec, check.Process{Env: check.Expand(&p.spec.Containers[0], p.name, p.host.ip.String()).Env})
	writeFile(k.t, latest, fmt.Appendf(nil, "exec env -i '%s' \"$@\"\n", strings.Join(slices.Concat(cmd.Env, cmd.Args), "' '")))
	_ = os.Remove(latest + ".log") // an earlier pod with the same name may have left a link
	must(k.t, os.Symlink(p.root+".log", latest+".log"))
}

// report updates a pod's phase and readiness.
func (k *kubelet) report(object *corev1.Pod, p *pod) {
	if p == nil {
		return
	}
	phase, ready := corev1.PodRunning, corev1.ConditionFalse
	if _, serves := k.network.endpoints.Load(p.host.ip); serves {
		ready = corev1.ConditionTrue
	}
	if p.hasExited() && (object.Spec.RestartPolicy == corev1.RestartPolicyNever || object.DeletionTimestamp != nil) {
		phase = map[bool]corev1.PodPhase{true: corev1.PodSucceeded, false: corev1.PodFailed}[p.err == nil]
	}
	if object.Status.Phase == phase && object.Status.Conditions[0].Status == ready {
		return
	}
	status, err := json.Marshal(corev1.PodStatus{Phase: phase, Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: ready, LastTransitionTime: metav1.Now()}}})
	must(k.t, err)
	_ = k.api.try("PATCH", "pods/"+object.Name+"/status", json.RawMessage(fmt.Sprintf(`{"metadata": {"uid": %q}, "status": %s}`, object.UID, status)), nil)
}

// crash kills the processes of the pods with these names.
func (k *kubelet) crash(names ...string) {
	for _, p := range k.running {
		if slices.Contains(names, p.name) && !p.hasExited() {
			p.signal(syscall.SIGKILL)
			k.remove(p)
		}
	}
}
