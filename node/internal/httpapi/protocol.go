package httpapi

import (
	"cmp"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/api"
	"github.com/waystation/waystation/node/plug"
)

// protocolMemoryWait is how long a request of a protocol waits for memory. SDKs give up after three quick attempts, so a burst should not be refused at once.
const protocolMemoryWait = 2 * time.Second

// protocol is an integration's protocol, such as that of SQS. Its rule admits a request with any valid key.
type protocol struct {
	plug.Protocol
	rule *access.Rule
}

// protocolOf returns the protocol that a request belongs to, or nil. The node's own routes and the console's files take precedence.
func (h *Handler) protocolOf(r *http.Request) *protocol {
	path := r.URL.Path
	if strings.HasPrefix(path, "/v1/") {
		return nil
	}
	i := slices.IndexFunc(h.protocols, func(p *protocol) bool { return p.Recognises(r) })
	if i < 0 {
		return nil
	}
	if path != "/" {
		if _, _, err := h.match(r.URL.EscapedPath()); !errors.Is(err, errNoRoute) || h.cfg.Console[path] != nil {
			return nil
		}
	}
	return h.protocols[i]
}

// serveProtocol answers a request of a protocol. The protocol also writes the errors.
func (h *Handler) serveProtocol(w http.ResponseWriter, r *http.Request, p *protocol) {
	ctx, finish := api.TrackAnswer(r.Context())
	sent := false
	defer func() { finish(sent) }()
	r = r.WithContext(ctx)
	call := p.Begin(r, clientUsesTLS(r))
	err := (&protocolRequest{h: h, w: w, r: r, terms: call.Terms(), release: func() {}}).perform(p.rule, call)
	if err != nil {
		discardBody(r)
	}
	status, body := call.Answer(w.Header(), err)
	if h.isRestarting() {
		w.Header().Set("Connection", "close") // behind a load balancer, the client's next request then reaches another node
	}
	sent = h.writeBody(w, status, body) && err == nil
}

// protocolRequest is one request of a protocol, from its arrival to the end of its action.
type protocolRequest struct {
	h     *Handler
	w     http.ResponseWriter
	r     *http.Request
	terms plug.Terms

	caller        *access.Caller
	authorization []string // for the action's API calls; nil without a key
	body          []byte   // nil until it is read
	release       func()   // frees the memory that the body has reserved
}

// perform admits the request, and performs its action.
func (x *protocolRequest) perform(rule *access.Rule, call plug.Call) (err error) {
	h, r := x.h, x.r
	if err := x.checkArrival(); err != nil {
		return err
	}
	local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	x.caller = api.NewCaller(h.cfg.Gate, rule, local, r.Header["X-Forwarded-For"])
	defer func() {
		x.release() // first, because api.Finish may block
		err = api.Finish(r.Context(), x.caller, rule, err)
	}()
	if err := x.admit(); err != nil {
		return err
	}
	if err := x.read(); err != nil {
		return err
	}
	var key *plug.Key
	var namespaces []string
	if k := x.caller.Key(); k != nil {
		key, namespaces = &plug.Key{Name: k.Name, Namespace: k.Namespace.Name}, []string{k.Namespace.Name}
	}
	ctx := api.WithTry(localContext(r, x.authorization, namespaces), x.terms.Call, x.terms.Try)
	return call.Perform(ctx, key, x.body)
}

// checkArrival makes the checks that precede admission on every route.
func (x *protocolRequest) checkArrival() error {
	h, r := x.h, x.r
	if h.guard != nil {
		if err := cmp.Or(h.guard.checkHost(r), h.origins.checkSame(r)); err != nil {
			return err
		}
	}
	switch {
	case overConnectionLimit(r.Context()):
		return errTooManyConnections
	case h.calls == nil:
		return errStarting
	case apikey.Contains(r.RequestURI):
		return errKeyInURL
	}
	return nil
}

func (x *protocolRequest) admit() error {
	h, r := x.h, x.r
	if x.caller != nil {
		if err := x.identify(x.terms.Signature); err != nil {
			return err
		}
	}
	if x.caller.Key() == nil {
		if err := h.origins.checkKeylessChange(r); err != nil {
			return err
		}
	}
	ctx := r.Context()
	if x.terms.Settles {
		ctx = plug.AsSettlement(ctx)
	}
	_, err := h.calls.Enter(ctx, x.caller, nil, true)
	return err
}

// identify finds the caller's key from a signature, which may be nil, or from an ordinary Authorization header.
func (x *protocolRequest) identify(signature plug.Signature) error {
	ctx, header := x.r.Context(), x.r.Header["Authorization"]
	x.caller.WaitUntil(time.Now().Add(protocolMemoryWait))
	if err := x.caller.CheckConnection(); err != nil {
		if x.terms.Insecure != nil {
			return x.terms.Insecure(err)
		}
		return err
	}
	switch required := x.h.cfg.Gate.Required(); {
	case signature != nil && (required || access.IsAccessKeyID(signature.AccessKeyID()) || apikey.Contains(signature.AccessKeyID())):
		key, err := x.verify(signature)
		if err != nil {
			return err
		}
		x.authorization = []string{"Bearer " + key}
	case signature == nil && (access.HasKey(header) || x.h.cfg.Gate.HasToken(header)):
		x.authorization = header
	}
	err := x.caller.Identify(ctx, x.authorization)
	if err != nil && x.authorization == nil && api.HTTPStatus(api.ErrorOf(err)) == http.StatusUnauthorized {
		return cmp.Or(x.terms.NoKey, err)
	}
	return err
}

// verify reads the body, and returns the key that has signed the request. The key may be revoked or expired.
func (x *protocolRequest) verify(signature plug.Signature) (key string, err error) {
	if key, err = x.caller.SigningKey(x.r.Context(), signature.AccessKeyID()); err != nil {
		return "", err
	}
	fault := signature.Check(time.Now())
	if fault == nil {
		ofCaller := x.r.WithContext(access.NewContext(x.r.Context(), x.caller))
		if x.body, x.release, err = x.h.readUnverified(x.w, ofCaller, x.caller.Source(), x.maxBytes()); err != nil {
			return "", err
		}
		fault = signature.Verify(x.body, key)
	}
	if fault != nil {
		x.caller.CountBadSignature()
		return "", fault
	}
	return key, nil
}

func (x *protocolRequest) maxBytes() int64 {
	return x.terms.MaxBytes(int64(x.h.calls.Limits().Content))
}

// read reserves the memory of an admitted request, and reads the body unless verify has done so.
func (x *protocolRequest) read() error {
	limit, size := x.maxBytes(), x.terms.Copies*x.r.ContentLength
	switch {
	case x.r.ContentLength > limit:
		return bodyTooLarge("body", limit)
	case x.body != nil:
		size = x.terms.Copies * int64(len(x.body))
	case size < 0:
		size = limit
	}
	reserved := func() {}
	if size > x.terms.Copies*smallBodyBytes { // otherwise long polls would hold memory, and large sends could delay deletes
		release, err := x.h.reserveBody(x.caller, size)
		if err != nil {
			return err
		}
		reserved = release
	}
	x.release()
	x.release = reserved
	if x.body == nil {
		body, err := x.h.readReserved(x.w, x.r, nil, limit, "body")
		if x.body = body; err != nil {
			return err
		}
	}
	if len(x.body) <= smallBodyBytes { // the length may have been unknown
		x.release()
		x.release = func() {}
	}
	return nil
}
