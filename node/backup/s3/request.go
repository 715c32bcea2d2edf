package s3

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/aws/smithy-go/aws-http-auth/sigv4"
	v4 "github.com/aws/smithy-go/aws-http-auth/v4"

	"github.com/waystation/waystation/internal/cadence"
)

const (
	connectTimeout = 10 * time.Second
	// requestTimeout limits one attempt. It is enough for a piece of 16 MiB at 60 KB/s.
	requestTimeout  = 5 * time.Minute
	defaultAttempts = 6
	// maxRetryDelay limits the pause between two attempts, even if the service asks for a longer pause.
	maxRetryDelay = time.Minute
	// maxAnswerBytes limits an answer that is not a piece of an object.
	maxAnswerBytes = 16 << 20
)

// request is one call of the S3 API. An empty key addresses the bucket.
type request struct {
	method, key string
	query       url.Values
	body        []byte
	byteRange   string // the Range header
}

// writes reports whether the request writes an object, or is a step of an upload.
func (q request) writes() bool { return q.method == http.MethodPut || q.method == http.MethodPost }

type response struct {
	status int
	header http.Header
	body   []byte
}

// do sends a request until it succeeds, fails permanently, or has used up its attempts.
func (b *Bucket) do(ctx context.Context, q request) (response, error) {
	for attempt, delay := 1, b.cfg.RetryDelay; ; attempt, delay = attempt+1, 2*delay {
		r, err := b.attempt(ctx, q)
		// If the service's clock is ahead of ours, credentials can expire before their planned renewal. Drop them, so that the retry gets new ones.
		expired := b.cfg.issuer != nil && hasCode(err, "ExpiredToken")
		if expired {
			b.issued.Store(nil)
		}
		if err == nil || attempt >= b.cfg.MaxAttempts || !expired && !temporary(err) {
			return r, err
		}
		if e, ok := errors.AsType[*Error](err); ok {
			delay = max(delay, e.retryAfter)
		}
		delay = min(delay, maxRetryDelay)
		if !cadence.Sleep(ctx, delay) {
			return r, err
		}
	}
}

// doXML is do for a request whose answer is an XML document.
func (b *Bucket) doXML(ctx context.Context, q request, answer any) error {
	r, err := b.do(ctx, q)
	if err != nil {
		return err
	}
	if err := xml.Unmarshal(r.body, answer); err != nil {
		return fmt.Errorf("the answer is not from an S3 service (%w): check the endpoint", err)
	}
	return nil
}

func (b *Bucket) attempt(ctx context.Context, q request) (response, error) {
	signed, err := b.sign(ctx, q)
	if err != nil {
		return response{}, err
	}
	r, err := b.send(signed)
	if err != nil {
		return r, err
	}
	return r, refusal(q, r)
}

// send returns the answer to an HTTP request, whatever its status.
func (b *Bucket) send(q *http.Request) (response, error) {
	r, err := b.http.Do(q)
	if err != nil {
		return response{}, err
	}
	defer r.Body.Close()
	limit := int64(max(maxAnswerBytes, b.cfg.PieceBytes))
	body := bytes.NewBuffer(make([]byte, 0, min(max(r.ContentLength, 0), limit)+bytes.MinRead))
	if _, err := body.ReadFrom(io.LimitReader(r.Body, limit+1)); err != nil {
		return response{}, err
	}
	if int64(body.Len()) > limit {
		return response{}, &Error{Status: r.StatusCode, Message: "the answer is longer than requested"}
	}
	return response{r.StatusCode, r.Header, body.Bytes()}, nil
}

// sign builds the HTTP request. The signature covers the body, so the service refuses a damaged one.
func (b *Bucket) sign(ctx context.Context, q request) (*http.Request, error) {
	credentials, err := b.credentials(ctx)
	if err != nil {
		return nil, err
	}
	target := b.base.String()
	if q.key != "" || b.base.Path == "" {
		target += "/" + strings.ReplaceAll(escapeSpaces(url.QueryEscape(q.key)), "%2F", "/")
	}
	if len(q.query) > 0 {
		target += "?" + escapeSpaces(q.query.Encode())
	}
	r, err := http.NewRequestWithContext(ctx, q.method, target, bytes.NewReader(q.body))
	if err != nil {
		return nil, err
	}
	if q.byteRange != "" {
		r.Header.Set("Range", q.byteRange)
	}
	if q.writes() && !q.query.Has("uploadId") && b.cfg.Encryption != "" { // only the first request of an upload takes these headers
		r.Header.Set("X-Amz-Server-Side-Encryption", b.cfg.Encryption)
		if b.cfg.KMSKeyID != "" {
			r.Header.Set("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", b.cfg.KMSKeyID)
		}
	}
	if q.method == http.MethodPut {
		// If a bucket has Object Lock, Amazon requires a checksum in addition to the signature's hash. The newer
		// x-amz-checksum headers would also work, but several services refuse them.
		digest := md5.Sum(q.body)
		r.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(digest[:]))
	}
	sum := sha256.Sum256(q.body)
	signer := sigv4.New(func(o *v4.SignerOptions) { o.DisableDoublePathEscape, o.AddPayloadHashHeader = true, true })
	return r, signer.SignRequest(&sigv4.SignRequestInput{Request: r, PayloadHash: sum[:], Credentials: credentials, Service: "s3", Region: b.cfg.Region})
}

// escapeSpaces turns the escaping of a query into that of a signature, which has %20 for a space.
func escapeSpaces(s string) string { return strings.ReplaceAll(s, "+", "%20") }
