package gitsend

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
)

// maxObjectBytes limits how much of a commit or tag is read into memory. The limit cuts off the end of a long message.
const maxObjectBytes = 256 << 10

// objectReader reads objects through a single `git cat-file` process, which is started at the first read.
type objectReader struct {
	repo *Repository
	cmd  *exec.Cmd
	in   io.WriteCloser
	out  *bufio.Reader
}

// commit is a commit or an annotated tag.
type commit struct{ id, tree, parent, author, time, subject string }

// read resolves an id to an object of the given kind, "commit" or "tag". It returns nil if there is no such object.
func (o *objectReader) read(ctx context.Context, id, kind string) (*commit, error) {
	if isZero(id) {
		return nil, nil
	}
	id, text, err := o.readStart(ctx, id+"^{"+kind+"}", maxObjectBytes)
	if id == "" || err != nil {
		return nil, err
	}
	return parseCommit(id, text), nil
}

// readStart returns an object's id, and its first bytes up to the limit. The id is "" if there is no such object.
func (o *objectReader) readStart(ctx context.Context, name string, limit int) (id, text string, err error) {
	if id, text, err = o.ask(ctx, name, limit); err != nil {
		o.close()
		return "", "", fmt.Errorf("read %s with git cat-file: %w", name, err)
	}
	return id, text, nil
}

func (o *objectReader) ask(ctx context.Context, name string, limit int) (id, text string, err error) {
	if err := o.start(ctx); err != nil {
		return "", "", err
	}
	if _, err := fmt.Fprintln(o.in, name); err != nil {
		return "", "", err
	}
	line, err := o.out.ReadString('\n')
	f := strings.Fields(line)
	if err != nil || len(f) != 3 { // Git answers "NAME missing" for an unknown object
		return "", "", err
	}
	size, err := strconv.Atoi(f[2])
	if err != nil {
		return "", "", err
	}
	start := make([]byte, min(size, limit))
	if _, err := io.ReadFull(o.out, start); err != nil {
		return "", "", err
	}
	_, err = o.out.Discard(size - len(start) + 1)
	return f[0], string(start), err
}

func (o *objectReader) start(ctx context.Context) (err error) {
	if o.cmd != nil {
		return nil
	}
	cmd := o.repo.command(ctx, "", "cat-file", "--batch")
	if o.in, err = cmd.StdinPipe(); err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err = cmd.Start(); err == nil {
		o.cmd, o.out = cmd, bufio.NewReader(out)
	}
	return err
}

func (o *objectReader) close() {
	if o.cmd != nil {
		_ = o.cmd.Process.Kill() // safe, because git cat-file writes no files
		_ = o.cmd.Wait()
		o.cmd = nil
	}
}

func parseCommit(id, text string) *commit {
	c := &commit{id: id}
	headers, message, _ := strings.Cut(text, "\n\n")
	subject, _, _ := strings.Cut(message, "\n")
	c.subject = strings.TrimSpace(subject)
	for line := range strings.SplitSeq(headers, "\n") {
		switch key, value, _ := strings.Cut(line, " "); {
		case key == "tree":
			c.tree = value
		case key == "parent" && c.parent == "":
			c.parent = value
		case key == "author" || key == "tagger":
			c.author = value[:strings.LastIndexByte(value, '>')+1]
			c.time = strings.TrimSpace(value[len(c.author):])
		}
	}
	return c
}
