package provider

import (
	"bytes"
	"io"
	"regexp"
)

// A model's stream uses about 200 bytes per token, so a few pages of text exceed the size limit of a result. Joining
// neighbouring chunks shrinks the stream. It also keeps the provider's format, so that readers can still parse the stream.

const (
	// joinedTextBytes limits the text of a joined chunk, so that live output is not delayed for long.
	joinedTextBytes = 1 << 10
	// maxChunkBytes is the size of the largest event that may be joined.
	maxChunkBytes = 16 << 10
)

var (
	chunkText = regexp.MustCompile(`("(?:content|reasoning_content|reasoning|thinking|text|delta|response|arguments|partial_json)": ?")((?:[^"\\]|\\.)+)`)
	// chunkStamp matches fields such as timestamps. Two chunks can be joined even if they differ in these fields.
	chunkStamp = regexp.MustCompile(`"(created|created_at|sequence_number|obfuscation|tokens_predicted)": ?("[^"]*"|\d+)|(?m)^id:.*`)
	// chunkItem matches the chunks that are never joined: tool calls, and data about a single token.
	chunkItem = regexp.MustCompile(`"name": ?"[^"]|"logprob"|"(tokens|token_ids)": ?\[\d`)
)

// Joiner copies a body to Joiner.To, and ignores write errors. In a model's stream it merges neighbouring chunks
// that differ only in their text. Joiner.After sets how many bytes are copied unchanged before merging starts.
type Joiner struct {
	To     io.Writer
	After  int
	Answer *Answer // the Answer that reads the same response body

	event      []byte // the incomplete event received so far
	held, form []byte // the buffered chunk, and a copy that is used for comparisons; the copy lacks the texts and the chunkStamp fields
	texts      [][]byte
}

// Write implements io.Writer.
func (j *Joiner) Write(p []byte) (int, error) {
	if j.After -= len(p); j.After >= 0 || !j.Answer.FromModel || !j.Answer.events && !j.Answer.lines {
		_, _ = j.To.Write(p)
		return len(p), nil
	}
	for line := range bytes.Lines(p) {
		j.event = append(j.event, line...)
		ends := func(end string) bool { return bytes.HasSuffix(j.event, []byte(end)) }
		if len(j.event) > maxChunkBytes {
			j.Flush()
		} else if j.Answer.lines && ends("\n") || ends("\n\n") || ends("\n\r\n") {
			j.endEvent()
		}
	}
	return len(p), nil
}

func (j *Joiner) endEvent() {
	texts := chunkText.FindAllSubmatch(j.event, -1)
	if texts == nil || chunkItem.Match(j.event) {
		j.Flush()
		return
	}
	form := chunkStamp.ReplaceAll(chunkText.ReplaceAll(j.event, []byte("${1}.")), nil)
	if len(texts) != len(j.texts) || !bytes.Equal(form, j.form) || len(j.texts[0]) >= joinedTextBytes {
		j.writeHeld()
		j.form, j.texts = form, make([][]byte, len(texts))
	}
	for i, text := range texts {
		j.texts[i] = append(j.texts[i], text[2]...)
	}
	j.held, j.event = j.event, nil
}

func (j *Joiner) writeHeld() {
	var out []byte
	from := 0
	for i, at := range chunkText.FindAllSubmatchIndex(j.held, -1) {
		out, from = append(append(out, j.held[from:at[4]]...), j.texts[i]...), at[5]
	}
	_, _ = j.To.Write(append(out, j.held[from:]...))
	j.held, j.texts = nil, nil
}

// Flush writes the bytes that are held back. Call it at the end of the body.
func (j *Joiner) Flush() {
	j.writeHeld()
	_, _ = j.To.Write(j.event)
	j.event = nil
}
