package httpapi

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/node/internal/api"
)

// idempotencyHeader supplies the id of each packet that has none. Webhooks read it by their own rules.
const idempotencyHeader = "Idempotency-Key"

var (
	// quotedKey is the form that the IETF's draft prescribes: a String of RFC 9651, whose parameters have no meaning here.
	// Most senders omit the quotes, as they do for Stripe.
	quotedKey   = regexp.MustCompile(`^"((?:[^"\\]|\\["\\])*)"(?:;|$)`)
	unescapeKey = strings.NewReplacer(`\"`, `"`, `\\`, `\`)
)

// idFromKey returns the id for the packet at an index of a request with count packets. It returns "" if the request has no
// Idempotency-Key. Several packets may go to one repository, so each gets the key with its own number.
func (h *Handler) idFromKey(header http.Header, index, count int) (string, error) {
	values := header[idempotencyHeader]
	if len(values) == 0 {
		return "", nil
	}
	key, suffix := values[0], ""
	if count > 1 {
		suffix = "~" + strconv.Itoa(index+1)
	}
	if strings.HasPrefix(key, `"`) {
		match := quotedKey.FindStringSubmatch(key)
		if match == nil {
			return "", refuse.Invalid(idempotencyHeader, `is not one quoted string: write "KEY" or KEY`)
		}
		key = unescapeKey.Replace(match[1])
	}
	switch limit := h.calls.Limits().PacketID - len(suffix); {
	case len(values) > 1:
		return "", refuse.Invalid(idempotencyHeader, "is given more than once: give it once")
	case key == "":
		return "", refuse.Invalid(idempotencyHeader, "is empty: give a value, or leave the header out")
	case len(key) > limit:
		return "", refuse.Invalid(idempotencyHeader, fmt.Sprintf("has %d bytes, at most %d fit into the packet's id: use a shorter value, such as a UUID", len(key), limit))
	}
	return key + suffix, nil
}

// applyKey gives a packet its id from the Idempotency-Key, unless the request gives it another id.
func (h *Handler) applyKey(header http.Header, p *wire.PacketFields, index, count int) (err error) {
	if p.PacketID == "" && !p.IDByContent {
		p.PacketID, err = h.idFromKey(header, index, count)
	}
	return err
}

// refusalOf returns the error to answer with, after the only packet of a request has failed with err.
func (h *Handler) refusalOf(header http.Header, p *wire.PacketFields, err error) error {
	if key, _ := h.idFromKey(header, 0, 1); key == p.PacketID {
		return api.ForIdempotencyKey(err)
	}
	return err
}

// applyKeyToFrame is applyKey for all packets of a PublishStreamRequest. It replaces the bytes of the frame.
func (h *Handler) applyKeyToFrame(header http.Header, frame *[]byte) error {
	if header[idempotencyHeader] == nil {
		return nil
	}
	packets, err := h.calls.Limits().WalkFrame(*frame, nil)
	if err != nil {
		return err
	}
	keyed := make([]byte, 0, len(*frame))
	for i := range packets {
		var added wire.PacketFields // protobuf merges fields that are appended to a message
		p := &packets[i]
		if len(p.ID) == 0 && !p.IDByContent && p.Bad == nil {
			if added.PacketID, err = h.idFromKey(header, i, len(packets)); err != nil {
				return err
			}
		}
		keyed = protowire.AppendTag(keyed, 1, protowire.BytesType)
		keyed = protowire.AppendVarint(keyed, uint64(len(p.Raw)+wire.SizePacket(&added)))
		keyed = wire.AppendPacket(append(keyed, p.Raw...), &added)
	}
	*frame = keyed
	return nil
}
