package apispec

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/waystation/waystation/internal/protocol/apijson"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

var notation = strings.ReplaceAll(`## How to read this page

A field has the same name in JSON and in protobuf. Its number and its type are those of protobuf, and a field without a number exists only in JSON.

| type or mark | over HTTP |
|---|---|
| uint64, int64, fixed64 | A string of digits. A request may also have a number. |
| bytes | A string in base64. |
| Timestamp, Duration | A string, such as '"2030-01-31T12:00:00Z"' or '"90s"'. In protobuf, these are the types of 'google.protobuf'. |
| an enum | The name of a value, which [a request may write in lower case](protocols.md#values-in-answers). |
| repeated, map | A list, and an object. |
| percentage | A string, such as '"2.5%"'. |
| size, rate | A request may also have a string, such as '"8MiB"' or '"50/m"'. |
| ? | The key may be absent from an answer. |
| inlined | The field has no key. The keys of its message are in the outer object. |
| protobuf only | The field is neither in JSON nor in a URL. |

A message that is named after a route is the request of that route, or its answer with the status 200: 'Pull' takes a 'PullRequest', and returns a 'PullResponse'.
A URL sets the fields that it names, and a body has the other fields of the request. '{repo}' sets 'repo_id', and '{packet}' sets 'packet_id' or 'sequence'.
Any other variable of a path sets the field of its name, or else the field 'name'.

A list comes in pages. Its request's 'cursor' continues a previous call, and is empty in the first. The answer's 'cursor' selects the next page, and is empty after the last.
Unless its description says otherwise, a list's 'limit' is the page size: at most 1,000, and 0 means 100.`, "'", "`")

// statedByNotation has the descriptions that the notation states once for all lists.
var statedByNotation = []string{
	"Continues a previous call; empty starts at the beginning.",
	"Selects the next page. It is empty after the last page.",
	"The page size: at most 1,000; 0 means 100.",
}

// place makes a page the home of a type, and of the types of its fields, unless they have a home. It returns the types that the page must list.
func (p *reference) place(file string, d protoreflect.Descriptor) (types []protoreflect.Descriptor) {
	if d == nil || d.ParentFile() != Service().ParentFile() || p.homes[d] == file || isBlank(d) {
		return nil
	}
	if p.homes[d] == "" {
		p.homes[d], types = file, append(types, d)
	}
	for _, f := range fieldsOf(d) {
		if file == grpcFile || p.api.isOverHTTP(f) {
			types = append(types, p.place(file, typeOf(f))...)
		}
	}
	if m, ok := d.(protoreflect.MessageDescriptor); ok && file == httpFile {
		for _, k := range apijson.ResponseKeys(m) {
			types = append(types, p.place(file, messageNamed(k.Extra.GetType()))...)
		}
	}
	return types
}

func fieldsOf(d protoreflect.Descriptor) (fields []protoreflect.FieldDescriptor) {
	m, ok := d.(protoreflect.MessageDescriptor)
	for i := 0; ok && i < m.Fields().Len(); i++ {
		fields = append(fields, m.Fields().Get(i))
	}
	return fields
}

// typeOf returns the message or enum of a field's values, or nil.
func typeOf(f protoreflect.FieldDescriptor) protoreflect.Descriptor {
	switch {
	case f.IsMap():
		return typeOf(f.MapValue())
	case f.Message() != nil:
		return f.Message()
	}
	return f.Enum()
}

// isBlank reports whether a type is a message without fields, keys or a comment.
func isBlank(d protoreflect.Descriptor) bool {
	m, ok := d.(protoreflect.MessageDescriptor)
	return ok && m.Fields().Len() == 0 && len(apijson.ResponseKeys(m)) == 0 && docOf(m) == ""
}

func (p *reference) typeLink(d protoreflect.Descriptor) string {
	switch name := string(d.Name()); {
	case d.ParentFile() != Service().ParentFile():
		return name
	case isBlank(d):
		return name + " (empty)"
	default:
		return p.link(name, p.homes[d], name)
	}
}

// member is a field, a key that only JSON has, or a value of an enum.
type member struct{ name, number, form, doc string }

func (p *reference) messages(heading string, types []protoreflect.Descriptor) {
	for _, d := range types {
		p.paragraph(heading, string(d.Name()))
		p.paragraph(docOf(d))
		if members := p.members(d); slices.ContainsFunc(members, func(m member) bool { return m.doc != "" }) {
			p.table([]string{"name", "number", "type", "description"}, rowsOf(members))
		} else {
			p.paragraph(inOneLine(members))
		}
	}
}

func inOneLine(members []member) string {
	var parts []string
	for _, m := range members {
		parts = append(parts, m.name+" ("+strings.Trim(m.number+", "+m.form, ", ")+")")
	}
	return strings.Join(parts, ", ")
}

// rowsOf returns a row for each member. Neighbours that have one comment share a row if they have one type.
func rowsOf(members []member) (rows [][]string) {
	for i, m := range members {
		switch last := len(rows) - 1; {
		case i == 0 || m.doc == "" || m.doc != members[i-1].doc:
			rows = append(rows, []string{m.name, m.number, m.form, m.doc})
		case m.form == members[i-1].form:
			rows[last][0], rows[last][1] = rows[last][0]+", "+m.name, rows[last][1]+", "+m.number
		default:
			rows = append(rows, []string{m.name, m.number, m.form, "See above."})
		}
	}
	return rows
}

func (p *reference) members(d protoreflect.Descriptor) (members []member) {
	if e, ok := d.(protoreflect.EnumDescriptor); ok {
		for i := range e.Values().Len() {
			v := e.Values().Get(i)
			members = append(members, member{"`" + string(v.Name()) + "`", fmt.Sprint(v.Number()), "", docOf(v)})
		}
		return members
	}
	m := d.(protoreflect.MessageDescriptor)
	for _, f := range fieldsOf(m) {
		name, form := "`"+string(f.Name())+"`", p.fieldType(f)
		if p.file == httpFile {
			form = strings.Join(append([]string{form}, p.jsonMarks(f)...), ", ")
			if p.api.inAnswers[f] && slices.ContainsFunc(apijson.ResponseKeys(m), func(k *apijson.Key) bool { return k.Field == f && !k.Required() }) {
				name += "?"
			}
		}
		doc := withoutSubject(string(f.Name()), docOf(f))
		if p.file == httpFile && slices.Contains(statedByNotation, doc) {
			doc = ""
		}
		members = append(members, member{name, fmt.Sprint(f.Number()), form, doc})
	}
	if p.file == httpFile {
		members = slices.Concat(members, p.extraKeys(apijson.ResponseKeys(m), false), p.extraKeys(apijson.RequestKeys(m), true))
	}
	return members
}

// extraKeys returns a message's own keys that have no field.
func (p *reference) extraKeys(keys []*apijson.Key, inRequest bool) (members []member) {
	for _, k := range keys {
		if k.Field != nil || len(k.Via) > 0 {
			continue
		}
		m := member{name: "`" + k.Name + "`", form: cmp.Or(k.Extra.GetType(), "string"), doc: withoutSubject(k.Name, k.Extra.GetDoc())}
		if d := messageNamed(m.form); d != nil {
			m.form = p.typeLink(d)
		}
		if inRequest {
			m.form += ", requests only"
		} else if !k.Required() {
			m.name += "?"
		}
		members = append(members, m)
	}
	return members
}

// withoutSubject removes the start of a comment such as "Limit is the page size" or "InFlight counts the packets", because the row has the name already.
func withoutSubject(name, doc string) string {
	subject := "^(?i:(?:The field `)?" + strings.ReplaceAll(name, "_", "_?") + "`?) "
	rest := regexp.MustCompile(subject + `(?:(?:is|are) ((?:the|an?|true|how|when|why|what|as|set|one of) .*)|(` + leadingVerb + ` .*))`).FindStringSubmatch(doc)
	if first, _, _ := strings.Cut(doc, ". "); rest == nil || rest[2] != "" && strings.Contains(first, ", and ") { // it may go on with another field
		return doc
	}
	text := rest[1] + rest[2]
	return strings.ToUpper(text[:1]) + text[1:]
}

// leadingVerb matches the verbs with which a field's description can begin.
const leadingVerb = `(?:counts|lists|limits|selects|names|identifies|describes|explains|says|gives|makes|delays|stops|replaces|overrides|continues|requests|chooses|covers)`

func (p *reference) fieldType(f protoreflect.FieldDescriptor) string {
	text := f.Kind().String()
	switch {
	case f.IsMap():
		return "map of " + p.fieldType(f.MapValue())
	case typeOf(f) != nil:
		text = p.typeLink(typeOf(f))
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

// jsonMarks says how a field's form over HTTP differs from what its type implies.
func (p *reference) jsonMarks(f protoreflect.FieldDescriptor) (marks []string) {
	if !p.api.isOverHTTP(f) {
		// An inlined message may have a key of the same name, which then stands for this field too.
		if slices.ContainsFunc(apijson.ResponseKeys(f.ContainingMessage()), func(k *apijson.Key) bool { return k.Name == string(f.Name()) && p.api.inAnswers[k.Field] }) {
			return nil
		}
		return []string{"protobuf only"}
	}
	o := apijson.OptionsOf(f)
	mark := func(applies bool, text string) {
		if applies {
			marks = append(marks, text)
		}
	}
	mark(o.GetInline(), "inlined")
	mark(o.GetInline() && o.GetShown() == waystationv1.JsonField_UNLESS_EMPTY, "if set")
	mark(o.GetOnly() != "", "answers have only `"+strings.ReplaceAll(o.GetOnly(), " ", "`, `")+"`")
	mark(o.GetReadOnly(), "answers only")
	mark(o.GetShown() == waystationv1.JsonField_OR_NULL, "or null")
	mark(o.GetFormat() == waystationv1.JsonField_PERCENT, "percentage")
	mark(o.GetFormat() == waystationv1.JsonField_SIZE, "size")
	mark(o.GetPeriod() != "" || o.GetFormat() == waystationv1.JsonField_TEXT_OR_NUMBER, "rate")
	mark(o.GetParameter() != "", "`"+o.GetParameter()+"` in a URL")
	mark(o.GetIfMissing() != "", "required")
	return marks
}
