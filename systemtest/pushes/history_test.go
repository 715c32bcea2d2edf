//go:build linux

package pushes

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

const mainRef = "refs/heads/main"

// mark is the number by which git fast-import identifies an object. 0 means no object.
type mark int

// push describes a Git push that points a ref to an object, or deletes the ref.
type push struct {
	ref string
	to  mark
}

// history holds a generated input stream for git fast-import. It also lists the pushes that send the stream's commits one by one.
type history struct {
	stream bytes.Buffer
	pushes []push
	counts map[string]int // the number of generated steps of each kind

	random  *rand.Rand
	last    mark
	commits int
	head    mark // the latest commit on main
}

// fileNames are edge cases for a diff. "lib" is a file in some commits, and a folder in others.
var fileNames = []string{
	"main.go", "lib", "lib/a/b.go", "größe.txt", "文件/名前.txt", "with space ", "-rf", `quote"back\slash`, "tab\tand\nnewline", "latin1-\xe9", "$(x)*?", "a/b/a", "b/dev/null",
}

// generate returns a history with at least the given number of commits. Twenty commits are enough to include every kind of step.
func generate(seed uint64, commits int) *history {
	h := &history{random: rand.New(rand.NewPCG(seed, 47)), counts: map[string]int{}}
	steps := []func(){h.merge, h.forceBackAndForth, h.tag, h.emptyCommit, h.everyFile, h.everyFile}
	h.advance(h.changes())
	for _, step := range steps {
		step()
	}
	for h.commits < commits {
		if i := h.random.IntN(60); i < len(steps) {
			steps[i]()
		} else {
			h.advance(h.changes())
		}
	}
	return h
}

func (h *history) advance(changes string, merged ...mark) {
	h.head = h.commit(changes, append([]mark{h.head}, merged...)...)
	h.pushes = append(h.pushes, push{mainRef, h.head})
}

func (h *history) emptyCommit() {
	h.counts["empty commits"]++
	h.advance("")
}

func (h *history) everyFile() {
	changes := ""
	for _, name := range fileNames {
		changes += h.write(name)
	}
	h.advance(changes)
}

// merge generates pushes to a side branch and to the main branch. It then merges the side branch and deletes it.
func (h *history) merge() {
	h.counts["merges"]++
	ref, tip, all := fmt.Sprintf("refs/heads/тема/%d", h.last), h.head, ""
	for range 1 + h.random.IntN(3) {
		changes := h.changes()
		tip, all = h.commit(changes, tip), all+changes
		h.pushes = append(h.pushes, push{ref, tip})
		h.advance(h.changes())
	}
	h.advance(all, tip)
	h.pushes = append(h.pushes, push{ref, 0})
}

// forceBackAndForth force-pushes two commits in the order A, B, A, B, so that the same update from A to B occurs twice.
func (h *history) forceBackAndForth() {
	h.counts["forced A-B-A-B"]++
	a, b := h.commit(h.changes(), h.head), h.commit(h.changes(), h.head)
	h.head = b
	h.pushes = append(h.pushes, push{mainRef, a}, push{mainRef, b}, push{mainRef, a}, push{mainRef, b})
}

func (h *history) tag() {
	h.counts["annotated tags"]++
	h.last++
	fmt.Fprintf(&h.stream, "tag v%d\nmark :%[1]d\nfrom :%d\ntagger %s\n%s", h.last, h.head, h.signature(), data("release"))
	h.pushes = append(h.pushes, push{fmt.Sprintf("refs/tags/v%d", h.last), h.last})
}

func (h *history) commit(changes string, parents ...mark) mark {
	h.last++
	h.commits++
	fmt.Fprintf(&h.stream, "commit refs/heads/generated\nmark :%d\ncommitter %s\n%s", h.last, h.signature(), data(fmt.Sprint("Änderung ", h.last)))
	for i, parent := range parents {
		if parent != 0 {
			fmt.Fprintf(&h.stream, "%s :%d\n", []string{"from", "merge"}[i], parent)
		}
	}
	h.stream.WriteString(changes + "\n")
	return h.last
}

func (h *history) signature() string {
	return fmt.Sprintf("Zoë 李 <zoe@example.com> %d +0000", 1_700_000_000+int(h.last))
}

// The changes method returns git fast-import commands that write or delete up to three files.
func (h *history) changes() (commands string) {
	for range 1 + h.random.IntN(3) {
		name := fmt.Sprintf("src/%d/%d.go", h.random.IntN(10), h.random.IntN(10))
		if h.random.IntN(2) == 0 {
			name = fileNames[h.random.IntN(len(fileNames))]
		}
		if h.random.IntN(8) == 0 {
			commands += "D " + quote(name) + "\n"
		} else {
			commands += h.write(name)
		}
	}
	return commands
}

func (h *history) write(name string) string {
	mode, content := "100644", ""
	for i := range 40 { // most lines are the same in every version, so that a diff has context lines
		content += fmt.Sprintf("line %d: %d\n", i, h.random.IntN(20)/19*h.random.Int())
	}
	switch h.random.IntN(10) {
	case 0, 1:
		h.counts["binary files"]++
		binary := make([]byte, 1+h.random.IntN(20_000))
		for i := range binary[1:] {
			binary[i] = byte(h.random.Uint32())
		}
		content = string(binary)
	case 2:
		content = strings.ReplaceAll(content, "\n", " \r\n") + "no final newline"
	case 3:
		mode, content = "120000", "main.go"
	case 4:
		mode, content = "100755", ""
	case 5:
		h.counts["submodules"]++
		return fmt.Sprintf("M 160000 %040x %s\n", h.random.Uint64()|1, quote(name))
	}
	return fmt.Sprintf("M %s inline %s\n%s", mode, quote(name), data(content))
}

func data(content string) string { return fmt.Sprintf("data %d\n%s\n", len(content), content) }

func quote(name string) (quoted string) {
	for _, b := range []byte(name) {
		quoted += fmt.Sprintf(`\%03o`, b)
	}
	return `"` + quoted + `"`
}

func (h *history) String() string {
	text := fmt.Sprintf("%d commits in %d pushes", h.commits, len(h.pushes))
	for _, kind := range slices.Sorted(maps.Keys(h.counts)) {
		text += fmt.Sprintf(", %d %s", h.counts[kind], kind)
	}
	return text
}
