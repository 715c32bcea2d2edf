package apispec

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/protocol/setting"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// object is an ordered JSON object, stored as alternating names and values. Empty strings and nil values are not written.
type object []any

func (o object) MarshalJSON() ([]byte, error) {
	var members [][]byte
	for pair := range slices.Chunk(o, 2) {
		if pair[1] != nil && pair[1] != any("") {
			members = append(members, slices.Concat(encode(pair[0]), []byte(":"), encode(pair[1])))
		}
	}
	return slices.Concat([]byte("{"), bytes.Join(members, []byte(",")), []byte("}")), nil
}

func (o object) get(name string) any {
	if at := slices.IndexFunc(slices.Collect(slices.Chunk(o, 2)), func(pair object) bool { return pair[0] == name }); at >= 0 {
		return o[2*at+1]
	}
	return nil
}

func (o object) text(name string) string  { s, _ := o.get(name).(string); return s }
func (o object) inner(name string) object { x, _ := o.get(name).(object); return x }
func (o object) with(more ...any) object  { return slices.Concat(o, more) }

func encode(v any) []byte {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		panic(err)
	}
	return b.Bytes()
}

const schemaPrefix = "#/components/schemas/"

type openAPI struct {
	operations []operation
	schemas    object // the named schemas, in the order of their first use
	// inRequests and inAnswers have the fields that a URL or a JSON body contains.
	inRequests, inAnswers map[protoreflect.FieldDescriptor]bool
}

func (a *openAPI) isOverHTTP(f protoreflect.FieldDescriptor) bool {
	return a.inRequests[f] || a.inAnswers[f]
}

// operation is an OpenAPI operation, which is one HTTP method on one path.
type operation struct {
	routes []*Route // several routes share an operation if a URL parameter selects among them
	object
}

func newOpenAPI() *openAPI {
	a := &openAPI{inRequests: map[protoreflect.FieldDescriptor]bool{}, inAnswers: map[protoreflect.FieldDescriptor]bool{}}
	for _, r := range Routes() {
		for _, p := range slices.Concat(r.Variables, r.Parameters) {
			a.inRequests[p.Field] = true
			if p.Name == "packet" {
				a.inRequests[r.field("packet_id")], a.inRequests[r.field("sequence")] = true, true
			}
		}
		if r.GetBody() == waystationv1.HttpRoute_PACKET {
			a.inRequests[r.field("packet")] = true
		}
		at := slices.IndexFunc(a.operations, func(o operation) bool { return o.routes[0].Method == r.Method && o.routes[0].Path == r.Path })
		if at < 0 {
			at, a.operations = len(a.operations), append(a.operations, operation{})
		}
		a.operations[at].routes = append(a.operations[at].routes, r)
	}
	for i := range a.operations {
		a.operations[i].object = a.operation(a.operations[i].routes)
	}
	return a
}

func (a *openAPI) document() object {
	var paths object
	for _, o := range a.operations {
		r := o.routes[0]
		if paths.get(r.Path) == nil {
			paths = paths.with(r.Path, object{})
		}
		paths[slices.Index(paths, any(r.Path))+1] = paths.inner(r.Path).with(strings.ToLower(r.Method), o.object)
	}
	retryAfter := object{"description", "The seconds after which the request may be sent again.", "schema", object{"type", "integer"}}
	return object{
		"openapi", "3.1.0",
		"info",
		object{"title", "Waystation", "version", "1", "description", "The HTTP interface of a Waystation node. This file is generated from waystation.proto."},
		"servers",
		[]any{object{"url", "/", "description", "The node that serves this file. Its default address is http://127.0.0.1:7401."}},
		"security",
		[]any{object{}, object{"key", []any{}}},
		"paths", paths,
		"components",
		object{
			"securitySchemes",
			object{"key", object{"type", "http", "scheme", "bearer", "description", "A key. It is optional unless the cluster requires keys."}},
			"parameters",
			object{"Namespace", parameter("Waystation-Namespace", "header", "The namespace. The default is that of the key, or else default.", stringSchema)},
			"responses",
			object{"Error", response("The request was refused, or its outcome is unknown.", a.errorResponse()).with("headers", object{"Retry-After", retryAfter})},
			"schemas", a.schemas,
		},
	}
}

func (a *openAPI) operation(routes []*Route) object {
	r := routes[0]
	doc := routeDoc(r)
	for _, other := range routes[1:] {
		selector := other.Parameters[slices.IndexFunc(other.Parameters, func(p Parameter) bool { return p.Value != "" })]
		doc += " With `" + selector.Name + "=" + selector.Value + "`: " + routeDoc(other)
	}
	o := object{"operationId", r.Name, "description", doc, "x-permission", strings.ReplaceAll(needs(r.Call), "`", ""), "x-audited", r.Call.Is(waystationv1.CallSpec_CHANGES)}
	if r.Call.Is(waystationv1.CallSpec_PUBLIC) {
		o = o.with("security", []any{})
	} else if r.Call.Is(waystationv1.CallSpec_KEY_ONLY) {
		o = o.with("security", []any{object{"key", []any{}}})
	}
	return o.with("parameters", a.parameters(routes), "requestBody", a.requestBody(r), "responses", a.responses(routes))
}

func routeDoc(r *Route) string {
	if r.GetDoc() != "" {
		return r.GetDoc()
	}
	return docOf(r.Call.Method)
}

var (
	stringSchema = object{"type", "string"}

	// parameterDocs describes the path variables, and the URL parameters that do not correspond to one request field.
	parameterDocs = map[string]string{
		"{repo}":   "The repository's name. A slash may be written as it is, or as %2F.",
		"{packet}": "The packet's id or sequence: see by.",
		"{group}":  "The group's name.",
		"{stream}": "The header Waystation-Stream of the answer to Work.",
		"{name}":   "The name.",
		"{node}":   "The node's name or id.",
		"by":       "How to read the packet in the path: id or sequence. By default a number is tried as an id first.",
		"erase":    "Set it to true to erase the packet.",
		"name[]":   "Selects metrics by name. It may be repeated.",
	}

	// packetHeaders lists the packet fields that can be set through HTTP headers.
	packetHeaders = [][2]string{
		{"Waystation-Packet-Id", "packet_id"},
		{"Waystation-Priority", "priority"},
		{"Waystation-Kind", "kind"},
		{"Waystation-Time-To-Live", "time_to_live"},
		{"Waystation-Deliver-After", "deliver_after"},
		{"Waystation-Cost", "cost"},
		{"Waystation-Unordered", "unordered"},
		{"Waystation-Id-By-Content", "id_by_content"},
		{"Waystation-Id-Window", "id_window"},
		{"Waystation-First-Wins", "first_wins"},
		{"Waystation-Forget-Idle", "forget_idle"},
		{"Waystation-Content-Crc32c", "content_crc32c"},
		{"Content-Encoding", "content_encoding"},
		{"traceparent", "traceparent"},
	}
)

func parameter(name, in, doc string, schema object) object {
	return object{"name", name, "in", in, "description", doc, "schema", schema}
}

func (a *openAPI) parameters(routes []*Route) []object {
	r, list := routes[0], []object{}
	for _, v := range r.Variables {
		list = append(list, parameter(v.Name, "path", parameterDocs["{"+v.Name+"}"], stringSchema).with("required", true))
	}
	var inQuery []Parameter
	for _, route := range routes {
		for _, p := range route.Parameters {
			if !slices.ContainsFunc(inQuery, func(x Parameter) bool { return x.Name == p.Name }) {
				inQuery = append(inQuery, p)
			}
		}
	}
	for _, p := range inQuery {
		x := parameter(p.Name, "query", parameterDocs[p.Name], stringSchema)
		if p.Field != nil {
			x = parameter(p.Name, "query", docOf(p.Field), a.valueSchema(&apijson.Key{}, p.Field, true))
		}
		if p.Options.GetIfMissing() != "" {
			x = x.with("required", true)
		}
		list = append(list, x)
	}
	for _, h := range r.GetHeaders() {
		list = append(list, parameter(h.GetName(), "header", h.GetDoc(), stringSchema))
	}
	if len(r.GetEvents()) > 0 {
		list = append(list, parameter("Last-Event-ID", "header", "The id of the last event that the reader has. The stream continues after it.", stringSchema))
	}
	if r.GetBody() == waystationv1.HttpRoute_WEBHOOK {
		list = append(list, parameter("namespace", "query", "The namespace, for a sender that cannot add a header.", stringSchema))
	}
	for i := 0; r.GetBody() == waystationv1.HttpRoute_PACKET && i < len(packetHeaders); i++ {
		list = append(list, parameter(packetHeaders[i][0], "header", "The packet's "+packetHeaders[i][1]+".", stringSchema))
	}
	if r.GetBody() == waystationv1.HttpRoute_PACKET {
		list = append(list, parameter("Idempotency-Key", "header", "The packet's id, unless the request gives one. It may be in quotes.", stringSchema))
	} else if r.Name == "PublishMany" {
		list = append(list, parameter("Idempotency-Key", "header", "The id of each packet that has none. With several packets, it gets the suffix ~1, ~2 and so on.", stringSchema))
	}
	if !r.GetAlwaysServed() && !r.Call.Is(waystationv1.CallSpec_NO_NAMESPACE) {
		list = append(list, object{"$ref", "#/components/parameters/Namespace"})
	}
	return list
}

func (a *openAPI) requestBody(r *Route) any {
	switch {
	case r.GetBody() == waystationv1.HttpRoute_WEBHOOK:
		return object{"description", "Anything. It becomes the packet's content.", "content", object{rawType, rawBytes, "*/*", rawBytes}}
	case r.GetBody() == waystationv1.HttpRoute_PACKET:
		packet := (&waystationv1.CodePacket{}).ProtoReflect().Descriptor()
		return object{
			"description", "A packet if the Content-Type is application/json, and otherwise its content. Each header Waystation-Meta-NAME adds metadata.",
			"content",
			object{"application/json", object{"schema", a.messageSchema(packet, true)}, rawType, rawBytes},
		}
	case r.GetBody() == waystationv1.HttpRoute_PROTOBUF:
		return object{"description", "A " + string(r.Request.Name()) + " of waystation.proto.", "content", object{protobufType, rawBytes, rawType, rawBytes}}
	case r.GetBody() == waystationv1.HttpRoute_JSON_RPC:
		return object{"description", "A request or a notification of JSON-RPC 2.0.", "content", object{"application/json", object{"schema", object{"type", "object"}}}}
	case len(r.BodyKeys) > 0:
		return orProtobuf(r, r.Request, object{"content", object{"application/json", object{"schema", a.named(r.Name+"Body", func() object { return a.objectSchema(r.BodyKeys, true) })}}})
	}
	return nil
}

const protobufType, rawType = "application/x-protobuf", "application/octet-stream"

// rawBytes describes a binary body. OpenAPI 3.1 allows such a body to have no schema, but code generators require one.
var rawBytes = object{"schema", stringSchema.with("format", "binary")}

// orProtobuf adds the protobuf content type to the description of a JSON body, if the route supports both.
func orProtobuf(r *Route, m protoreflect.MessageDescriptor, body object) object {
	if r.GetBody() != waystationv1.HttpRoute_JSON_OR_PROTOBUF {
		return body
	}
	return object{"description", "In protobuf, a " + string(m.Name()) + " of waystation.proto.", "content", body.inner("content").with(protobufType, rawBytes)}
}

// frameResponses describes a stream of frames.
func frameResponses(r *Route) object {
	return object{"200", object{
		"description", "Frames, each with 1 byte of type, 4 bytes of big-endian length, and a message of waystation.proto. Type 0 has a " +
			string(r.Response.Name()) + ". Type 1 is the last frame, and has an Error, or nothing after a clean end. The header Waystation-Stream names the stream.",
		"headers",
		object{"Waystation-Stream", object{"description", "The stream's id.", "schema", stringSchema}},
		"content",
		object{"application/x-waystation-frames", rawBytes},
	}}
}

func jsonRPCResponses() object {
	message := object{"type", "object"}
	refusal := object{
		"description", "An error of JSON-RPC 2.0, or text if the request breaks the protocol. If the node refuses the request, the code is the status, and data is an Error.",
		"content",
		object{"application/json", object{"schema", message}, "text/plain", object{"schema", stringSchema}},
	}
	return object{"200", response("A response of JSON-RPC 2.0.", message), "202", object{"description", "The notification was accepted."}, "default", refusal}
}

func response(doc string, schema object) object {
	return object{"description", doc, "content", object{"application/json", object{"schema", schema}}}
}

func (a *openAPI) responses(routes []*Route) object {
	var usual any = object{"$ref", "#/components/responses/Error"}
	switch routes[0].GetAnswer() {
	case waystationv1.HttpRoute_NONE:
		return object{"204", object{"description", "The request has succeeded."}, "default", usual}
	case waystationv1.HttpRoute_FRAMES:
		return frameResponses(routes[0]).with("default", usual)
	case waystationv1.HttpRoute_MESSAGE:
	}
	if routes[0].Response == nil {
		if routes[0].GetBody() == waystationv1.HttpRoute_JSON_RPC {
			return jsonRPCResponses()
		}
		return a.otherResponses(routes[0]).with("default", usual)
	}
	if len(routes[0].GetEvents()) > 0 {
		return a.eventResponses(routes[0]).with("default", usual)
	}
	var success []object
	var more object
	for _, r := range routes {
		schema := a.messageSchema(r.Response, false)
		if success = append(success, schema); r.GetAccepted() != "" {
			more = more.with("202", response("The status is 202 "+r.GetAccepted()+".", schema))
		}
		if when := r.GetFailsWithResponse(); when != "" {
			failed := a.named(r.Name+"Failure", func() object {
				return a.objectSchema(append(slices.Clone(apijson.ResponseKeys(r.Response)), errorKey), false)
			})
			usual = response("An error. It also has the keys of the answer "+when+".", object{"anyOf", []object{a.errorResponse(), failed}})
		}
	}
	if routes[0].GetBody() == waystationv1.HttpRoute_WEBHOOK {
		challenge := a.named("Challenge", func() object { return stringsSchema("challenge", "The text with which the sender verifies the URL.") })
		return object{"200", object{"description", "The receipt, or the answer to a sender's challenge.", "content", object{
			"application/json", object{"schema", object{"anyOf", append(success, challenge)}}, "text/plain", object{"schema", stringSchema},
		}}, "default", usual}
	}
	if len(success) > 1 {
		success[0] = object{"anyOf", slices.Clone(success)}
	}
	return slices.Concat(object{"200", orProtobuf(routes[0], routes[0].Response, response("The answer.", success[0]))}, more, object{"default", usual})
}

// eventResponses describes a stream of server-sent events. OpenAPI 3.1 has no keyword for their schemas.
func (a *openAPI) eventResponses(r *Route) object {
	var events object
	for _, e := range r.GetEvents() {
		schema := a.messageSchema(Service().ParentFile().Messages().ByName(protoreflect.Name(e.GetData())), false)
		events = events.with(e.GetName(), schema.with("description", e.GetDoc()))
	}
	return object{
		"200",
		object{
			"description", "Server-sent events. The data of each is one line of JSON.",
			"content",
			object{"text/event-stream", object{"schema", stringSchema}},
			"x-events", events,
		},
		"204",
		object{"description", "Last-Event-ID names the last event, so an EventSource stops."},
	}
}

// otherResponses describes the responses of routes without a gRPC method.
func (a *openAPI) otherResponses(r *Route) object {
	switch r.Call.Name {
	case "health":
		health := a.named("Health", func() object {
			return stringsSchema("status", "Status is ok or unavailable.", "reason", "Reason says why the node is unavailable.", "warning", "Warning says what is wrong although the node is ready.")
		})
		return object{"200", response("The check has passed.", health), "503", response("The check has failed.", health)}
	case "metrics targets":
		group := object{"type", "object", "properties", object{
			"targets", object{"type", "array", "items", stringSchema}, "labels", object{"type", "object", "additionalProperties", stringSchema},
		}}
		return object{"200", response("One element for each node.", object{"type", "array", "items", group})}
	case "openapi":
		return object{"200", response("This file.", object{"type", "object"})}
	}
	return object{"200", object{"description", "The metrics.", "content", object{"text/plain", object{"schema", stringSchema}}}}
}

// stringsSchema returns the schema of an object with string properties. The arguments are pairs of a name and a description. Only
// the first property is required.
func stringsSchema(docs ...string) object {
	var properties object
	for pair := range slices.Chunk(docs, 2) {
		properties = properties.with(pair[0], stringSchema.with("description", pair[1]))
	}
	return object{"type", "object", "properties", properties, "required", docs[:1]}
}

var errorKey = &apijson.Key{Name: "error", Extra: &waystationv1.JsonKey{Type: "Error"}, Shown: waystationv1.JsonField_ALWAYS}

func (a *openAPI) errorResponse() object {
	return a.named("ErrorResponse", func() object { return a.objectSchema([]*apijson.Key{errorKey}, false) })
}

// named returns a reference to a named schema. It adds the schema to the document at the first use.
func (a *openAPI) named(name string, schema func() object) object {
	if a.schemas.get(name) == nil {
		at := len(a.schemas)
		a.schemas = a.schemas.with(name, object{})
		built := schema()
		a.schemas[at+1] = built
	}
	return object{"$ref", schemaPrefix + name}
}

func (a *openAPI) messageSchema(m protoreflect.MessageDescriptor, inRequest bool) object {
	if inRequest {
		return a.named(string(m.Name())+"Input", func() object { return a.objectSchema(apijson.RequestKeys(m), true).with("description", docOf(m)) })
	}
	if keys := apijson.ResponseKeys(m); m.Fields().Len() == 1 && len(keys) > 0 && len(keys[0].Via) > 0 { // the message's only field is inlined
		return a.messageSchema(m.Fields().Get(0).Message(), false)
	}
	return a.named(string(m.Name()), func() object { return a.objectSchema(apijson.ResponseKeys(m), false).with("description", docOf(m)) })
}

// objectSchema returns the schema of an object. Response schemas allow unknown keys, because later versions may add keys.
func (a *openAPI) objectSchema(keys []*apijson.Key, inRequest bool) object {
	properties, required, seen := object{}, []string{}, a.inAnswers
	if inRequest {
		seen = a.inRequests
	}
	for _, k := range keys {
		for _, f := range append(slices.Clone(k.Via), k.Field) {
			seen[f] = true
		}
		if properties = properties.with(k.Name, a.keySchema(k, inRequest)); k.Required() {
			required = append(required, k.Name)
		}
	}
	if inRequest {
		return object{"type", "object", "properties", properties, "additionalProperties", false}
	}
	return object{"type", "object", "properties", properties, "required", required}
}

func (a *openAPI) keySchema(k *apijson.Key, inRequest bool) (schema object) {
	switch f := k.Field; {
	case f == nil:
		if m := Service().ParentFile().Messages().ByName(protoreflect.Name(k.Extra.GetType())); m != nil {
			return a.messageSchema(m, inRequest).with("description", k.Extra.GetDoc())
		}
		return object{"type", cmp.Or(map[string]string{"bool": "boolean", "uint32": "integer"}[k.Extra.GetType()], "string"), "description", k.Extra.GetDoc()}
	case f.IsMap():
		schema = object{"type", "object", "additionalProperties", a.valueSchema(k, f.MapValue(), inRequest)}
	case f.IsList():
		schema = object{"type", "array", "items", a.valueSchema(k, f, inRequest)}
	default:
		schema = a.valueSchema(k, f, inRequest)
	}
	if k.Shown == waystationv1.JsonField_OR_NULL {
		schema = object{"anyOf", []object{schema, {"type", "null"}}}
	}
	return schema.with("description", strings.ReplaceAll(docOf(k.Field), "in hundredths of a percent, up to 10,000", "a percentage"), "x-setting", settingOf(k.Field, inRequest))
}

// settingOf returns the details that a program needs to generate an input form for a setting. It returns nil unless f is a setting in a request.
func settingOf(f protoreflect.FieldDescriptor, inRequest bool) any {
	option, _ := proto.GetExtension(f.Options(), waystationv1.E_Setting).(*waystationv1.Setting)
	if option == nil || !inRequest {
		return nil
	}
	s := setting.Setting{Setting: option, Field: f}
	o := object{"flag", s.FlagName(), "help", s.GetHelp(), "period", apijson.OptionsOf(f).GetPeriod()}
	if len(s.GetChoices()) > 0 {
		o = o.with("choices", s.GetChoices())
	}
	if more := apijson.OptionsOf(f).GetMore(); more != "" {
		o = o.with("more", more)
	}
	if s.DefaultKey() != "" {
		o = o.with("default_key", s.DefaultKey())
	}
	if s.GetFixed() {
		o = o.with("fixed", true)
	}
	return o
}

// valueSchema describes a single value of the type of f.
func (a *openAPI) valueSchema(k *apijson.Key, f protoreflect.FieldDescriptor, inRequest bool) object {
	is64 := slices.Contains([]protoreflect.Kind{protoreflect.Uint64Kind, protoreflect.Int64Kind, protoreflect.Fixed64Kind}, f.Kind())
	switch format := k.Options.GetFormat(); {
	case format == waystationv1.JsonField_PERCENT:
		return stringSchema.with("format", "percentage", "pattern", `^[0-9.]+%$`, "examples", []string{"2.5%"})
	case format == waystationv1.JsonField_SIZE && inRequest:
		return object{"type", []string{"string", "integer"}, "format", "size", "examples", []string{"8MiB"}}
	case (k.Options.GetPeriod() != "" || format == waystationv1.JsonField_TEXT_OR_NUMBER) && inRequest:
		return object{"type", []string{"integer", "string"}, "format", "rate", "examples", []string{"50/m"}}
	case is64 && inRequest:
		return object{"type", []string{"string", "integer"}, "format", f.Kind().String()}
	case is64:
		return stringSchema.with("format", f.Kind().String(), "pattern", "^-?[0-9]+$")
	case apijson.MessageName(f) == apijson.Timestamp:
		return stringSchema.with("format", "date-time")
	case apijson.MessageName(f) == apijson.Duration: // the format "duration" would mean ISO 8601
		return stringSchema.with("format", "go-duration", "pattern", `^[-+]?([0-9.]+[a-zµ]*)+$`, "examples", []string{"90s"})
	case k.Options.GetOnly() != "" && !inRequest:
		return a.named(string(f.ContainingMessage().Name()+f.Message().Name()), func() object { return a.objectSchema(k.Keys, false) })
	case f.Message() != nil:
		return a.messageSchema(f.Message(), inRequest)
	case f.Enum() != nil:
		return stringSchema.with("enum", enumNames(f.Enum(), inRequest))
	}
	return map[protoreflect.Kind]object{
		protoreflect.StringKind: stringSchema, protoreflect.BoolKind: {"type", "boolean"}, protoreflect.DoubleKind: {"type", "number"},
		protoreflect.BytesKind: stringSchema.with("contentEncoding", "base64"), protoreflect.Uint32Kind: {"type", "integer", "minimum", 0}, protoreflect.Fixed32Kind: {"type", "integer", "minimum", 0},
	}[f.Kind()]
}

// enumNames lists the names of an enum's values. For requests it omits the upper-case spellings, although they are
// accepted, because code generators would derive the same constant from both spellings.
func enumNames(e protoreflect.EnumDescriptor, inRequest bool) (names []string) {
	for i := range e.Values().Len() {
		if name := string(e.Values().Get(i).Name()); !strings.HasSuffix(name, "_UNSPECIFIED") {
			names = append(names, name)
		}
	}
	if inRequest {
		return strings.Fields(strings.ToLower(strings.Join(names, " ")))
	}
	return names
}
