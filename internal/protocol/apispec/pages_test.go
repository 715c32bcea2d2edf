package apispec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

const generatedNote = "<!-- Generated from waystation.proto by `make generate`. Do not edit. -->\n\n"

type page struct{ strings.Builder }

// paragraph writes a heading or a paragraph, unless it is empty.
func (p *page) paragraph(parts ...string) {
	if text := strings.TrimSpace(strings.Join(parts, "")); text != "" {
		p.WriteString(text + "\n\n")
	}
}

// table writes a table, unless it has no rows.
func (p *page) table(header []string, rows [][]string) {
	if len(rows) == 0 {
		return
	}
	p.WriteString("| " + strings.Join(header, " | ") + " |\n" + strings.Repeat("|---", len(header)) + "|\n")
	for _, row := range rows {
		p.WriteString("| " + strings.Join(row, " | ") + " |\n")
	}
	p.WriteString("\n")
}

func (p *page) text() string { return strings.TrimSpace(p.String()) + "\n" }

func link(heading string) string { return "[" + heading + "](#" + strings.ToLower(heading) + ")" }

func httpPage(a *openAPI) string {
	var p page
	p.paragraph(generatedNote, "# HTTP routes")
	p.paragraph("This page lists each route and each field of the HTTP interface. [`openapi.json`](../openapi.json) has the same facts as OpenAPI 3.1,\n",
		"and every node serves that file at `GET /openapi.json`. Each route may answer with an ", link("ErrorResponse"), ".\n",
		"In an answer, a field that is marked with ? may be absent. The descriptions are shared with [gRPC](grpc.md).\n",
		"[Settings](settings.md) has the valid values of the settings.")
	var overview [][]string
	for _, o := range a.operations {
		for _, r := range o.routes {
			overview = append(overview, []string{"`" + r.GetHttp() + "`", "[" + r.Name + "](#" + strings.ToLower(o.routes[0].Name) + ")", needs(r.Call), audited(r.Call)})
		}
	}
	p.table([]string{"route", "call", "permission", "audited"}, overview)
	p.paragraph("## Routes")
	for _, o := range a.operations {
		p.operation(o)
	}
	p.paragraph("## Objects")
	for pair := range slices.Chunk(a.schemas, 2) {
		schema := pair[1].(object)
		p.paragraph("### ", pair[0].(string))
		p.paragraph(schema.text("description"))
		var rows [][]string
		for property := range slices.Chunk(schema.inner("properties"), 2) {
			name, value, mark := property[0].(string), property[1].(object), ""
			if required, isAnswer := schema.get("required").([]string); isAnswer && !slices.Contains(required, name) {
				mark = "?"
			}
			rows = append(rows, []string{"`" + name + "`" + mark, typeText(value), value.text("description")})
		}
		p.table([]string{"field", "type", "description"}, rows)
	}
	return p.text()
}

func (p *page) operation(o operation) {
	p.paragraph("### ", o.routes[0].Name)
	p.paragraph("`", o.routes[0].Method, " ", o.routes[0].Path, "`")
	p.paragraph(o.text("description"))
	var rows [][]string
	for _, x := range o.get("parameters").([]object) {
		if in := x.text("in"); in == "query" || in == "header" {
			rows = append(rows, []string{in + " `" + x.text("name") + "`", typeText(x.inner("schema")), x.text("description")})
		}
	}
	if body := o.inner("requestBody"); body != nil {
		rows = append(rows, []string{"body", contentText(body), body.text("description")})
	}
	for pair := range slices.Chunk(o.inner("responses"), 2) {
		if answer := pair[1].(object); answer.get("$ref") == nil {
			rows = append(rows, []string{strings.Replace("answer "+pair[0].(string), "answer default", "error", 1), contentText(answer), strings.TrimPrefix(answer.text("description"), "The answer.")})
			for event := range slices.Chunk(answer.inner("x-events"), 2) {
				rows = append(rows, []string{fmt.Sprint("event `", event[0], "`"), typeText(event[1].(object)), event[1].(object).text("description")})
			}
		}
	}
	p.table([]string{"part", "type", "description"}, rows)
}

func contentText(body object) string {
	var types []string
	for pair := range slices.Chunk(body.inner("content"), 2) {
		if pair[0] == "application/json" {
			types = append(types, typeText(pair[1].(object).inner("schema")))
		} else {
			types = append(types, fmt.Sprint("`", pair[0], "`"))
		}
	}
	return strings.Join(types, " or ")
}

func typeText(schema object) string {
	if name, ok := strings.CutPrefix(schema.text("$ref"), schemaPrefix); ok {
		return link(name)
	}
	if choices, ok := schema.get("anyOf").([]object); ok {
		var types []string
		for _, choice := range choices {
			types = append(types, typeText(choice))
		}
		return strings.Join(types, " or ")
	}
	if names, ok := schema.get("enum").([]string); ok {
		return "`" + strings.Join(names, "`, `") + "`"
	}
	switch {
	case schema.inner("items") != nil:
		return "list of " + typeText(schema.inner("items"))
	case schema.inner("additionalProperties") != nil:
		return "map of " + typeText(schema.inner("additionalProperties"))
	}
	formats := map[string]string{"date-time": "time", "go-duration": "duration", "uint64": "64-bit integer", "int64": "64-bit integer"}
	return cmp.Or(formats[schema.text("format")], schema.text("format"), schema.text("contentEncoding"), schema.text("type"))
}

func grpcPage() string {
	var p page
	p.paragraph(generatedNote, "# gRPC")
	p.paragraph("This page lists each call and each message of the service `", string(Service().FullName()), "`, as\n",
		"[`waystation.proto`](../../messages/waystation/v1/waystation.proto) defines them. [HTTP routes](http.md) has their JSON form.")
	p.paragraph(docOf(Service()))
	p.paragraph("## Calls")
	var rows [][]string
	var types []protoreflect.Descriptor
	for _, c := range Calls() {
		if m := c.Method; m != nil {
			stream := map[bool]string{true: "stream of "}
			messages := stream[m.IsStreamingClient()] + useType(&types, m.Input()) + " → " + stream[m.IsStreamingServer()] + useType(&types, m.Output())
			rows = append(rows, []string{"`" + c.Name + "`", messages, needs(c), audited(c), docOf(m)})
		}
	}
	p.table([]string{"call", "messages", "permission", "audited", "description"}, rows)
	p.paragraph("## Messages and enums")
	for i := 0; i < len(types); i++ { // the list grows during the loop, because fields refer to further types
		p.paragraph("### ", string(types[i].Name()))
		p.paragraph(docOf(types[i]))
		p.table([]string{"name", "number", "type", "description"}, memberRows(&types, types[i]))
	}
	return p.text()
}

// useType returns a link to a message or enum type. It also adds the type to the list of types that the page must describe.
func useType(types *[]protoreflect.Descriptor, d protoreflect.Descriptor) string {
	if d.ParentFile() != Service().ParentFile() {
		return string(d.FullName())
	}
	if !slices.Contains(*types, d) {
		*types = append(*types, d)
	}
	return link(string(d.Name()))
}

func memberRows(types *[]protoreflect.Descriptor, d protoreflect.Descriptor) (rows [][]string) {
	if e, ok := d.(protoreflect.EnumDescriptor); ok {
		for i := range e.Values().Len() {
			v := e.Values().Get(i)
			rows = append(rows, []string{"`" + string(v.Name()) + "`", fmt.Sprint(v.Number()), "", docOf(v)})
		}
		return rows
	}
	fields := d.(protoreflect.MessageDescriptor).Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		rows = append(rows, []string{"`" + string(f.Name()) + "`", fmt.Sprint(f.Number()), fieldType(types, f), docOf(f)})
	}
	return rows
}

func fieldType(types *[]protoreflect.Descriptor, f protoreflect.FieldDescriptor) string {
	text := f.Kind().String()
	switch {
	case f.IsMap():
		return "map of " + fieldType(types, f.MapValue())
	case f.Message() != nil:
		text = useType(types, f.Message())
	case f.Enum() != nil:
		text = useType(types, f.Enum())
	}
	switch oneof := f.ContainingOneof(); {
	case f.IsList():
		return "repeated " + text
	case f.HasOptionalKeyword():
		return "optional " + text
	case oneof != nil:
		return text + ", one of `" + string(oneof.Name()) + "`"
	}
	return text
}
