package apispec

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const pythonHead = `# ` + generatedNotice + `
"""The methods of Client.admin and AsyncClient.admin, and the types of their answers.

Durations are seconds; a request also takes a timedelta, or a text such as "7d". A packet is named by its sequence as
an int, or by its id as a str. Arguments that are None are not sent.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, NotRequired, TypedDict, cast

from ._json import Request, Shapes
`

func pythonAdmin(a *adminAPI) string {
	var b strings.Builder
	b.WriteString(pythonHead)
	for _, o := range a.objects {
		b.WriteString(pythonObject(o))
	}
	b.WriteString("\n\nclass Admin:\n    def __init__(self, send: Callable[[Request], Any]) -> None:\n        self._send = send\n")
	for _, m := range a.methods {
		b.WriteString(pythonMethod(m, "def", ""))
	}
	b.WriteString("\n\nclass AsyncAdmin:\n    def __init__(self, send: Callable[[Request], Awaitable[Any]]) -> None:\n        self._send = send\n")
	for _, m := range a.methods {
		b.WriteString(pythonMethod(m, "async def", "await "))
	}
	b.WriteString("\n\n_SHAPES: Shapes = {\n")
	for _, o := range a.objects {
		b.WriteString(pythonShape(o.name, o.fields))
	}
	for _, m := range a.methods {
		b.WriteString(pythonShape(m.Name+"Request", m.arguments()))
	}
	return b.String() + "}\n"
}

func pythonObject(o *adminObject) string {
	var members, pairs string
	for _, f := range o.fields {
		typ := pythonType(f, o.inRequest)
		if !f.required {
			typ = "NotRequired[" + typ + "]"
		}
		pairs += fmt.Sprintf("    %q: %q,\n", f.name, typ)
		if members += fmt.Sprintf("    %s: %s\n", f.name, typ); f.doc != "" {
			members += "    " + pythonDoc(wrapped(f.doc, "    ")) + "\n"
		}
	}
	// Use TypedDict's call syntax if the class syntax would fail: for a field named like a keyword, or "bytes", which would hide the type.
	if slices.ContainsFunc(o.fields, func(f adminField) bool { return pythonName(f.name) != f.name || f.name == "bytes" }) {
		return fmt.Sprintf("\n\n%s = TypedDict(%[1]q, {\n%s})\n", o.name, pairs)
	}
	return fmt.Sprintf("\n\nclass %s(TypedDict):\n    %s\n%s", o.name, pythonDoc(wrapped(cmp.Or(o.doc, "An object of the API."), "    ")), members)
}

func pythonMethod(m adminMethod, def, await string) string {
	parameters, variables, optional := "        self,\n", "", "        *,\n"
	doc := wrapped(m.doc, "        ") + "\n"
	for _, f := range slices.Concat(m.variables, m.arguments()) {
		if f.required {
			parameters += fmt.Sprintf("        %s: %s,\n", pythonName(f.name), pythonType(f, true))
		} else {
			optional += fmt.Sprintf("        %s: %s | None = None,\n", pythonName(f.name), pythonType(f, true))
		}
		if f.doc != "" {
			doc += "\n        " + wrapped(pythonName(f.name)+": "+f.doc, "            ")
		}
	}
	if strings.Contains(optional, "=") {
		parameters += optional
	}
	for _, f := range m.variables {
		variables += f.name + ", "
	}
	query, body := pythonItems(m.query), "None"
	if m.fixed.Name != "" {
		query = append(query, fmt.Sprintf("%q: %q", m.fixed.Name, m.fixed.Value))
	}
	if len(m.body) > 0 {
		body = "{" + strings.Join(pythonItems(m.body), ", ") + "}"
	}
	name := strings.ToLower(regexp.MustCompile(`\B[A-Z]`).ReplaceAllString(m.Name, "_$0"))
	truth := map[bool]string{false: "False", true: "True"}
	return fmt.Sprintf("\n    %s %s(\n%s    ) -> %s:\n        %s\n", def, name, parameters, m.answer, pythonDoc(strings.TrimSpace(doc)+"\n        ")) +
		fmt.Sprintf("        request = Request(%q, %q, (%s), {%s}, %s, %q, %q, %s, %s)\n",
			m.Method, regexp.MustCompile(`\{\w+\}`).ReplaceAllString(m.Path, "{}"), strings.TrimSpace(variables), strings.Join(query, ", "), body,
			m.Name+"Request", m.answer, truth[m.idempotent()], truth[m.lasts]) +
		fmt.Sprintf("        return cast(%s, %sself._send(request))\n", m.answer, await)
}

func pythonItems(fields []adminField) (items []string) {
	for _, f := range fields {
		items = append(items, fmt.Sprintf("%q: %s", f.name, pythonName(f.name)))
	}
	return items
}

func pythonShape(name string, fields []adminField) string {
	var items []string
	for _, f := range fields {
		if f.isMilliseconds() {
			items = append(items, fmt.Sprintf(`%q: "ms"`, f.name))
		} else if f.conversion() != "" {
			items = append(items, fmt.Sprintf("%q: %q", f.name, f.conversion()))
		}
	}
	if len(items) == 0 {
		return ""
	}
	return fmt.Sprintf("    %q: {%s},\n", name, strings.Join(items, ", "))
}

func pythonType(f adminField, inRequest bool) string {
	typ := cmp.Or(map[string]string{"string": "str", "int64": "int", "time": "datetime", "duration": "float", "quantity": "int | str", "packet": "int | str", "json": "object"}[f.kind], f.kind)
	list, dict := "list", "dict"
	if inRequest {
		if f.kind == "duration" || f.isMilliseconds() {
			typ += " | timedelta"
		}
		if list, dict = "Sequence", "Mapping"; slices.Contains([]string{"time", "duration", "bytes"}, f.kind) {
			typ += " | str"
		}
	}
	switch {
	case f.isList:
		return list + "[" + typ + "]"
	case f.isMap:
		return dict + "[str, " + typ + "]"
	case f.nullable:
		return typ + " | None"
	}
	return typ
}

func pythonName(name string) string {
	if slices.Contains([]string{"from", "in", "is", "for", "class", "global", "with", "as"}, name) {
		return name + "_"
	}
	return name
}

func pythonDoc(text string) string {
	if text = strings.ReplaceAll(text, `\`, `\\`); strings.HasSuffix(text, `"`) {
		text += " "
	}
	return `"""` + text + `"""`
}
