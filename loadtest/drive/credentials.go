package drive

import (
	"context"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/credential"
)

// Credentials are a key and TLS settings. The zero value uses neither.
type Credentials struct {
	credential.Config
	// KeyFile is the file that Key reads, if any.
	KeyFile string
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
