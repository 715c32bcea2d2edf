// Package openapitest checks HTTP answers against docs/openapi.json. Only tests import it.
package openapitest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"mime"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/waystation/waystation/docs"
)

// Check fails the test unless the OpenAPI file describes this answer to r. The file allows unlisted keys, so that later versions
// can add some. Check is stricter, and refuses unlisted keys. A request that matches no route must be refused, unless it is for the
// profiles. Check may be called from any goroutine.
func Check(t testing.TB, r *http.Request, status int, header http.Header, body []byte) {
	t.Helper()
	path := cmp.Or(r.URL.Opaque, r.URL.EscapedPath())
	if path, _, _ = strings.Cut(path, "?"); r.Method == http.MethodHead || strings.HasPrefix(path, "/debug/pprof") {
		return
	}
	mediaType, parameters, _ := mime.ParseMediaType(header.Get("Content-Type"))
	if strings.HasPrefix(mediaType, "text/") && parameters["charset"] != "utf-8" {
		t.Errorf("%s %s: %s names no charset, so some clients read it as Latin-1", r.Method, path, mediaType)
	}
	d, err := load()
	if err == nil {
		err = d.check(strings.ToLower(r.Method), path, status, mediaType, body)
	}
	if err != nil {
		t.Errorf("%s %s: the answer is not in docs/openapi.json: %v\n%d %.1000s", r.Method, path, err, status, body)
	}
}

type operation struct {
	ID        string `json:"operationId"`
	Responses map[string]struct {
		Ref     string `json:"$ref"` // refers to the shared error response
		Content map[string]struct{ Schema *jsonschema.Schema }
	}
	method string
	path   *regexp.Regexp
}

type description struct {
	operations []operation
	// answers is one schema for all responses. To validate a body, wrap it in an object under the key "OPERATION STATUS" or "error".
	answers *jsonschema.Resolved
}

var load = sync.OnceValues(func() (*description, error) {
	var file struct {
		Paths      map[string]map[string]operation
		Components struct{ Schemas map[string]*jsonschema.Schema }
	}
	strict := strings.NewReplacer("#/components/schemas/", "#/$defs/", `"properties": {`, `"additionalProperties": false, "properties": {`)
	if err := json.Unmarshal([]byte(strict.Replace(docs.OpenAPI)), &file); err != nil {
		return nil, fmt.Errorf("read the file: %w", err)
	}
	root := &jsonschema.Schema{Defs: file.Components.Schemas, Properties: map[string]*jsonschema.Schema{"error": {Ref: "#/$defs/ErrorResponse"}}}
	d := &description{}
	for path, operations := range file.Paths {
		pattern := regexp.MustCompile(`\{\w+\}`).ReplaceAllString(strings.Replace(path, "{repo}", ".+", 1), "[^/]+")
		for method, o := range operations {
			o.method, o.path = method, regexp.MustCompile("^"+pattern+"/?$")
			d.operations = append(d.operations, o)
			for status, response := range o.Responses {
				if content, ok := response.Content["application/json"]; ok {
					root.Properties[o.ID+" "+status] = content.Schema
				}
			}
		}
	}
	var err error
	d.answers, err = root.Resolve(nil)
	return d, err
})

// check tries every operation that matches the path. Several can match, because the end of a repository's name may look like part of a route.
func (d *description) check(method, path string, status int, mediaType string, body []byte) error {
	var faults []error
	for _, o := range d.operations {
		if o.method != method || !o.path.MatchString(path) {
			continue
		}
		err := d.checkOperation(&o, status, mediaType, body)
		if err == nil {
			return nil
		}
		faults = append(faults, fmt.Errorf("%s: %w", o.ID, err))
	}
	if faults == nil {
		return d.checkError(status, mediaType, body)
	}
	return errors.Join(faults...)
}

func (d *description) checkOperation(o *operation, status int, mediaType string, body []byte) error {
	key := strconv.Itoa(status)
	if _, listed := o.Responses[key]; !listed && status >= http.StatusBadRequest {
		key = "default"
	}
	switch response, listed := o.Responses[key]; {
	case !listed || response.Ref != "":
		return d.checkError(status, mediaType, body)
	case len(response.Content) == 0 && len(body) == 0:
		return nil
	case !slices.Contains(slices.Collect(maps.Keys(response.Content)), mediaType):
		return fmt.Errorf("the type %q is not listed", mediaType)
	case mediaType != "application/json":
		return nil
	}
	return d.validate(o.ID+" "+key, body)
}

func (d *description) checkError(status int, mediaType string, body []byte) error {
	if status < http.StatusBadRequest || mediaType != "application/json" {
		return fmt.Errorf("the status %d with the type %q is not listed", status, mediaType)
	}
	return d.validate("error", body)
}

func (d *description) validate(key string, body []byte) error {
	var value any
	if err := json.Unmarshal(body, &value); err != nil {
		return err
	}
	return d.answers.Validate(map[string]any{key: value})
}
