package drive

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/credential"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/loadtest/options"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Credentials are a key and TLS settings. The zero value uses neither.
type Credentials struct {
	credential.Config
	// KeyFile is the file that Key reads, if any.
	KeyFile string
	// CAFile is the path of the CA certificate for nodes that were started with --secure tls.
	CAFile string
}

// Dial is client.Dial with these credentials.
func (c *Credentials) Dial(ctx context.Context, targets string, opts ...client.Option) (*client.Client, error) {
	switch {
	case c.KeyFile != "":
		opts = append(opts, client.WithKeyFile(c.KeyFile))
	case c.Key != nil:
		opts = append(opts, client.WithKey(c.Key()))
	}
	switch {
	case c.Plain:
		opts = append(opts, client.WithoutTLS())
	case c.TLS != nil:
		opts = append(opts, client.WithTLS(c.TLS))
	}
	return client.Dial(ctx, targets, opts...)
}

// withKey returns the same TLS settings with another key.
func (c *Credentials) withKey(key string) Credentials {
	return Credentials{Config: credential.Config{Key: func() string { return key }, TLS: c.TLS, Plain: c.Plain}}
}

// prepareAccess chooses the load's credentials. On its own secured nodes the test creates a key that
// allows only what the load does. Except in the tenants scenario, that key is in the default namespace,
// so that the load differs from an unsecured one in nothing else.
func (r *testRun) prepareAccess(ctx context.Context) (err error) {
	if r.admin, err = dialRaw(r.cfg.Targets, &r.cfg.Credentials); err != nil {
		return err
	}
	r.credentials = r.cfg.Credentials
	if r.o.Secure == options.NoSecurity {
		return nil
	}
	if r.o.Scenario.Name == options.Tenants {
		r.namespace = steadyNamespace
		if err := r.admin.createNamespace(ctx, r.namespace); err != nil {
			return err
		}
	}
	key, err := r.admin.createKey(ctx, r.namespace, &waystationv1.Grant{
		Allow: []string{"publish", "work", "read"}, Repos: []string{r.names.prefix + "*"}, Groups: []string{r.names.group + "*"},
	})
	if err != nil {
		return err
	}
	r.credentials = r.cfg.Credentials.withKey(key)
	r.adminClient, err = r.cfg.Credentials.Dial(ctx, r.cfg.Targets, client.WithConnections(1), client.WithNamespace(cmp.Or(r.namespace, namespace.DefaultName)))
	return err
}

// inspector returns a client that may see all nodes, and the dead letters of all repositories.
func (r *testRun) inspector() *client.Client { return cmp.Or(r.adminClient, r.publishClient) }

// createGroup creates the load's consumer group. Its workers have no filter, so they do not create it, and a scenario may
// publish before they start. On a --target, other groups would finish the first packets, which deletes them.
func (r *testRun) createGroup(ctx context.Context) error {
	settings := &waystationv1.GroupSettings{}
	if r.o.Scenario.Durable.Stateful {
		settings = &waystationv1.GroupSettings{Stateful: new(true)}
	}
	if r.o.Scenario.Name == options.Isolation { // the failing repository must drain soon after the load ends
		settings = &waystationv1.GroupSettings{MaxAttempts: new(uint32(5)), OrderPolicy: new("skip")}
	}
	if r.adminClient != nil { // the workers' key reaches only these
		settings.Repos = []string{r.names.prefix + "*"}
	}
	err := r.admin.createGroup(ctx, r.namespace, r.names.group, settings)
	if status.Code(err) == codes.PermissionDenied {
		return fmt.Errorf("%w; the load test creates and deletes its own group: use a key with admin, or --phases publish", err)
	}
	return err
}

// inNamespace returns the context for a call in a namespace. An empty name means the key's.
func inNamespace(ctx context.Context, name string) context.Context {
	if name == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, namespace.MetadataKey, name)
}

// retry repeats a call on the next node while the answer is UNAVAILABLE, for at most setUpTimeout.
func (d *rawClient) retry(ctx context.Context, what string, call func(context.Context, waystationv1.WaystationClient) error) error {
	ctx, cancel := context.WithTimeout(ctx, setUpTimeout)
	defer cancel()
	for {
		api, at := d.api()
		err := call(ctx, api)
		if err == nil {
			return nil
		}
		d.failOver(at)
		if status.Code(err) != codes.Unavailable || !sleep(ctx, deleteRetryDelay) {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
}

func (d *rawClient) createNamespace(ctx context.Context, name string) error {
	return d.retry(ctx, "create namespace "+name, func(ctx context.Context, api waystationv1.WaystationClient) error {
		_, err := api.CreateNamespace(ctx, &waystationv1.CreateNamespaceRequest{Name: name})
		return err
	})
}

func (d *rawClient) createGroup(ctx context.Context, space, name string, settings *waystationv1.GroupSettings) error {
	return d.retry(inNamespace(ctx, space), "create group", func(ctx context.Context, api waystationv1.WaystationClient) error {
		_, err := api.CreateGroup(ctx, &waystationv1.CreateGroupRequest{Name: name, Settings: settings})
		return err
	})
}

// createKey returns the secret of a new key. Each attempt uses another name, because a secret whose
// answer was lost cannot be read again.
func (d *rawClient) createKey(ctx context.Context, space string, grant *waystationv1.Grant) (secret string, err error) {
	attempt := 0
	err = d.retry(inNamespace(ctx, space), "create key", func(ctx context.Context, api waystationv1.WaystationClient) error {
		attempt++
		resp, err := api.CreateKey(ctx, &waystationv1.CreateKeyRequest{Name: fmt.Sprintf("load-%d", attempt), Grant: grant})
		secret = resp.GetSecret()
		return err
	})
	return secret, err
}
