package rehearsal

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const apiAddress = "https://127.0.0.1:6443"

// apiServer runs etcd, kube-apiserver and kube-controller-manager on loopback, in the test's network namespace.
type apiServer struct {
	k      *kubernetes
	token  string
	client http.Client
}

// startAPIServer starts the control plane and points KUBECONFIG at it. The processes exit when the test's PID namespace ends.
func startAPIServer(k *kubernetes) *apiServer {
	a, dir := &apiServer{k: k, token: rand.Text()}, filepath.Join(k.folder, "control")
	own := k.secrets[tlsSecret] // reuse the nodes' certificate, because it is valid for 127.0.0.1
	for name, content := range own {
		writeFile(k.t, filepath.Join(dir, name), content)
	}
	writeFile(k.t, dir+"/tokens", []byte(a.token+",admin,1,system:masters\n"))
	writeFile(k.t, dir+"/kubeconfig", fmt.Appendf(nil, `{apiVersion: v1, kind: Config, current-context: c,
  clusters: [{name: c, cluster: {server: %q, certificate-authority: ca.crt}}], users: [{name: u, user: {token: %s}}],
  contexts: [{name: c, context: {cluster: c, user: u, namespace: %s}}]}`, apiAddress, a.token, k.set.Namespace))
	must(k.t, os.Chmod(dir+"/kubeconfig", 0o600))
	k.t.Setenv("KUBECONFIG", dir+"/kubeconfig")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(own["ca.crt"])
	a.client.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}

	a.start(dir, "etcd --data-dir etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379")
	a.start(dir, `kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address `+gateway.String()+`
		--tls-cert-file tls.crt --tls-private-key-file tls.key --token-auth-file tokens --authorization-mode RBAC
		--service-account-issuer https://kubernetes.default --service-account-key-file tls.crt --service-account-signing-key-file tls.key
		--service-cluster-ip-range 10.96.0.0/24`)
	k.await("the API server", func() bool { return a.try("GET", "/readyz", nil, nil) == nil })
	a.start(dir, `kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0
		--controllers statefulset,job,garbagecollector,serviceaccount,pvc-protection,disruption`)
	return a
}

func (a *apiServer) start(dir, commandLine string) {
	words := strings.Fields(commandLine)
	log, err := os.Create(filepath.Join(dir, words[0]+".log"))
	must(a.k.t, err)
	defer log.Close()
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, log, log
	must(a.k.t, cmd.Start())
	a.k.t.Cleanup(func() {
		if a.k.t.Failed() {
			a.k.t.Logf("%s:\n%s", words[0], run(a.k.t, exec.Command("tail", "-n", "5", log.Name())))
		}
	})
}

// try sends a request to the API server. A path without a leading slash is relative to the release's namespace. The
// arguments for the request body and the response body may be nil.
func (a *apiServer) try(method, path string, in, out any) error {
	if !strings.HasPrefix(path, "/") {
		path = "/api/v1/namespaces/" + a.k.set.Namespace + "/" + path
	}
	var body bytes.Buffer
	if in != nil {
		must(a.k.t, json.NewEncoder(&body).Encode(in))
	}
	q, err := http.NewRequest(method, apiAddress+path, &body)
	must(a.k.t, err)
	q.Header.Set("Authorization", "Bearer "+a.token)
	if method == "PATCH" {
		q.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := a.client.Do(q)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	switch {
	case resp.StatusCode >= 300:
		return fmt.Errorf("%s %s: %s", method, path, answer)
	case err != nil || out == nil:
		return err
	}
	return json.Unmarshal(answer, out)
}

// addKinds registers custom resource kinds. They need no schema here, because `make chart-test` checks their fields.
func (a *apiServer) addKinds(group string, kinds ...string) {
	for _, kind := range kinds {
		must(a.k.t, a.try("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", json.RawMessage(fmt.Sprintf(`{
			"metadata": {"name": "%[1]ss.%[2]s"},
			"spec": {"group": %[2]q, "scope": "Namespaced", "names": {"plural": "%[1]ss", "kind": %[3]q}, "versions": [{"name": "v1", "served": true,
				"storage": true, "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}]}}`,
			strings.ToLower(kind), group, kind)), nil))
	}
}
