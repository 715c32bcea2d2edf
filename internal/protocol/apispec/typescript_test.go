package apispec

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const typeScriptHead = "// " + generatedNotice + `
import { type AdminOptions, type AdminSend, type Shapes, invoke } from "./convert.js";

export type { AdminOptions, AdminRoute, AdminSend } from "./convert.js";
`

func typeScriptAdmin(a *adminAPI) string {
	objects := slices.Clone(a.objects)
	for _, m := range a.methods {
		if len(m.arguments()) > 0 {
			objects = append(objects, &adminObject{name: m.Name + "Request", fields: m.arguments(), inRequest: true})
		}
	}
	var b strings.Builder
	b.WriteString(typeScriptHead)
	for _, o := range objects {
		if len(o.fields) == 0 { // an empty interface would allow any value
			fmt.Fprintf(&b, "\n%sexport type %s = Record<string, never>;\n", typeScriptDoc(o.doc, ""), o.name)
			continue
		}
		fmt.Fprintf(&b, "\n%sexport interface %s {\n", typeScriptDoc(o.doc, ""), o.name)
		for _, f := range o.fields {
			optional := map[bool]string{false: "?"}[f.required]
			fmt.Fprintf(&b, "%s  %s%s: %s;\n", typeScriptDoc(f.doc, "  "), typeScriptName(f), optional, typeScriptType(f, o.inRequest))
		}
		b.WriteString("}\n")
	}
	b.WriteString("\nconst shapes: Shapes = {\n")
	for _, o := range objects {
		var items []string
		for _, f := range o.fields {
			items = append(items, fmt.Sprintf("[%q, %q, %q]", typeScriptName(f), f.name, f.conversion()))
		}
		fmt.Fprintf(&b, "  %s: [%s],\n", o.name, strings.Join(items, ", "))
	}
	b.WriteString("};\n\n/** Inspects and manages a cluster. A packet is named by its sequence as a number, or by its id as a string. */\n")
	b.WriteString("export class Admin {\n  readonly #send: AdminSend;\n\n  constructor(send: AdminSend) {\n    this.#send = send;\n  }\n")
	for _, m := range a.methods {
		b.WriteString(typeScriptMethod(m))
	}
	return b.String() + "}\n"
}

func typeScriptMethod(m adminMethod) string {
	var parameters, variables, query []string
	for _, f := range m.variables {
		parameters, variables = append(parameters, f.name+": "+typeScriptType(f, true)), append(variables, f.name)
	}
	for _, f := range m.query {
		query = append(query, fmt.Sprintf("%q", f.name))
	}
	request, fixed := "{}", ""
	if len(m.arguments()) > 0 {
		request = "request"
		required := slices.ContainsFunc(m.body, func(f adminField) bool { return f.required })
		parameters = append(parameters, "request: "+m.Name+"Request"+map[bool]string{false: " = {}"}[required])
	}
	if m.fixed.Name != "" {
		fixed = m.fixed.Name + "=" + m.fixed.Value
	}
	return fmt.Sprintf("\n%s  %s(%s): Promise<%s> {\n", typeScriptDoc(m.doc, "  "), strings.ToLower(m.Name[:1])+m.Name[1:],
		strings.Join(append(parameters, "options?: AdminOptions"), ", "), m.answer) +
		fmt.Sprintf("    const route = { method: %q, path: %q, fixed: %q, query: [%s], request: %q, answer: %q, idempotent: %t, lasts: %t };\n",
			m.Method, m.Path, fixed, strings.Join(query, ", "), m.Name+"Request", m.answer, m.idempotent(), m.lasts) +
		fmt.Sprintf("    return invoke(this.#send, shapes, route, [%s], %s, options) as Promise<%s>;\n  }\n", strings.Join(variables, ", "), request, m.answer)
}

func typeScriptName(f adminField) string {
	name := regexp.MustCompile(`_\w`).ReplaceAllStringFunc(f.name, func(s string) string { return strings.ToUpper(s[1:]) })
	if f.kind == "duration" {
		return name + "Ms"
	}
	return name
}

func typeScriptType(f adminField, inRequest bool) string {
	typ := cmp.Or(map[string]string{
		"bool": "boolean", "int": "number", "int64": "number", "float": "number", "duration": "number", "time": "Date", "bytes": "Uint8Array",
		"quantity": "number | string", "packet": "number | string", "json": "unknown",
	}[f.kind], f.kind)
	if inRequest && f.kind == "bytes" {
		typ += " | string"
	}
	switch {
	case f.isList && inRequest:
		typ = "readonly " + typ + "[]"
	case f.isList:
		typ += "[]"
	case f.isMap:
		typ = "Record<string, " + typ + ">"
	case f.nullable:
		typ += " | null"
	}
	if inRequest && !f.required && f.kind != "json" {
		typ += " | undefined"
	}
	return typ
}

func typeScriptDoc(doc, indent string) string {
	text := strings.ReplaceAll(wrapped(doc, indent+" * "), "*/", `*\/`)
	switch {
	case text == "":
		return ""
	case strings.Contains(text, "\n"):
		return fmt.Sprintf("%s/**\n%[1]s * %s\n%[1]s */\n", indent, text)
	}
	return indent + "/** " + text + " */\n"
}
