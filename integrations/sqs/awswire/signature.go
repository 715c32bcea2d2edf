package awswire

import (
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/smithy-go/aws-http-auth/credentials"
	"github.com/aws/smithy-go/aws-http-auth/sigv4"
	v4 "github.com/aws/smithy-go/aws-http-auth/v4"
)

const (
	algorithm  = "AWS4-HMAC-SHA256"
	timeFormat = "20060102T150405Z"
	// maxSkew is how far the client's clock may be from the node's.
	maxSkew = 15 * time.Minute
	// maxExpirySeconds is the longest life of a presigned URL: a week.
	maxExpirySeconds = 7 * 24 * 3600
	maxSignedHeaders = 64
)

// Signature is what a request states about its signature of version 4. Nothing in it is trustworthy until Verify has succeeded.
type Signature struct {
	AccessKeyID, Region, Service string

	place            v4.SignatureType
	algorithm, value string
	headers          signedHeaders
	time             time.Time // zero if it is missing or malformed
	expires          string    // of a presigned URL, in seconds
}

// signedHeaders lists headers in lower case.
type signedHeaders []string

// IsSigned implements v4.SignedHeaderRules.
func (s signedHeaders) IsSigned(name string) bool { return slices.Contains(s, name) }

// SignatureOf returns the signature in a request's Authorization header or URL, or nil if there is none. The result may be
// incomplete, because a node that needs no keys accepts any credentials.
func SignatureOf(r *http.Request) *Signature {
	var s Signature
	var credential, headers, date string
	if header := r.Header.Get("Authorization"); strings.HasPrefix(header, "AWS4-") {
		s.algorithm, header, _ = strings.Cut(header, " ")
		for part := range strings.SplitSeq(header, ",") {
			switch name, value, _ := strings.Cut(strings.TrimSpace(part), "="); name {
			case "Credential":
				credential = value
			case "SignedHeaders":
				headers = value
			case "Signature":
				s.value = value
			}
		}
		date = cmp.Or(r.Header.Get("X-Amz-Date"), r.Header.Get("Date"))
	} else if q := r.URL.Query(); q.Has("X-Amz-Credential") {
		s.place, s.algorithm, s.value, s.expires = v4.SignatureTypeQueryString, q.Get("X-Amz-Algorithm"), q.Get("X-Amz-Signature"), q.Get("X-Amz-Expires")
		credential, headers, date = q.Get("X-Amz-Credential"), q.Get("X-Amz-SignedHeaders"), q.Get("X-Amz-Date")
	} else {
		return nil
	}
	scope := strings.SplitN(credential+"////", "/", 5) // ID/DAY/REGION/SERVICE/aws4_request
	s.AccessKeyID, s.Region, s.Service = scope[0], scope[2], scope[3]
	s.headers = strings.SplitN(headers, ";", maxSignedHeaders)
	for _, layout := range []string{timeFormat, http.TimeFormat, time.RFC1123Z} {
		if t, err := time.Parse(layout, date); err == nil {
			s.time = t
			break
		}
	}
	return &s
}

// Check finds the faults of a signature that show without the secret and the body.
func (s *Signature) Check(r *http.Request, now time.Time) *Error {
	life := maxSkew
	if s.expires != "" {
		seconds, err := strconv.Atoi(s.expires)
		if err != nil || seconds < 1 || seconds > maxExpirySeconds {
			return Errorf(IncompleteSignature, "X-Amz-Expires must be 1 to %d seconds.", maxExpirySeconds)
		}
		life = time.Duration(seconds) * time.Second
	}
	switch {
	case s.algorithm != algorithm, s.value == "", s.time.IsZero():
		return Errorf(IncompleteSignature, "The request needs the algorithm %s, Credential, SignedHeaders, Signature and X-Amz-Date. Sign it with an SDK of AWS.", algorithm)
	case s.Service != "sqs":
		return Errorf(SignatureDoesNotMatch, "Credential should be scoped to correct service: 'sqs'.")
	case !s.headers.IsSigned("host"):
		return Errorf(IncompleteSignature, "The header Host must be among the signed headers.")
	case ProtocolOf(r.Header) == JSON && !s.headers.IsSigned("x-amz-target"): // otherwise a captured request could be repeated as another action
		return Errorf(IncompleteSignature, "The header %s must be among the signed headers.", targetHeader)
	case now.Before(s.time.Add(-maxSkew)), now.After(s.time.Add(life)):
		return Errorf(RequestExpired, "The request was signed at %s and is valid for %v, but the node's time is %s. Sign it again, and check both clocks.",
			s.time.UTC().Format(time.RFC3339), life, now.UTC().Format(time.RFC3339))
	}
	return nil
}

// Verify signs the request again, and compares the signatures. Check must have succeeded. The host is the one that the
// client has called. The body's hash is always computed here, so a request with UNSIGNED-PAYLOAD does not match.
func (s *Signature) Verify(r *http.Request, host string, body []byte, secret string) *Error {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil { // the signer would skip the malformed parameters, so anybody could add some
		return Errorf(MalformedQueryString, "The URL's query is not valid: %v.", err)
	}
	query.Del("X-Amz-Signature")
	again := &http.Request{Method: r.Method, Host: host, Header: http.Header{}, URL: &url.URL{Path: r.URL.Path, RawPath: r.URL.RawPath, RawQuery: query.Encode()}}
	for _, name := range s.headers {
		values := slices.Clone(r.Header.Values(name))
		if len(values) == 0 && name != "host" {
			return Errorf(SignatureDoesNotMatch, "The header %.80q is signed, but is missing. A proxy must pass it on.", name)
		}
		for i, value := range values {
			values[i] = strings.Join(strings.Fields(value), " ") // SigV4 requires this, and the signer only trims the ends
		}
		again.Header[http.CanonicalHeaderKey(name)] = values
	}
	hash := sha256.Sum256(body)
	err = sigv4.New(func(o *v4.SignerOptions) { o.HeaderRules = s.headers }).SignRequest(&sigv4.SignRequestInput{
		Request: again, PayloadHash: hash[:], Service: s.Service, Region: s.Region, Time: s.time, SignatureType: s.place,
		Credentials: credentials.Credentials{AccessKeyID: s.AccessKeyID, SecretAccessKey: secret},
	})
	// Read the result only where the signer has put it, because the client has chosen the request's other parts.
	want := again.URL.Query().Get("X-Amz-Signature")
	if header := again.Header.Get("Authorization"); s.place == v4.SignatureTypeHeader {
		want = header[strings.LastIndexByte(header, '=')+1:]
	}
	if err != nil || subtle.ConstantTimeCompare([]byte(want), []byte(s.value)) != 1 {
		return Errorf(SignatureDoesNotMatch, "The request signature we calculated does not match the signature you provided. Check that the secret access key "+
			"is the one that was printed with this access key id. The node took %.200q as the host: a proxy must keep Host, or send X-Forwarded-Host.", host)
	}
	return nil
}
