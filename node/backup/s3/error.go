package s3

import (
	"crypto/tls"
	"encoding/xml"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Error is a refusal by the service. It matches fs.ErrNotExist if the object does not exist.
type Error struct {
	Status  int    `xml:"-"`
	Code    string `xml:"Code"`
	Message string `xml:"Message"`
	// Region is the bucket's region, if the service has named it.
	Region string `xml:"Region"`

	retryAfter time.Duration // the pause that the service asks for
	ofWrite    bool          // the request was to write an object
}

func (e *Error) Error() string { return e.describe() + e.remedy() }

func (e *Error) describe() string {
	text := strings.TrimSpace(fmt.Sprintf("status %d %s", e.Status, e.Code))
	if e.Message != "" {
		text += fmt.Sprintf(" (%q)", e.Message)
	}
	return text
}

func (e *Error) remedy() string {
	switch {
	case e.Code == "NoSuchBucket":
		return ": create the bucket first"
	case e.Code == "RequestTimeTooSkewed":
		return ": set this machine's clock"
	case e.Code == "InvalidObjectState":
		return ": the object is in an archive class: have the service restore it first"
	case e.Code == "ExpiredToken":
		return ": renew AWS_SESSION_TOKEN and its keys, or use credentials that renew themselves (docs/backups.md)"
	case e.Region != "" && (e.Status/100 == 3 || e.Code == "AuthorizationHeaderMalformed"):
		return fmt.Sprintf(": use the bucket's region, %q", e.Region)
	case e.Status/100 == 3:
		return ": check the endpoint and the region"
	case e.Code == "AccessDenied" && e.ofWrite: // wrong credentials have other codes
		return ": allow s3:PutObject, and if the bucket's policy demands encryption, set --s3-sse and --s3-sse-kms-key-id to match it"
	case e.Status == http.StatusForbidden:
		return ": check the credentials and their permissions"
	}
	return ""
}

// Is implements errors.Is.
func (e *Error) Is(target error) bool { return target == fs.ErrNotExist && e.Code == "NoSuchKey" }

// Temporary reports whether the request may succeed when it is repeated.
func (e *Error) Temporary() bool { return temporary(e) }

func hasCode(err error, code string) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == code
}

// refusal returns the error in a response, or nil. A service may send the status 200 before the work is done, so even
// that response's body is checked for an error. A body that holds an object's data is not checked.
func refusal(q request, r response) error {
	ok := r.status/100 == 2
	if ok && q.byteRange != "" {
		return nil
	}
	seconds, _ := strconv.ParseUint(r.header.Get("Retry-After"), 10, 31)
	e := &Error{Status: r.status, Region: r.header.Get("X-Amz-Bucket-Region"), retryAfter: time.Duration(seconds) * time.Second, ofWrite: q.writes()}
	_ = xml.Unmarshal(r.body, e) // proxies answer in other formats: the status remains
	if ok && e.Code == "" {
		return nil
	}
	return e
}

// temporary reports whether a request that failed with err may succeed when it is repeated.
func temporary(err error) bool {
	if e, ok := errors.AsType[*issuerError](err); ok {
		return e.temporary
	}
	e, ok := errors.AsType[*Error](err)
	if !ok {
		_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
		return !untrusted && !errors.Is(err, http.ErrSchemeMismatch)
	}
	switch e.Code {
	case "RequestTimeout", "InternalError", "OperationAborted", "SlowDown", "Throttling", "ThrottlingException", "RequestLimitExceeded":
		return true
	case "IDPCommunicationError", "InvalidIdentityToken": // STS may have failed to fetch the keys of the token's signer
		return true
	}
	return e.Status >= 500 && e.Status != http.StatusNotImplemented || e.Status == http.StatusOK && e.Code != "" ||
		e.Status == http.StatusTooManyRequests || e.Status == http.StatusRequestTimeout
}
