package production

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/waystation/waystation/client"
)

// User holds a key and the settings for connecting to a cluster with it.
type User struct {
	// GRPC has the nodes' addresses, separated by commas.
	GRPC string `json:"grpc"`
	// HTTP has each node's host and port.
	HTTP []string `json:"http"`
	// CA is the path of the certificate of the authority that has signed the nodes' certificate.
	CA      string `json:"ca"`
	Key     string `json:"key"`
	KeyFile string `json:"key_file"`
	// AccessKeyID is set if the key was created with --sqs.
	AccessKeyID string `json:"-"`
	// Namespace is the key's namespace, which requests use by default. It is empty if the key is valid for the whole cluster.
	Namespace string `json:"namespace"`

	cluster *Cluster
}

// Flags returns the command-line flags for connecting to the cluster as this user.
func (u User) Flags() []string {
	return []string{"--addr", u.GRPC, "--tls-ca", u.CA, "--key-file", u.KeyFile}
}

// Variables returns the user's connection settings as environment variables.
func (u User) Variables() []string {
	return []string{"WAYSTATION_ADDR=" + u.GRPC, "WAYSTATION_TLS_CA=" + u.CA, "WAYSTATION_KEY=" + u.Key}
}

// Run runs a command in this process, and returns its standard output and standard error, or only its JSON. A non-zero exit code is an error.
func (u User) Run(ctx context.Context, args ...string) (string, error) {
	return run(ctx, slices.Concat(args, u.Flags()))
}

// Dial returns a client, which the caller must close.
func (u User) Dial(ctx context.Context, options ...client.Option) (*client.Client, error) {
	return client.Dial(ctx, u.GRPC, append(options, client.WithKey(u.Key), client.WithTLSFiles(u.CA, "", ""))...)
}

// NewKey runs `key create` with the given flags in the user's namespace, and returns a User with the new key.
func (u User) NewKey(ctx context.Context, flags ...string) (User, error) {
	name := fmt.Sprint("key-", u.cluster.names.Add(1))
	out, err := u.Run(ctx, append([]string{"key", "create", name, "--namespace", u.Namespace, "--output", "json"}, flags...)...)
	if err != nil {
		return User{}, err
	}
	var created struct {
		Secret      string
		AccessKeyID string `json:"access_key_id"`
	}
	if err := json.NewDecoder(strings.NewReader(out)).Decode(&created); err != nil {
		return User{}, fmt.Errorf("read the new key from %q: %w", out, err)
	}
	u.Key, u.AccessKeyID, u.KeyFile = created.Secret, created.AccessKeyID, filepath.Join(u.cluster.dir, name)
	return u, os.WriteFile(u.KeyFile, []byte(u.Key), 0o600)
}
