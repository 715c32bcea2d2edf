package apispec

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/waystation/waystation/internal/protocol/apijson"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Route is one way to make a call over HTTP. It is immutable.
type Route struct {
	*waystationv1.HttpRoute
	Call *Call
	// Name is unique among the routes.
	Name string
	// Method and Path are the HTTP method and the path pattern, such as POST and /v1/groups/{group}/pull.
	Method, Path string
	// Variables lists the path variables. Parameters lists the query parameters.
	Variables, Parameters []Parameter
	// Request and Response are the message types. They are nil if the call has no gRPC method and the route names no types.
	Request, Response protoreflect.MessageDescriptor
	// BodyKeys lists the keys of the JSON body, which are the request's fields that the URL does not set. If the list is
	// empty, the route accepts no JSON body.
	BodyKeys []*apijson.Key
}

// Parameter is a variable of a path, or a URL parameter.
type Parameter struct {
	Name string
	// Value, if set, is the value that the parameter must have to select this route, as in erase=true.
	Value string
	// Field is the request's field that the parameter sets. It is nil if there is no such single field.
	Field protoreflect.FieldDescriptor
	// Options is the field's `json` option, or nil.
	Options *waystationv1.JsonField
}

// Routes returns the routes of all calls.
func Routes() (list []*Route) {
	for _, c := range Calls() {
		list = append(list, c.Routes...)
	}
	return list
}

func newRoute(c *Call, spec *waystationv1.HttpRoute) *Route {
	r := &Route{HttpRoute: spec, Call: c, Name: cmp.Or(spec.GetName(), c.Name)}
	messages := Service().ParentFile().Messages()
	r.Request, r.Response = messages.ByName(protoreflect.Name(spec.GetRequest())), messages.ByName(protoreflect.Name(spec.GetResponse()))
	if c.Method != nil {
		r.Request, r.Response = cmp.Or(r.Request, c.Method.Input()), cmp.Or(r.Response, c.Method.Output())
	}
	target, query, _ := strings.Cut(spec.GetHttp(), "?")
	r.Method, r.Path, _ = strings.Cut(target, " ")
	for segment := range strings.SplitSeq(r.Path, "/") {
		switch name := strings.Trim(segment, "{}"); name {
		case segment:
		case "repo":
			r.Variables = append(r.Variables, Parameter{Name: name, Field: r.field("repo_id")})
		default:
			r.Variables = append(r.Variables, Parameter{Name: name, Field: cmp.Or(r.field(name), r.field("name"))})
		}
	}
	for text := range strings.FieldsFuncSeq(query, func(c rune) bool { return c == '&' }) {
		name, value, _ := strings.Cut(text, "=")
		p := Parameter{Name: name, Value: value, Field: r.field(name)}
		if p.Field != nil {
			p.Options = apijson.OptionsOf(p.Field)
		} else if r.Request != nil && value == "" && name != "by" {
			panic(fmt.Sprintf("route %s: %s has no field for the parameter %s", spec.GetHttp(), r.Request.Name(), name))
		}
		r.Parameters = append(r.Parameters, p)
	}
	if r.Method == http.MethodPost && r.Request != nil && spec.GetPreset() == "" && spec.GetBody() != waystationv1.HttpRoute_PROTOBUF {
		r.BodyKeys = slices.DeleteFunc(apijson.RequestKeys(r.Request), r.isInURL)
	}
	return r
}

func (r *Route) isInURL(k *apijson.Key) bool {
	return k.Field != nil && slices.ContainsFunc(slices.Concat(r.Variables, r.Parameters), func(p Parameter) bool { return p.Field == k.Field })
}

// field returns the request field that a URL parameter with the given name sets, or nil.
func (r *Route) field(name string) protoreflect.FieldDescriptor {
	for i := 0; r.Request != nil && i < r.Request.Fields().Len(); i++ {
		f := r.Request.Fields().Get(i)
		if cmp.Or(apijson.OptionsOf(f).GetParameter(), string(f.Name())) == name {
			return f
		}
	}
	return nil
}
