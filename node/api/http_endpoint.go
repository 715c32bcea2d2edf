package api

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
)

type handler func(w http.ResponseWriter, r *http.Request, p params) error

// endpoint is a handler, and what it reads of a request beside the path. Everything else is refused before the handler
// runs: a filter that is ignored would have a call act on more than its caller meant.
type endpoint struct {
	handle handler
	query  []string // its parameters
	reads  reads
}

// reads says which parts of a request a handler reads.
type reads uint8

const (
	readsQuery  reads = iota // only the parameters
	readsBody                // the body, too
	readsPacket              // the body, and the Waystation- headers that describe it
	readsAll                 // whatever there is, unchecked
)

// looks, takes and takesPacket make an endpoint that reads no body, a body, or a packet.
func looks(h handler, query ...string) endpoint { return endpoint{h, query, readsQuery} }

func takes(h handler, query ...string) endpoint { return endpoint{h, query, readsBody} }

func takesPacket(h handler, query ...string) endpoint { return endpoint{h, query, readsPacket} }

// mostIgnored bounds the body of a call that reads none.
const mostIgnored = 4 << 10

// checkRequest refuses what the endpoint would ignore, and returns the query's parameters.
func (h *HTTP) checkRequest(w http.ResponseWriter, r *http.Request, e *endpoint) (url.Values, error) {
	if e.reads == readsAll {
		return nil, nil
	}
	values, err := e.parameters(r)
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
		err = h.emptyBody(w, r, e)
	}
	return values, err
}

// parameters reads the query's parameters; only those of the endpoint may be there.
func (e *endpoint) parameters(r *http.Request) (url.Values, error) {
	values, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, invalid("query", "is not valid: "+err.Error())
	}
	for name, v := range values {
		switch {
		case !slices.Contains(e.query, name):
			return nil, invalid(name, "is not a parameter of this call: "+e.remedy())
		case len(v) > 1 && !strings.HasSuffix(name, "[]"):
			return nil, invalid(name, "is given more than once: give it once")
		}
	}
	return values, nil
}

// remedy says where a call takes what it is told.
func (e *endpoint) remedy() string {
	switch e.reads {
	case readsBody:
		return "its fields are in the JSON body"
	case readsPacket:
		return e.known() + "; a packet's fields are in headers or in a JSON body"
	}
	return e.known()
}

func (e *endpoint) known() string {
	if len(e.query) == 0 {
		return "it takes no URL parameters"
	}
	return "it takes the URL parameters " + strings.Join(e.query, ", ")
}

// emptyBody refuses a body with fields that nobody would read. {} has none.
func (h *HTTP) emptyBody(w http.ResponseWriter, r *http.Request, e *endpoint) error {
	body, release, err := h.readBody(w, r, mostIgnored, "body")
	if err != nil {
		return err
	}
	defer release()
	if len(body) == 0 {
		return nil
	}
	fault := readJSON(body, func(in *jsonReader) {
		in.object(func(string) { in.fail("is not read: this call takes no body; %s", e.known()) })
	})
	if fault != nil {
		return fault
	}
	return nil
}
