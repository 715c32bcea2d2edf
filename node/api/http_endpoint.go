package api

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
)

type httpHandler func(w http.ResponseWriter, r *http.Request, p requestParams) error

// endpoint is a handler, and what it reads of a request beside the path. Everything else is refused before the handler
// runs: a filter that is ignored would have a call act on more than its caller meant.
type endpoint struct {
	handle httpHandler
	query  []string // its parameters
	reads  requestParts
}

// requestParts says which parts of a request a handler requestParts.
type requestParts uint8

const (
	readsQuery  requestParts = iota // only the parameters
	readsBody                       // the body, too
	readsPacket                     // the body, and the Waystation- headers that describe it
	readsAll                        // whatever there is, unchecked
)

// noBody, takes and takesPacket make an endpoint that reads no body, a body, or a packet.
func noBody(h httpHandler, query ...string) endpoint { return endpoint{h, query, readsQuery} }

func withBody(h httpHandler, query ...string) endpoint { return endpoint{h, query, readsBody} }

func withPacket(h httpHandler, query ...string) endpoint { return endpoint{h, query, readsPacket} }

// maxIgnoredBodyBytes bounds the body of a call that reads none.
const maxIgnoredBodyBytes = 4 << 10

// checkRequest refuses what the endpoint would ignore, and returns the query's parameters.
func (h *HTTP) checkRequest(w http.ResponseWriter, r *http.Request, e *endpoint) (url.Values, error) {
	if e.reads == readsAll {
		return nil, nil
	}
	values, err := e.parseQuery(r)
	if err != nil {
		return nil, err
	}
	if e.reads != readsPacket {
		for name := range r.Header {
			if strings.HasPrefix(name, headerPrefix) {
				return nil, invalid(name, "is not read by this call: the packets' fields are in the JSON body")
			}
		}
	}
	if e.reads == readsQuery && r.ContentLength != 0 {
		err = h.checkEmptyBody(w, r, e)
	}
	return values, err
}

// parseQuery reads the query's parseQuery; only those of the endpoint may be there.
func (e *endpoint) parseQuery(r *http.Request) (url.Values, error) {
	values, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, invalid("query", "is not valid: "+err.Error())
	}
	for name, v := range values {
		switch {
		case !slices.Contains(e.query, name):
			return nil, invalid(name, "is not a parameter of this call: "+e.parameterHint())
		case len(v) > 1 && !strings.HasSuffix(name, "[]"):
			return nil, invalid(name, "is given more than once: give it once")
		}
	}
	return values, nil
}

// parameterHint says where a call takes what it is told.
func (e *endpoint) parameterHint() string {
	switch e.reads {
	case readsBody:
		return "its fields are in the JSON body"
	case readsPacket:
		return e.parameterList() + "; a packet's fields are in headers or in a JSON body"
	}
	return e.parameterList()
}

func (e *endpoint) parameterList() string {
	if len(e.query) == 0 {
		return "it takes no URL parameters"
	}
	return "it takes the URL parameters " + strings.Join(e.query, ", ")
}

// checkEmptyBody refuses a body with fields that nobody would read. {} has none.
func (h *HTTP) checkEmptyBody(w http.ResponseWriter, r *http.Request, e *endpoint) error {
	body, release, err := h.readBody(w, r, maxIgnoredBodyBytes, "body")
	if err != nil {
		return err
	}
	defer release()
	if len(body) == 0 {
		return nil
	}
	fault := readJSON(body, func(in *jsonReader) {
		in.object(func(string) { in.fail("is not read: this call takes no body; %s", e.parameterList()) })
	})
	if fault != nil {
		return fault
	}
	return nil
}
