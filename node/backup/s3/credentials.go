package s3

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/aws/smithy-go/aws-http-auth/credentials"

	"github.com/waystation/waystation/internal/plaintext"
)

// issuerTimeout limits one request for credentials.
const issuerTimeout = 30 * time.Second

// issuer is a service that issues temporary credentials.
type issuer interface {
	// String names the service for messages.
	String() string
	// request builds a request for new credentials.
	request(ctx context.Context) (*http.Request, error)
	// parse returns the credentials in a response body. If the service has refused the request, parse stores the reason in the given Error.
	parse(body []byte, refusal *Error) credentials.Credentials
}

// The type issued holds temporary credentials, and the time at which to renew them.
type issued struct {
	credentials.Credentials
	renewAt time.Time
}

// issuerError is a failure to get credentials. It hides its cause from errors.Is, so that a missing token file is not
// mistaken for a missing object.
type issuerError struct {
	text      string
	temporary bool
}

func (e *issuerError) Error() string { return e.text }

// credentials returns the credentials for one attempt. It renews temporary credentials after half of their lifetime. If
// the renewal fails, it keeps the old credentials, and retries after half of the remaining time.
func (b *Bucket) credentials(ctx context.Context) (credentials.Credentials, error) {
	if c := &b.cfg; c.issuer == nil {
		return credentials.Credentials{AccessKeyID: c.AccessKeyID, SecretAccessKey: c.SecretAccessKey, SessionToken: c.SessionToken}, nil
	}
	old := b.issued.Load()
	if old != nil && (old.Expires.IsZero() || time.Now().Before(old.renewAt)) {
		return old.Credentials, nil
	}
	c, err := b.fetchCredentials(ctx)
	if err != nil {
		if old == nil || time.Now().After(old.Expires) {
			return c, err
		}
		c = old.Credentials
	}
	b.issued.Store(&issued{c, time.Now().Add(time.Until(c.Expires) / 2)})
	return c, nil
}

func (b *Bucket) fetchCredentials(ctx context.Context) (credentials.Credentials, error) {
	from := b.cfg.issuer
	fail := func(cause any, temporary bool) (credentials.Credentials, error) {
		return credentials.Credentials{}, &issuerError{fmt.Sprintf("get credentials from %v: %v", from, cause), temporary}
	}
	ctx, cancel := context.WithTimeout(ctx, issuerTimeout)
	defer cancel()
	q, err := from.request(ctx)
	if err != nil {
		return fail(err, false)
	}
	r, err := b.send(q)
	if err != nil {
		if e, ok := errors.AsType[*url.Error](err); ok {
			err = e.Err // drop the URL from the error, because on ECS its path is a secret
		}
		return fail(err, temporary(err))
	}
	refusal := &Error{Status: r.status}
	c := from.parse(r.body, refusal)
	switch {
	case r.status/100 != 2:
		return fail(refusal.describe()+": check the role, and that it trusts this token", temporary(refusal))
	case c.AccessKeyID == "" || c.SecretAccessKey == "":
		return fail("the answer has no credentials: check the address", false)
	}
	return c, nil
}

// readToken reads a token's file. The platform replaces the file before the token expires, so each
// request reads it again.
func readToken(variable, file string) (string, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("%s: %w", variable, err)
	}
	token := plaintext.Secret(text)
	if token == "" || strings.ContainsAny(token, "\r\n") {
		return "", fmt.Errorf("%s: want one line with the token in %s", variable, file)
	}
	return token, nil
}
