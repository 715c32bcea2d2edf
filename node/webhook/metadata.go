package webhook

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/http/httpguts"

	"github.com/waystation/waystation/messages/httpmeta"
)

// connectionHeaders are the headers that are about one connectionHeaders or the coding of its messages (RFC 9110, 7.6.1), in the
// spelling of http.Header.
var connectionHeaders = []string{
	"Accept-Encoding", "Connection", "Content-Length", "Expect", "Host", "Keep-Alive", "Proxy-Connection", "Te", "Trailer",
	"Transfer-Encoding", "Upgrade",
}

// OfConnection says whether a header is about one connection, or the coding of its messages. name is spelled as in http.Header.
func OfConnection(name string) bool { return slices.Contains(connectionHeaders, name) }

// Keep puts a request's headers and URL parameters into metadata, but for secrets, for what is about the connection,
// and for skip, names in the spelling of http.Header.
func (s *Secrets) Keep(metadata map[string]string, header http.Header, query string, skip ...string) {
	named := strings.Split(strings.Join(header.Values("Connection"), ","), ",")
	for name, values := range header {
		if OfConnection(name) || slices.Contains(skip, name) || s.isSecretHeader(name) ||
			slices.ContainsFunc(named, func(n string) bool { return strings.EqualFold(strings.TrimSpace(n), name) }) {
			continue
		}
		metadata[httpmeta.Header+strings.ToLower(name)] = toUTF8(strings.Join(values, ", "))
	}
	if query = s.withoutSecrets(query); query != "" {
		metadata[httpmeta.Query] = toUTF8(query)
	}
}

// withoutSecrets is a query without its secrets, and otherwise as it was sent.
func (s *Secrets) withoutSecrets(query string) string {
	var kept []string
	for part := range strings.SplitSeq(query, "&") {
		if name := parameterName(part); part != "" && !s.isSecretParameter(name) {
			kept = append(kept, part)
		}
	}
	return strings.Join(kept, "&")
}

func parameterName(part string) string {
	name, _, _ := strings.Cut(part, "=")
	if plain, err := url.QueryUnescape(name); err == nil {
		return plain
	}
	return name
}

// toUTF8 is a header's value in UTF-8, as metadata are. What is not UTF-8 is ISO 8859-1, as in older HTTP.
func toUTF8(value string) string {
	if utf8.ValidString(value) {
		return value
	}
	runes := make([]rune, len(value))
	for i := range len(value) {
		runes[i] = rune(value[i])
	}
	return string(runes)
}

// Restore sets the headers that Keep put into metadata. It leaves out those that are about a connection, and
// Waystation- headers: they would be about another packet's delivery. Metadata can be anybody's: what no request can have
// is left out, too.
func Restore(header http.Header, metadata map[string]string) {
	for key, value := range metadata {
		name, ok := strings.CutPrefix(key, httpmeta.Header)
		name = http.CanonicalHeaderKey(name)
		if ok && httpguts.ValidHeaderFieldName(name) && httpguts.ValidHeaderFieldValue(value) &&
			!OfConnection(name) && !strings.HasPrefix(name, "Waystation-") {
			header.Set(name, value)
		}
	}
}

// AddQuery returns the URL with the parameters that Keep put into metadata. A parameter that the URL has itself stays as it is.
func AddQuery(to *url.URL, metadata map[string]string) *url.URL {
	own := to.Query()
	parts := []string{to.RawQuery}
	for part := range strings.SplitSeq(metadata[httpmeta.Query], "&") {
		if part != "" && !own.Has(parameterName(part)) {
			parts = append(parts, part)
		}
	}
	if len(parts) == 1 {
		return to
	}
	with := *to
	with.RawQuery = strings.TrimPrefix(strings.Join(parts, "&"), "&")
	return &with
}
