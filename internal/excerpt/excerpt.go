// Package excerpt shortens a long error text to its beginning and its end. Both matter: Go and Java name the cause in
// the first line, while Python and most build tools name it in the last line.
package excerpt

import (
	"strings"
	"unicode/utf8"
)

// gap stands for the omitted middle.
const gap = " … "

// Of shortens a text by removing its middle. The result is valid UTF-8 and fits the byte limit, which must be at least
// 5. Two thirds of the result are from the end of the text, because a log usually ends with the failure.
func Of(text string, limit int) string {
	if text = strings.ToValidUTF8(text, "\uFFFD"); len(text) <= limit {
		return text
	}
	head := (limit - len(gap)) / 3
	tail := len(text) - (limit - len(gap) - head)
	for tail < len(text) && !utf8.RuneStart(text[tail]) {
		tail++
	}
	return Head(text, head) + gap + text[tail:]
}

// Head truncates a text to the given number of bytes. It does not split a character.
func Head[T string | []byte](text T, limit int) T {
	if len(text) <= limit {
		return text
	}
	for limit > 0 && !utf8.RuneStart(text[limit]) {
		limit--
	}
	return text[:limit]
}
