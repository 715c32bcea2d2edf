// Package trust decides what a token of an OpenID Connect provider proves. An [Issuer] has the provider's signing keys, and verifies
// tokens. [Match] compares a verified token with a rule. The package knows nothing of calls or of the cluster: see package access.
package trust

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/openid"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

const (
	maxDocumentBytes = 1 << 20
	// maxKeySetBytes limits the keys without their certificates, so that they fit into an access record.
	maxKeySetBytes = 40 << 10
	// fetchPatience is for how long Fetch repeats a failed download. It is short, because a caller may be waiting.
	fetchPatience = 2 * time.Second
)

// Issuer is a provider with its newest known documents. It is safe for concurrent use.
type Issuer struct {
	Settings *waystationv1.IssuerSettings
	http     *http.Client
	current  atomic.Pointer[KeySet]
	outage   atomic.Pointer[Outage]
}

// Outage describes the failed fetches since the last successful one. It is immutable.
type Outage struct {
	Since time.Time
	Cause error // of the last one
	pause openid.Pause
}

// KeySet is one version of an issuer's documents. It is immutable.
type KeySet struct {
	Documents *peerv1.IssuerDocuments
	keys      []jose.JSONWebKey
}

// NewIssuer returns an issuer without keys. It fails only if the CA has no certificate.
func NewIssuer(s *waystationv1.IssuerSettings) (_ *Issuer, err error) {
	x := &Issuer{Settings: s}
	x.current.Store(&KeySet{})
	if x.http, err = openid.HTTPClient(s.GetCa()); err != nil {
		return nil, err
	}
	x.http.Transport = checkedAnswers{x.http.Transport}
	return x, nil
}

// Keys returns the current key set. The pointer changes whenever the documents do.
func (x *Issuer) Keys() *KeySet { return x.current.Load() }

// Outage returns nil unless the last fetch has failed.
func (x *Issuer) Outage() *Outage { return x.outage.Load() }

// KeyIDs returns the ids of the signing keys in stored documents.
func KeyIDs(d *peerv1.IssuerDocuments) (list []string) {
	var set jose.JSONWebKeySet
	_ = json.Unmarshal(d.GetKeys(), &set) // Adopt reports damaged keys
	for i := range set.Keys {
		list = append(list, set.Keys[i].KeyID)
	}
	return list
}

// Adopt uses documents that were stored, unless the issuer has newer ones.
func (x *Issuer) Adopt(d *peerv1.IssuerDocuments) error {
	for old := x.Keys(); d.GetFetchedMs() > old.Documents.GetFetchedMs(); old = x.Keys() {
		var set jose.JSONWebKeySet
		if err := json.Unmarshal(d.GetKeys(), &set); err != nil {
			return fmt.Errorf("decode the signing keys: %w", err)
		}
		x.current.CompareAndSwap(old, &KeySet{d, set.Keys})
	}
	return nil
}

// Fetch reads the issuer's documents, and adopts them if they have changed. All calls share one back-off, during which
// they return the last error. An issuer whose settings have the keys is not contacted.
func (x *Issuer) Fetch(ctx context.Context) error {
	if x.Settings.GetKeys() != "" {
		return x.fetchOnce(ctx)
	}
	o := *cmp.Or(x.Outage(), &Outage{Since: time.Now()})
	var asked bool
	err := o.pause.Try(ctx, fetchPatience, func() error {
		asked, o.Cause = true, x.fetchOnce(ctx)
		return o.Cause
	})
	if err == nil {
		x.outage.Store(nil)
	} else if asked {
		x.outage.Store(&o)
	}
	return cmp.Or(o.Cause, err)
}

func (x *Issuer) fetchOnce(ctx context.Context) (err error) {
	d, published := &peerv1.IssuerDocuments{}, []byte(x.Settings.GetKeys())
	if len(published) == 0 {
		if d.Endpoints, published, err = x.download(ctx); err != nil {
			return err
		}
	}
	if d.Keys, err = signingKeys(published); err != nil {
		return err
	}
	old := x.Keys().Documents
	if bytes.Equal(d.GetKeys(), old.GetKeys()) && proto.Equal(d.GetEndpoints(), old.GetEndpoints()) {
		return nil
	}
	d.FetchedMs = max(time.Now().UnixMilli(), old.GetFetchedMs()+1) // another node's clock may be ahead
	return x.Adopt(d)
}

func (x *Issuer) download(ctx context.Context) (_ *waystationv1.IssuerEndpoints, keys []byte, _ error) {
	provider, err := oidc.NewProvider(oidc.ClientContext(ctx, x.http), x.Settings.GetUrl())
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return nil, nil, fmt.Errorf("read its discovery document: %w", failed)
	} else if err != nil { // it can quote the whole answer
		return nil, nil, fmt.Errorf("read its discovery document: %.300q", err.Error())
	}
	var more struct {
		Keys       string `json:"jwks_uri"`
		Revocation string `json:"revocation_endpoint"`
	}
	if err := provider.Claims(&more); err != nil {
		return nil, nil, fmt.Errorf("read its discovery document: %w", err)
	}
	endpoints := &waystationv1.IssuerEndpoints{}
	if at := provider.Endpoint(); x.Settings.GetClientId() != "" { // the issuers of workloads have none, or a placeholder
		endpoints = &waystationv1.IssuerEndpoints{Authorization: at.AuthURL, Token: at.TokenURL, Device: at.DeviceAuthURL, Revocation: more.Revocation}
		err = cmp.Or(CheckURL(at.AuthURL), CheckURL(at.TokenURL), CheckURL(cmp.Or(at.DeviceAuthURL, at.TokenURL)), CheckURL(cmp.Or(more.Revocation, at.TokenURL)))
	}
	if err = cmp.Or(err, CheckURL(more.Keys)); err != nil {
		return nil, nil, fmt.Errorf("an endpoint in its discovery document: %w", err)
	}
	if keys, err = x.get(ctx, more.Keys); err != nil {
		return nil, nil, fmt.Errorf("read its signing keys: %w", err)
	}
	return endpoints, keys, nil
}

func (x *Issuer) get(ctx context.Context, address string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := x.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answers %s", address, resp.Status)
	}
	return io.ReadAll(resp.Body)
}

// checkedAnswers does what go-oidc does not: it limits the size of each response, and keeps the Retry-After of a failure.
type checkedAnswers struct{ http.RoundTripper }

func (t checkedAnswers) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode >= http.StatusBadRequest && resp.Header.Get("Retry-After") != "" {
		defer resp.Body.Close()
		return nil, openid.NewStatusError(resp)
	}
	resp.Body = http.MaxBytesReader(nil, resp.Body, maxDocumentBytes)
	return resp, nil
}

// signingKeys returns a key set with only the public keys for signatures. Equal keys in any order give equal bytes.
func signingKeys(published []byte) ([]byte, error) {
	var all, kept struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if json.Unmarshal(published, &all) != nil {
		return nil, errors.New(`its keys are not a JSON Web Key Set, which is an object with the field "keys"`)
	}
	for _, text := range all.Keys {
		var k jose.JSONWebKey
		if k.UnmarshalJSON(withoutCertificate(text)) != nil || k.Use == "enc" { // RFC 7517 says to ignore a key of an unknown type
			continue
		}
		if !k.IsPublic() {
			return nil, errors.New("its keys include a private key or a shared secret: give only the public keys")
		}
		if text, err := (jose.JSONWebKey{Key: k.Key, KeyID: k.KeyID}).MarshalJSON(); err == nil {
			kept.Keys = append(kept.Keys, text)
		}
	}
	slices.SortFunc(kept.Keys, func(a, b json.RawMessage) int { return bytes.Compare(a, b) })
	set, err := json.Marshal(kept)
	switch {
	case len(kept.Keys) == 0:
		return nil, errors.New("it has no public key for signatures")
	case len(set) > maxKeySetBytes:
		return nil, fmt.Errorf("its %d signing keys have more than %d KiB: remove those that are no longer used", len(kept.Keys), maxKeySetBytes>>10)
	}
	return set, err
}

// withoutCertificate removes x5c, x5t and the like from a key. No check uses them, but go-jose refuses a key whose certificate it cannot parse.
func withoutCertificate(key []byte) []byte {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(key, &fields) // without fields, the result is no key either
	maps.DeleteFunc(fields, func(name string, _ json.RawMessage) bool { return strings.HasPrefix(name, "x5") })
	key, _ = json.Marshal(fields) // the values were just parsed
	return key
}

// CheckURL returns an error unless a URL uses TLS or leads to this machine.
func CheckURL(text string) error {
	u, err := url.Parse(text)
	switch {
	case err == nil && u.User != nil:
		return errors.New("has a user or a password: remove them")
	case err != nil || u.Host == "" || u.Scheme != "https" && (u.Scheme != "http" || !config.LoopbackHost(u.Hostname())):
		return fmt.Errorf("%.200q is not a URL that begins with https://", text)
	}
	return nil
}

// SignInOption describes the issuer to a terminal. It is nil if people cannot sign in there.
func (x *Issuer) SignInOption(name string) *waystationv1.SignInOption {
	s := x.Settings
	if s.GetClientId() == "" {
		return nil
	}
	scopes := slices.Concat([]string{oidc.ScopeOpenID, "profile", "email"}, s.GetScopes())
	slices.Sort(scopes)
	o := &waystationv1.SignInOption{
		Issuer: name, ClientId: s.GetTerminalClientId(), ClientSecret: s.GetTerminalClientSecret(),
		Scopes: slices.Compact(scopes), Endpoints: proto.CloneOf(x.Keys().Documents.GetEndpoints()), Ca: s.GetCa(),
	}
	if params, _ := openid.AuthParams(s.GetAuthParams()); len(params) > 0 && o.Endpoints != nil { // PutIssuer has checked them
		page, query, _ := strings.Cut(o.Endpoints.Authorization, "?")
		o.Endpoints.Authorization = page + "?" + strings.TrimPrefix(query+"&"+params.Encode(), "&")
	}
	if o.ClientId == "" && s.GetClientSecret() == "" {
		o.ClientId = s.GetClientId()
	}
	return o
}

// ConsoleClient returns the client with which a node signs a browser in.
func (x *Issuer) ConsoleClient() (*openid.Client, error) {
	o := x.SignInOption("")
	if o == nil {
		return nil, errors.New("this issuer has no client id, so people cannot sign in there")
	}
	o.ClientId, o.ClientSecret = x.Settings.GetClientId(), x.Settings.GetClientSecret()
	return openid.NewClient(o)
}

// hostOf returns the host of an issuer's URL in lower case, with its path.
func hostOf(issuer string) string {
	return strings.TrimSuffix(strings.TrimPrefix(strings.ToLower(issuer), "https://"), "/")
}
