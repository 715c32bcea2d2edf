// Package console has the built files of the web console, and serves them. They are the same for every viewer and need no key, because the page
// gets all its data from the public HTTP API. The sources are in console/ at the root of the repository. Building them writes the folder dist.
package console

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"embed"
	"io/fs"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync"
)

//go:embed dist
var dist embed.FS

// policy is the Content-Security-Policy. It allows only the console's own files and API calls. Its Trusted Types rules
// make the browser refuse any string that a script inserts as HTML.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; " +
	"form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// Files maps each URL path to one of the console's files.
type Files map[string]*File

// Embedded returns the files in the binary. Each is read and compressed at its first use.
func Embedded() Files {
	files := Files{}
	_ = fs.WalkDir(dist, "dist", func(name string, entry fs.DirEntry, _ error) error { // embedded files have no read errors
		if !entry.IsDir() {
			files[strings.TrimPrefix(name, "dist")] = newFile(name)
		}
		return nil
	})
	files["/"] = files["/index.html"]
	return files
}

// File is one file of the console. It implements http.Handler for GET and HEAD. It is safe for concurrent use.
type File struct {
	contentType, cacheControl string
	plain, gzipped            func() []byte
}

func newFile(name string) *File {
	f := &File{contentType: contentType(name), cacheControl: "no-cache"}
	if strings.HasPrefix(name, "dist/assets/") { // assets can be cached forever, because their names contain a content hash
		f.cacheControl = "public, max-age=31536000, immutable"
	}
	f.plain = func() []byte {
		data, _ := dist.ReadFile(name) // cannot fail, because the name comes from listing dist
		return data
	}
	f.gzipped = sync.OnceValue(func() []byte { return compress(f.plain()) })
	return f
}

// contentType returns a file's media type. It avoids package mime, because that package's results depend on the machine's settings.
func contentType(name string) string {
	return cmp.Or(map[string]string{
		".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8",
		".txt": "text/plain; charset=utf-8", ".svg": "image/svg+xml", ".png": "image/png",
	}[path.Ext(name)], "application/octet-stream")
}

func compress(data []byte) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write(data) // a bytes.Buffer does not fail
	_ = w.Close()
	return out.Bytes()
}

// ServeHTTP implements http.Handler.
func (f *File) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	header, read := w.Header(), f.plain
	header.Set("Content-Type", f.contentType)
	header.Set("Cache-Control", f.cacheControl)
	header.Set("Vary", "Accept-Encoding")
	header.Set("Content-Security-Policy", policy)
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("X-Frame-Options", "DENY")
	header.Set("Referrer-Policy", "same-origin") // no-referrer would also hide the Origin of some requests
	header.Set("Cross-Origin-Opener-Policy", "same-origin")
	header.Set("Cross-Origin-Resource-Policy", "same-origin")
	if acceptsGzip(r.Header["Accept-Encoding"]) {
		header.Set("Content-Encoding", "gzip")
		read = f.gzipped
	}
	body := read()
	header.Set("Content-Length", strconv.Itoa(len(body)))
	w.Write(body)
}

// acceptsGzip reports whether the Accept-Encoding header lists gzip and gives it a weight other than 0.
func acceptsGzip(values []string) bool {
	for coding := range strings.SplitSeq(strings.ToLower(strings.Join(values, ",")), ",") {
		if name, parameter, _ := strings.Cut(coding, ";"); strings.TrimSpace(name) == "gzip" {
			weight, err := strconv.ParseFloat(strings.TrimPrefix(strings.TrimSpace(parameter), "q="), 64)
			return err != nil || weight > 0
		}
	}
	return false
}
