package outbox

import (
	"cmp"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/protocol/namespace"
)

// Destination holds the connection settings. Each field is named after its flag. Paths are absolute. An empty field
// means that the setting was not given.
type Destination struct {
	Addr      string `json:"addr,omitempty"`
	Namespace string `json:"namespace,omitempty"`
	KeyFile   string `json:"key_file,omitempty"`
	// Key is a key that came from a variable or a pipe. If it is set, only the owner can read the settings file.
	Key           string `json:"key,omitempty"`
	TLS           string `json:"tls,omitempty"` // "true" or "false"
	TLSCA         string `json:"tls_ca,omitempty"`
	TLSClientCert string `json:"tls_client_cert,omitempty"`
	TLSClientKey  string `json:"tls_client_key,omitempty"`
	// LoginNamespace is the only namespace of the login that created the outbox. It has no flag.
	LoginNamespace string `json:"login_namespace,omitempty"`
}

// NamespaceToSend returns the namespace that the outbox names, or "". An outbox with a login keeps its first namespace, because the
// person can move to another one while packets wait.
func (d Destination) NamespaceToSend() string {
	if d.KeyFile != "" || d.Key != "" {
		return d.Namespace
	}
	return cmp.Or(d.Namespace, d.LoginNamespace)
}

// String describes the cluster, the namespace and the key's source.
func (d Destination) String() string {
	text := cmp.Or(d.Addr, "the node on this machine")
	if name := d.NamespaceToSend(); name != "" {
		text += ", namespace " + name
	}
	if d.KeyFile != "" || d.Key != "" {
		text += ", with the key in " + cmp.Or(d.KeyFile, settingsFile)
	}
	return text
}

// Or returns a copy of d in which each unset setting is taken from the argument.
func (d Destination) Or(other Destination) Destination {
	if d.KeyFile == "" && d.Key == "" {
		d.KeyFile, d.Key = other.KeyFile, other.Key
	}
	d.Addr, d.Namespace = cmp.Or(d.Addr, other.Addr), cmp.Or(d.Namespace, other.Namespace)
	d.TLS, d.TLSCA = cmp.Or(d.TLS, other.TLS), cmp.Or(d.TLSCA, other.TLSCA)
	d.TLSClientCert, d.TLSClientKey = cmp.Or(d.TLSClientCert, other.TLSClientCert), cmp.Or(d.TLSClientKey, other.TLSClientKey)
	d.LoginNamespace = cmp.Or(other.LoginNamespace, d.LoginNamespace) // nobody has asked to change it
	return d
}

// Conflict compares a sender's destination with the outbox's destination. It returns the name of a setting that differs, or "" if they agree.
func (s Settings) Conflict(sender Destination) string {
	if s.Inherited {
		sender = sender.Or(s.Destination)
	}
	switch {
	case !shareNode(s.Addr, sender.Addr):
		return "address"
	case s.KeyFile != sender.KeyFile || s.Key != sender.Key:
		return "key"
	case s.effectiveNamespace() != sender.effectiveNamespace():
		return "namespace"
	case s.TLS != sender.TLS || s.TLSCA != sender.TLSCA || s.TLSClientCert != sender.TLSClientCert || s.TLSClientKey != sender.TLSClientKey:
		return "setting for TLS"
	}
	return ""
}

// effectiveNamespace returns the namespace that receives the packets, or "" if the key determines the namespace.
func (d Destination) effectiveNamespace() string {
	if d.KeyFile == "" && d.Key == "" {
		return cmp.Or(d.Namespace, namespace.DefaultName)
	}
	return d.Namespace
}

// shareNode reports whether two lists of addresses have an address in common, or are both empty.
func shareNode(a, b string) bool {
	others := strings.Split(b, ",")
	return slices.ContainsFunc(strings.Split(a, ","), func(addr string) bool { return slices.Contains(others, addr) })
}
