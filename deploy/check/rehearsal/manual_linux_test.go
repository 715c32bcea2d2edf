package rehearsal

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/waystation/waystation/deploy/check"
)

// released is the commit of the older chart and program that the test installs first.
const released = "b3535e6"

// releasedValues are values that the older chart supports. They are used together with the production values.
const releasedValues = `
external: {host: ` + externalHost + `}
settings: {partitions: 6, disk-reserve: 0, memory-limit: 256MiB}
shutdown: {drainDelaySeconds: 1}
backup: {enabled: true, claimName: backups}
`

// shellFunctions defines wrappers for the test's scripts. The kubectl wrapper simulates `kubectl exec`, which would need a
// real kubelet. The helm wrapper hides Helm's messages about symbolic links in the chart.
const shellFunctions = `set -eo pipefail
kubectl() { if [ "$1" = exec ]; then sh "latest/$2" "${@:5}"; else command kubectl "$@"; fi; }
helm() { command helm "$@" 2>&1 | grep -v 'symbolic link'; }
backup() { kubectl create job "$1" --from cronjob/waystation-backup; kubectl wait "job/$1" --for=condition=Complete --timeout 3m; }
`

// operator runs the commands in docs/operate/kubernetes.md and kubernetes-maintenance.md, as a human operator would.
type operator struct {
	*kubelet
	page    string
	packets int
}

func TestManualOnAPIServer(t *testing.T) {
	folder := os.Getenv(folderVariable)
	if folder == "" {
		folder = t.TempDir()
		runIsolated(t, folder, time.Hour, func() {
			run(t, exec.Command("sh", "-ec", `mkdir "$0"; git -C ../../.. archive -o "$0.tar" "$1"; tar -xf "$0.tar" -C "$0"`, folder+"/previous", released))
			buildStatic(t, folder+"/previous", folder+"/released")
		})
		return
	}
	o := newOperator(t, folder)
	for _, step := range []func(){o.upgradeFromReleased, o.giveJobsTheirKeys, o.stopAndStart, o.recoverOneOfThree, o.growAndShrink, o.recoverTwoOfFour, o.replaceAndShrinkToOne} {
		step()
		o.checkPackets()
	}
	o.installAndSecure()
}

func newOperator(t *testing.T, folder string) *operator {
	k := newKubernetes(t, folder, check.Options{Namespace: "waystation", Values: releasedValues})
	var page []byte
	for _, name := range []string{"kubernetes.md", "kubernetes-maintenance.md"} {
		text, err := os.ReadFile("../../../docs/operate/" + name)
		must(t, err)
		page = append(page, text...)
	}
	deploy, err := filepath.Abs("../..")
	must(t, err)
	must(t, os.Symlink(deploy, folder+"/deploy"))
	api := startAPIServer(k)
	api.addKinds("cert-manager.io", "Issuer", "Certificate")
	api.addKinds("monitoring.coreos.com", "ServiceMonitor", "PrometheusRule")
	o := &operator{kubelet: newKubelet(k, api), page: string(page)}
	restricted := map[string]string{"pod-security.kubernetes.io/enforce": "restricted"}
	must(t, api.try("POST", "/api/v1/namespaces", corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "waystation", Labels: restricted}}, nil))
	for name, data := range k.secrets {
		must(t, api.try("POST", "secrets", corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: data}, nil))
	}
	t.Log(o.sh(`helm version --short; kubectl version
		echo '{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"},
			"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}' | kubectl create -f -`))
	return o
}

// block returns the first shell block of the documentation that contains the given text.
func (o *operator) block(text string) string {
	for _, match := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(o.page, -1) {
		if strings.Contains(match[1], text) {
			return match[1]
		}
	}
	o.t.Fatalf("the pages on Kubernetes have no block with %q", text)
	return ""
}

// sh runs a script, and checks that it succeeds and prints all the wanted strings. While the script runs, sh drives the simulated
// kubelet.
func (o *operator) sh(script string, want ...string) string {
	o.t.Helper()
	definitions := regexp.MustCompile(`(?m)^(upgrade\(\) |job=).*\n`).FindAllString(o.page, -1)
	cmd, out := exec.Command("bash", "-c", shellFunctions+strings.Join(definitions, "")+script), &strings.Builder{}
	cmd.Dir, cmd.Stdout, cmd.Stderr = o.folder, out, out
	cmd.Env = []string{"HOME=" + o.folder, "PATH=" + os.Getenv("PATH"), "KUBECONFIG=" + os.Getenv("KUBECONFIG")}
	done := make(chan error, 1)
	go func() { done <- cmd.Run() }()
	for deadline := time.Now().Add(10 * time.Minute); len(done) == 0; <-time.After(300 * time.Millisecond) {
		if o.sync(); time.Now().After(deadline) {
			o.t.Fatalf("%s\nhas not ended after ten minutes", script)
		}
	}
	err := <-done
	for _, text := range want {
		if err == nil && !strings.Contains(out.String(), text) {
			err = fmt.Errorf("%q is missing", text)
		}
	}
	if err != nil {
		o.t.Fatalf("%s\n%v:\n%s", script, err, out)
	}
	return out.String()
}

// refused checks that a command fails and prints the given reason.
func (o *operator) refused(command, reason string) {
	o.t.Helper()
	out := o.sh("if "+command+"; then exit 1; fi", reason)
	o.t.Logf("  refused: %s", regexp.MustCompile(`(?m)^.*`+regexp.QuoteMeta(reason)+`.*$`).FindString(out))
}

// setValues writes releasedValues and the given YAML to my-values.yaml. If a YAML key is repeated, the last value wins.
func (o *operator) setValues(more string) {
	writeFile(o.t, o.folder+"/my-values.yaml", []byte(releasedValues+more+"\n"))
}

// currentValues enable features that the older chart does not have.
const currentValues = `image: {tag: waystation}
backup: {enabled: true, claimName: backups, keySecretName: waystation-backup, serviceAccount: {annotations: {role: writer}}}
commonLabels: {team: queue}
service: {annotations: {a: b}}
nodesService: {annotations: {a: b}}
extraVolumes: [{name: audit, emptyDir: {}}]
extraVolumeMounts: [{name: audit, mountPath: /audit}]
sidecars: [{name: idle, image: idle, securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}}]
`

// checkPackets sends one more packet, and checks that all packets sent so far can be read.
func (o *operator) checkPackets() {
	o.t.Helper()
	o.packets++
	out := o.sh(fmt.Sprintf(`w() { kubectl exec waystation-0 -- waystation "$@"; }
		w status --wait 3m --safe-to-update > /dev/null; echo packet-%d | w send --repo r > /dev/null; w tail r; w verify`, o.packets))
	if got := strings.Count(out, "packet-"); got != o.packets {
		o.t.Fatalf("there are %d packets, want %d:\n%s", got, o.packets, out)
	}
}

func (o *operator) wantJobKeys(check, backup string) {
	o.t.Helper()
	o.t.Logf("  the check has the secret %s, and the backup has %s", o.jobKeys["update-check"], o.jobKeys["backup"])
	if o.jobKeys["update-check"] != check || o.jobKeys["backup"] != backup {
		o.t.Fatalf("want %s and %s", check, backup)
	}
}

func (o *operator) upgradeFromReleased() {
	o.t.Log("install the chart and program of " + released)
	o.setValues("image: {tag: released}")
	o.sh(strings.ReplaceAll(o.block("helm install waystation deploy/helm -f deploy/helm/values-production"), "deploy/", "previous/deploy/"))
	o.checkPackets()
	o.t.Log("upgrade to this chart with --reuse-values, and then with its production values and this program")
	o.sh("helm upgrade waystation deploy/helm --reuse-values --wait")
	o.setValues("image: {tag: waystation}")
	o.sh(o.block("--wait --timeout 30m")+"backup first", "WARNING: external.sourceRanges", "WARNING: backup.keySecretName")
	o.wantJobKeys(keysSecret, keysSecret)
}

func (o *operator) giveJobsTheirKeys() {
	o.t.Log("create the Jobs' keys, and add labels, annotations, a volume and a sidecar")
	o.setValues(currentValues)
	o.sh(o.block("key create backup") + "upgrade --wait --timeout 10m; backup second")
	o.wantJobKeys(monitorSecret, "waystation-backup")
	o.sh("kubectl get pod -l team=queue", "waystation-0", "waystation-2", "second-")
}

func (o *operator) stopAndStart() {
	o.t.Log("stop all nodes, and start them")
	o.sh(o.block("--for=delete") + "upgrade --wait")
}

func (o *operator) recoverOneOfThree() {
	o.t.Log("lose two of three nodes, and recover")
	o.crash("waystation-0", "waystation-1")
	o.refused("upgrade --set stopped=true,recover.node=waystation-2", "waystation-2 still exists")
	o.recover(strings.NewReplacer())
}

func (o *operator) recover(names *strings.Replacer) {
	o.sh(o.block("--for=delete"))
	o.t.Logf("%s", regexp.MustCompile(`(?ms)^cluster  .*`).FindString(o.sh(names.Replace(o.block("condition=Failed")), "nothing was changed")))
	o.sh(names.Replace(o.block("acceptLoss=true")), "is the only node of the cluster now")
	o.sh(names.Replace(o.block("--ignore-not-found")))
	o.sh(o.block("upgrade --wait --timeout 30m"))
}

func (o *operator) growAndShrink() {
	o.t.Log("grow to four nodes with Helm and to five with kubectl scale, and shrink to four")
	o.setValues(currentValues + "replicas: 4\nbootstrapExpect: 3")
	o.sh("upgrade --wait; kubectl scale statefulset waystation --replicas 5; kubectl rollout status statefulset waystation")
	o.sh("kubectl exec waystation-0 -- waystation status --wait 3m --safe-to-update", "waystation-3", "waystation-4")
	o.refused("upgrade", "which still serves")
	o.sh(o.block("drain waystation-4"))
	o.refused("upgrade", `conflict with "kubectl"`)
	o.sh("upgrade --force-conflicts --wait\n" + o.block("delete pvc data-waystation-4"))
}

// recoverTwoOfFour crashes two of four nodes, and recovers the cluster on the fourth pod. The first three pods restart with empty
// volumes. Three nodes are enough to form a new cluster (bootstrapExpect), but these pods must join the recovered cluster instead.
func (o *operator) recoverTwoOfFour() {
	o.t.Log("lose two of four nodes, and recover from both other volumes")
	o.crash("waystation-0", "waystation-1")
	o.recover(strings.NewReplacer(
		"stopped=true,recover.node=waystation-2", "stopped=true,recover.node=waystation-3,recover.with={waystation-2}",
		"data-waystation-1", "data-waystation-1 data-waystation-2", "waystation-2", "waystation-3"))
}

func (o *operator) replaceAndShrinkToOne() {
	o.t.Log("replace a node, change the volumes' size, and shrink to one node")
	o.crash("waystation-1")
	o.sh(o.block("remove waystation-1"))
	o.setValues(currentValues + "replicas: 4\nbootstrapExpect: 3\nstorage: {size: 200Gi}")
	o.sh("kubectl delete statefulset waystation --cascade=orphan; upgrade --wait")
	for _, name := range []string{"waystation-3", "waystation-2", "waystation-1"} {
		o.sh(strings.ReplaceAll(o.block("drain waystation-4"), "waystation-4", name))
	}
	o.refused("upgrade --set replicas=2,bootstrapExpect=0", "no safer than one")
	o.sh("upgrade --set replicas=1,bootstrapExpect=0 --wait")
}

func (o *operator) installAndSecure() {
	o.t.Log("uninstall; install three nodes without TLS, stop them, and start them with TLS and keys")
	o.sh("helm uninstall waystation --wait; kubectl delete job --all\n" + o.block("kubectl delete pvc -l"))
	o.setValues("image: {tag: waystation}")
	install := o.block("helm install waystation deploy/helm -f deploy/helm/values-production")
	o.refused(strings.Split(install, "\n")[0], "external.sourceRanges is empty")
	o.setValues("image: {tag: waystation}\ninsecure: true\nexternal: {enabled: false}")
	o.sh("kubectl get secret waystation-keys -o yaml | sed 's/name: waystation-keys/name: keys/' | kubectl create -f -; kubectl delete secret waystation-keys\n" + install)
	o.packets = 0
	o.checkPackets()
	o.sh(o.block("--for=delete"))
	o.setValues(currentValues + "keys: {secretName: keys}\nexternal: {host: " + externalHost + ", sourceRanges: [192.0.2.0/24]}")
	o.sh("upgrade --wait; kubectl exec waystation-0 -- waystation status", "required")
	o.checkPackets()
}
