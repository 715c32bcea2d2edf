package whole

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/program/trial"
)

// secrets are the certificates and the first key of a cluster. The zero value means neither TLS nor keys.
type secrets struct {
	dir, ca, cert, key string
	tls                *tls.Config // the TLS configuration for clients
	root               account
}

// account is a namespace and the key of its administrator. Either may be empty.
type account struct{ namespace, key string }

// newSecrets creates the certificates and the key. Call it inside the synctest bubble, so that the certificates are valid at the simulated time.
func newSecrets(t *testing.T) *secrets {
	t.Helper()
	s := &secrets{dir: t.TempDir(), root: account{key: apikey.New()}}
	err := os.WriteFile(filepath.Join(s.dir, "admin.key"), []byte(s.root.key), 0o600)
	if err == nil {
		s.ca, s.cert, s.key, err = trial.CreateCertificate(s.dir, hostOf(0), hostOf(1), hostOf(2), hostOf(3))
	}
	if err == nil {
		s.tls, err = client.LoadTLS(s.ca, "", "")
	}
	if err != nil {
		t.Fatal(err)
	}
	// Each HTTP request has its own connection, so handshakes must be cheap.
	s.tls.CurvePreferences, s.tls.ClientSessionCache = []tls.CurveID{tls.X25519}, tls.NewLRUClientSessionCache(0)
	return s
}

func (s *secrets) configure(c *config.Config) {
	if s.tls != nil {
		c.Security = config.Security{TLSCert: s.cert, TLSKey: s.key, RequireKeys: true, AdminKeyFile: filepath.Join(s.dir, "admin.key")}
		c.PeerCert, c.PeerKey, c.PeerCA, c.GossipKeyFile = s.cert, s.key, s.ca, filepath.Join(s.dir, "gossip.key")
	}
}

func (s *secrets) clientOptions(a account) (opts []client.Option) {
	if a.namespace != "" {
		opts = append(opts, client.WithNamespace(a.namespace))
	}
	if s.tls != nil {
		opts = append(opts, client.WithTLS(s.tls), client.WithKey(a.key))
	}
	return opts
}

func (s *secrets) transport() credentials.TransportCredentials {
	if s.tls == nil {
		return insecure.NewCredentials()
	}
	return credentials.NewTLS(s.tls)
}

func (s *secrets) httpClient(n *network) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: n.card(clientHost).dial, TLSClientConfig: s.tls, TLSHandshakeTimeout: 30 * time.Second, DisableKeepAlives: true}}
}

func (m *machine) url(path string) string {
	if m.secrets.tls == nil {
		return "http://" + m.addr(httpPort) + path
	}
	return "https://" + m.addr(httpPort) + path
}

func (a account) sign(req *http.Request) {
	if a.namespace != "" {
		req.Header.Set("Waystation-Namespace", a.namespace)
	}
	if a.key != "" {
		req.Header.Set("Authorization", "Bearer "+a.key)
	}
}

func (a account) signCall(ctx context.Context) context.Context {
	if a.namespace != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, namespace.MetadataKey, a.namespace)
	}
	if a.key == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+a.key)
}

// createNamespace creates a namespace. If the cluster requires keys, it also creates a key for the namespace.
func (w *jsonClient) createNamespace(name string, settings map[string]any) account {
	root := w.u.cluster.secrets.root
	settings["name"] = name
	w.as(root).request("POST", "/v1/namespaces", settings, &struct{}{})
	var got struct{ Secret string }
	if root.key != "" {
		w.as(account{name, root.key}).request("POST", "/v1/keys", map[string]any{"name": fmt.Sprint(name, "-admin"), "allow": []string{"admin"}}, &got)
	}
	return account{name, got.Secret}
}

func (w *jsonClient) deleteNamespace() {
	w.as(w.u.cluster.secrets.root).request("DELETE", "/v1/namespaces/"+w.account.namespace, nil, &struct{}{}, http.StatusNotFound)
}
