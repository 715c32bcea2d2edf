package plaintext

import (
	"strings"
	"unicode/utf8"
)

// quotes includes typographic quotation marks, because word processors and chat programs insert them.
const quotes = "\"'`“”„‘’"

// Quoted reports whether a text begins and ends with a quotation mark. Such marks remain in a value if no shell removes
// them. For example, `docker run --env-file` keeps all quotes, and cmd.exe keeps single quotes.
func Quoted(text string) bool {
	first, n := utf8.DecodeRuneInString(text)
	last, _ := utf8.DecodeLastRuneInString(text[n:])
	return strings.ContainsRune(quotes, first) && strings.ContainsRune(quotes, last)
}
