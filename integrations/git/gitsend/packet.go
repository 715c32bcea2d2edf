package gitsend

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/waystation/waystation/client"
)

const (
	kindPush = "push"
	// These limits keep the metadata below the maximum of 16 KiB. The metadata contains a ref's name twice.
	maxRefBytes  = 4096
	maxTextBytes = 256
)

// change is the ref update that one packet describes. Its number is 0 in a backfill.
type change struct {
	update
	old string // the ref's previous value; may be empty for a new ref
}

// TooLarge returns the metadata for a packet whose content was omitted because of its size. Workers read the metadata.
func TooLarge() map[string]string {
	return map[string]string{"format": formatNone, "too_large": "true"}
}

// packetFor builds the packet of a change. The callback chooses the base commit of the diff or bundle.
func (s *Sender) packetFor(ctx context.Context, c change, base func(to *commit) (string, error)) (client.Packet, error) {
	p := s.newPacket(c)
	to, err := s.objects.read(ctx, c.id, "commit")
	if err == nil {
		err = s.addAuthor(ctx, &p, c, to)
	}
	if err != nil || to == nil {
		return p, err
	}
	p.Metadata["commit"], p.Metadata["tree"] = to.id, to.tree
	from, err := base(to)
	if err == nil {
		err = s.addContent(ctx, &p, c, from, to.id)
	}
	if errors.Is(err, errTooLarge) { // workers cannot fetch a commit that was not pushed, but its own change may be small
		if pushed := s.repo.pushedAncestor(ctx, to.id); pushed != "" && pushed != from {
			err = s.addContent(ctx, &p, c, pushed, to.id)
		}
	}
	switch {
	case errors.Is(err, errTooLarge):
		maps.Copy(p.Metadata, TooLarge())
	case exitCode(err) > 0: // a missing or damaged Git object must not block later updates
		s.warn(fmt.Sprintf("the packet for %s has no content: %v", p.Metadata["ref"], err))
	case err != nil:
		return p, err
	}
	return p, nil
}

// storePacket stores p, and then adds the record to the ledger.
func (s *Sender) storePacket(p client.Packet, record string) error {
	err := s.store(p)
	if err == nil {
		err = s.ledger.add(record)
	}
	if id := p.Metadata["commit"]; err == nil && id != "" {
		s.commits.add(id, p.Metadata["backfill"] != "")
	}
	return err
}

func (s *Sender) newPacket(c change) client.Packet {
	name := printable(c.ref, maxRefBytes)
	meta := map[string]string{
		"ref": name, "old": cmp.Or(c.old, zeroLike(c.id)), "new": c.id,
		"format": formatNone, "url": printable(s.repo.FetchURL(&s.settings), maxURL),
	}
	if branch, ok := strings.CutPrefix(name, "refs/heads/"); ok {
		meta["branch"] = branch
	} else if tag, ok := strings.CutPrefix(name, "refs/tags/"); ok {
		meta["tag"] = tag
	}
	if c.number == 0 {
		meta["backfill"] = "true"
	}
	sum := sha256.Sum256(fmt.Appendln(nil, s.ledger.installation, c.number, c.ref, c.id))
	return client.Packet{
		RepoID: s.settings.Repo, PacketID: fmt.Sprintf("git-%x", sum[:16]), Kind: kindPush, Metadata: meta, CreatedAt: time.Now(),
		FirstWins: true, // after a crash the change is built again, perhaps with another diff
	}
}

// addAuthor adds the author and subject to the metadata. It takes them from the annotated tag if there is one, and otherwise from the commit.
func (s *Sender) addAuthor(ctx context.Context, p *client.Packet, c change, described *commit) (err error) {
	if described == nil || described.id != c.id {
		if described, err = s.objects.read(ctx, c.id, "tag"); described != nil {
			p.Metadata["tagged_at"] = printable(described.time, maxTextBytes)
		}
	}
	if described != nil {
		p.Metadata["author"], p.Metadata["subject"] = printable(described.author, maxTextBytes), printable(described.subject, maxTextBytes)
	}
	return err
}

func (s *Sender) addContent(ctx context.Context, p *client.Packet, c change, from, to string) (err error) {
	if from != "" {
		p.Metadata["base"] = from
	}
	delete(p.Metadata, withheldKey) // of an earlier try with another base
	format := s.settings.Format
	var content []byte
	if format == FormatBundle {
		content, err = s.repo.bundle(ctx, from, ref{c.ref, c.id}, s.settings.MaxBytes)
	} else {
		content, err = s.repo.diff(ctx, from, to, s.settings.MaxBytes)
	}
	if err != nil {
		return err
	}
	private, err := s.privateFiles(ctx, from, to)
	if err != nil {
		return err
	}
	if len(private) > 0 {
		if err := nameWithheld(p, private); err != nil || format == FormatBundle { // a commit cannot lose a file and keep its id
			return err
		}
		if content, err = s.diffWithout(ctx, from, to, private); err != nil {
			return err
		}
	}
	p.Content, p.Metadata["format"] = content, format
	return nil
}

// printable escapes control characters and invalid UTF-8 as \xNN. It also truncates the text to the given number of bytes.
func printable(text string, limit int) string {
	var b strings.Builder
	for text != "" {
		r, n := utf8.DecodeRuneInString(text)
		next := text[:n]
		if n == 1 && (r == utf8.RuneError || unicode.IsControl(r)) {
			next = fmt.Sprintf(`\x%02x`, text[0])
		}
		if b.Len()+len(next) > limit {
			break
		}
		b.WriteString(next)
		text = text[n:]
	}
	return b.String()
}
