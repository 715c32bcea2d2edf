package check

import (
	"cmp"
	"crypto/x509"
	"net"
	"path"
	"slices"
	"strings"
	"testing"

	certmanagerv1 "github.com/cert-manager/cert-manager/pkg/apis/certmanager/v1"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/pod-security-admission/api"
	"k8s.io/pod-security-admission/policy"
)

func TestPodsMeetTheRestrictedStandard(t *testing.T) {
	evaluator, err := policy.NewEvaluator(policy.DefaultChecks(), nil)
	if err != nil {
		t.Fatal(err)
	}
	restricted := api.LevelVersion{Level: api.LevelRestricted, Version: api.LatestVersion()}
	forEachSetup(t, func(t *testing.T, r *Release) {
		for owner, pod := range podTemplates(r) {
			if result := policy.AggregateCheckResults(evaluator.EvaluatePod(restricted, &pod.ObjectMeta, &pod.Spec)); !result.Allowed {
				t.Errorf("%s: %s", owner, result.ForbiddenDetail())
			}
			equal(t, owner+" has a token", *pod.Spec.AutomountServiceAccountToken, false)
			for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
				equal(t, c.Name+" has a read-only root", *c.SecurityContext.ReadOnlyRootFilesystem, true)
				equal(t, c.Name+" lacks a memory limit", c.Resources.Limits.Memory().IsZero(), false)
			}
		}
	})
}

func TestEveryFileOfANodeIsInASecretThatIsMountedWhole(t *testing.T) {
	forEachSetup(t, func(t *testing.T, r *Release) {
		pod := one[*appsv1.StatefulSet](t, r).Spec.Template.Spec
		secrets := map[string]bool{}
		for _, m := range pod.Containers[0].VolumeMounts {
			equal(t, "subPath of "+m.Name, m.SubPath+m.SubPathExpr, "")
			secrets[m.MountPath] = slices.ContainsFunc(pod.Volumes, func(v corev1.Volume) bool {
				return v.Name == m.Name && v.Secret != nil && v.Secret.Items == nil
			})
		}
		for _, arg := range r.Node(0, "").Args {
			if flag, value, _ := strings.Cut(arg, "="); path.IsAbs(value) && flag != "--data-dir" && !secrets[path.Dir(value)] {
				t.Errorf("%s is in no such secret", arg)
			}
		}
	})
}

func TestJobsGetTheLeastKeyThatExists(t *testing.T) {
	keys, monitor := present("Secret", "waystation-keys"), &corev1.Secret{Data: map[string][]byte{"monitor.key": []byte("k")}}
	monitor.Kind, monitor.Name = "Secret", "waystation-monitor"
	const first = "waystation-keys/admin.key"
	for _, c := range []struct {
		secret        string
		present       []runtime.Object
		backup, check string
	}{
		{"reader", []runtime.Object{keys, monitor}, "reader/backup.key", "waystation-monitor/monitor.key"},
		{`""`, []runtime.Object{keys}, first, first}, // a release that was installed with chart 0.1.0 has no separate keys for its jobs
	} {
		pods := podTemplates(render(t, Options{Upgrade: true, Present: c.present, Values: "backup: {enabled: true, claimName: c, keySecretName: " + c.secret + "}"}))
		for owner, key := range map[string]string{"waystation-backup": c.backup, "waystation-safe-to-update": c.check} {
			var entries []string
			for _, v := range pods[owner].Spec.Volumes {
				if v.Secret != nil {
					equal(t, "number of entries of "+v.Secret.SecretName, len(v.Secret.Items), 1)
					entries = append(entries, v.Secret.SecretName+"/"+v.Secret.Items[0].Key)
				}
			}
			equal(t, "secrets of "+owner, entries, []string{"waystation-tls/ca.crt", key})
			env := Expand(&pods[owner].Spec.Containers[0], "", "").Env
			equal(t, owner+" uses its key", slices.Contains(env, "WAYSTATION_KEY_FILE=/etc/waystation/keys/"+path.Base(key)), true)
		}
	}
}

// certificateFor returns the Certificate that fills the secret with the file that a node's flag names.
func certificateFor(t *testing.T, r *Release, flag string) *certmanagerv1.Certificate {
	t.Helper()
	for _, v := range one[*appsv1.StatefulSet](t, r).Spec.Template.Spec.Volumes {
		for _, c := range All[*certmanagerv1.Certificate](r) {
			if v.Name == path.Base(path.Dir(r.Node(0, "").Flag(flag))) && c.Spec.SecretName == v.Secret.SecretName {
				return c
			}
		}
	}
	t.Fatalf("no certificate is requested for --%s", flag)
	return nil
}

func verifyHosts(t *testing.T, c *certmanagerv1.Certificate, hosts ...string) {
	t.Helper()
	issued := x509.Certificate{DNSNames: c.Spec.DNSNames}
	for _, ip := range c.Spec.IPAddresses {
		issued.IPAddresses = append(issued.IPAddresses, net.ParseIP(ip))
	}
	for _, host := range hosts {
		if err := issued.VerifyHostname(host); err != nil {
			t.Errorf("%s: %v", c.Name, err)
		}
	}
}

func TestCertificatesNameEveryHostThatIsDialled(t *testing.T) {
	r := render(t, production())
	added := r.Node(7, "").Flag("advertise")
	verifyHosts(t, certificateFor(t, r, "peer-cert"), added)
	verifyHosts(t, certificateFor(t, r, "tls-cert"),
		added, "waystation", "waystation.queue", "waystation.queue.svc", "waystation.queue.svc.cluster.local", "queue.example.com", "localhost", "127.0.0.1")
	verifyHosts(t, certificateFor(t, render(t, Options{Values: everyOption}), "tls-cert"), "192.0.2.7", "old.example.com", "waystation.queue.svc.k8s.example")
}

func TestSharedIssuerNeverSignsForTheNodes(t *testing.T) {
	r := render(t, Options{Values: everyOption})
	clients, peer := certificateFor(t, r, "tls-cert"), certificateFor(t, r, "peer-ca")
	equal(t, "issuer for clients", clients.Spec.IssuerRef.Name, "company")
	equal(t, "CA of the nodes", named[*certmanagerv1.Issuer](t, r, peer.Spec.IssuerRef.Name).Spec.CA.SecretName, "waystation-ca")
	equal(t, "usages", peer.Spec.Usages, []certmanagerv1.KeyUsage{"digital signature", "server auth", "client auth"})
	equal(t, "rotation of the CA's key", named[*certmanagerv1.Certificate](t, r, "waystation-ca").Spec.PrivateKey.RotationPolicy, certmanagerv1.RotationPolicyNever)
}

func TestFilesNeedNoCertManager(t *testing.T) {
	r := render(t, Options{Values: "tls: {source: files, secretName: mine}"})
	equal(t, "objects of cert-manager", len(All[*certmanagerv1.Certificate](r))+len(All[*certmanagerv1.Issuer](r)), 0)
	var secrets []string
	for _, v := range one[*appsv1.StatefulSet](t, r).Spec.Template.Spec.Volumes {
		secrets = append(secrets, v.Secret.SecretName)
	}
	equal(t, "secrets", secrets, []string{"waystation-keys", "mine", "mine"})
}

func TestUpgradeKeepsTheGeneratedGossipKey(t *testing.T) {
	o := Options{Values: "insecure: true"}
	first := one[*corev1.Secret](t, render(t, o))
	equal(t, "length of 32 bytes in base64", len(first.Data["gossip.key"]), 44)
	o.Upgrade, o.Present = true, []runtime.Object{first}
	equal(t, "key", one[*corev1.Secret](t, render(t, o)).Data, first.Data)
}

// admittedPorts returns the ports that the policy opens to a pod with these labels, in the release's namespace.
// nil stands for a client outside Kubernetes.
func admittedPorts(t *testing.T, r *Release, pod map[string]string) (ports []int) {
	t.Helper()
	for _, rule := range one[*networkingv1.NetworkPolicy](t, r).Spec.Ingress {
		if len(rule.From) == 0 || pod != nil && slices.ContainsFunc(rule.From, func(p networkingv1.NetworkPolicyPeer) bool {
			return p.PodSelector == nil || selects(t, p.PodSelector, pod)
		}) {
			for _, p := range rule.Ports {
				ports = append(ports, p.Port.IntValue())
			}
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

func TestClientsOutsideReachOnePort(t *testing.T) {
	r := render(t, production())
	var exposed []string
	for _, s := range All[*corev1.Service](r) {
		for _, p := range s.Spec.Ports {
			if s.Spec.Type != "" {
				exposed = append(exposed, p.TargetPort.String())
			}
		}
	}
	equal(t, "exposed ports", exposed, []string{"grpc"})
	equal(t, "from outside", admittedPorts(t, r, nil), []int{7400})
	equal(t, "from outside, by default", admittedPorts(t, render(t, Options{}), nil), nil)
	equal(t, "from outside, with httpPort", admittedPorts(t, render(t, Options{Values: everyOption}), nil), []int{7400, 7401})
}

// Istio reads a port's protocol from appProtocol. If that field is missing, Istio uses the first word of the port's name.
func TestNoPortWithTLSPassesForPlainText(t *testing.T) {
	for values, want := range map[string][]string{
		"external: {enabled: true, host: a, httpPort: 443}": {"tls", "https"},
		"insecure: true":                 {"grpc", "http"},
		"settings: {tls-optional: true}": {"tcp", "tcp"},
	} {
		protocols := map[string]string{"grpc": want[0], "http": want[1], "gossip": "tcp", "peer": "tcp"}
		for _, s := range All[*corev1.Service](render(t, Options{Values: values})) {
			for _, p := range s.Spec.Ports {
				protocol, _, _ := strings.Cut(*cmp.Or(p.AppProtocol, &p.Name), "-")
				equal(t, values+": "+s.Name+":"+p.Name, protocol, protocols[p.TargetPort.StrVal])
			}
		}
	}
}

func TestOnlyNodesReachThePortsOfNodes(t *testing.T) {
	stranger := map[string]string{"app": "other"}
	equal(t, "from any pod", admittedPorts(t, render(t, Options{}), stranger), []int{7400, 7401})

	r := render(t, Options{Values: "networkPolicy: {clients: []}", Upgrade: true})
	pods := podTemplates(r)
	equal(t, "applies to the nodes", selects(t, &one[*networkingv1.NetworkPolicy](t, r).Spec.PodSelector, pods["waystation"].Labels), true)
	equal(t, "from a pod that is not listed", admittedPorts(t, r, stranger), nil)
	equal(t, "from a Job", admittedPorts(t, r, pods["waystation-safe-to-update"].Labels), []int{7400, 7401})
	equal(t, "from a node", admittedPorts(t, r, pods["waystation"].Labels), []int{7400, 7401, 7402, 7403})
}
