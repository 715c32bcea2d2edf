package rehearsal

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	certmanager "github.com/cert-manager/cert-manager/pkg/apis/certmanager/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/waystation/waystation/deploy/check"
)

// These secrets have the same names as in docs/operate/kubernetes.md.
const keysSecret, tlsSecret, monitorSecret = "waystation-keys", "waystation-tls", "waystation-monitor"

// secret is the content of files, by name.
type secret map[string][]byte

// issueSecrets returns the user's secret with the keys, and those that cert-manager would create.
func issueSecrets(t *testing.T, r *check.Release, program string) map[string]secret {
	gossipKey := make([]byte, 32)
	_, _ = rand.Read(gossipKey) // never fails
	all := map[string]secret{keysSecret: {
		"admin.key":  []byte(run(t, exec.Command(program, "key", "generate"))),
		"gossip.key": base64.StdEncoding.AppendEncode(nil, gossipKey),
	}}
	requests := check.All[*certmanager.Certificate](r)
	ca := issue(t, &requests[slices.IndexFunc(requests, func(c *certmanager.Certificate) bool { return c.Spec.IsCA })].Spec, nil)
	for _, c := range requests {
		if c.Spec.IsCA {
			continue
		}
		leaf := issue(t, &c.Spec, ca)
		key, err := x509.MarshalECPrivateKey(leaf.key)
		must(t, err)
		all[c.Spec.SecretName] = secret{
			"ca.crt":  pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.der}),
			"tls.crt": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.der}),
			"tls.key": pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: key}),
		}
	}
	return all
}

type certificate struct {
	template *x509.Certificate
	key      *ecdsa.PrivateKey
	der      []byte
}

// issue makes a certificate with the names and usages of a request. With a nil ca it is self-signed.
func issue(t *testing.T, spec *certmanager.CertificateSpec, ca *certificate) *certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	x := &x509.Certificate{
		Subject: pkix.Name{CommonName: spec.CommonName}, DNSNames: spec.DNSNames, IsCA: spec.IsCA, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(spec.Duration.Duration),
	}
	for _, ip := range spec.IPAddresses {
		x.IPAddresses = append(x.IPAddresses, net.ParseIP(ip))
	}
	usages := map[certmanager.KeyUsage]x509.ExtKeyUsage{certmanager.UsageServerAuth: x509.ExtKeyUsageServerAuth, certmanager.UsageClientAuth: x509.ExtKeyUsageClientAuth}
	for _, name := range spec.Usages {
		if usage, ok := usages[name]; ok {
			x.ExtKeyUsage = append(x.ExtKeyUsage, usage)
		}
	}
	c := &certificate{template: x, key: key}
	if ca == nil {
		ca = c
	}
	c.der, err = x509.CreateCertificate(rand.Reader, x, ca.template, key.Public(), ca.key)
	must(t, err)
	return c
}

// mount writes the files that a volume selects, with its mode and the pod's group.
func (s secret) mount(t *testing.T, folder string, source *corev1.SecretVolumeSource, group int) {
	if s == nil {
		t.Fatalf("nobody creates the secret %s", source.SecretName)
	}
	items := source.Items
	if items == nil {
		for name := range s {
			items = append(items, corev1.KeyToPath{Key: name, Path: name})
		}
	}
	for _, item := range items {
		path := filepath.Join(folder, item.Path)
		writeFile(t, path, s[item.Key])
		must(t, os.Chown(path, 0, group))
		if source.DefaultMode != nil {
			must(t, os.Chmod(path, os.FileMode(*source.DefaultMode)))
		}
	}
}

func writeFile(t *testing.T, path string, content []byte) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, content, 0o644))
}
