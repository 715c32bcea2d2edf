package transport

import (
	"errors"
	"fmt"
	"io"
	"testing"
)

func TestRefusalNamesItsSide(t *testing.T) {
	equal(t, "texts", "refused: a refused by peer: b", &Refusal{Text: "a"}, &Refusal{Text: "b", ByPeer: true})
	for _, code := range []RefusalCode{0, refusedOther, refusedOther + 1} {
		equal(t, "an unknown reason", "true", errors.Is(&Refusal{Code: code}, ErrRefused))
	}
	r := &Refusal{Code: refusedBusy, Text: "b", ByPeer: true}
	equal(t, "a wrapped refusal is kept", "true", asRefusal(fmt.Errorf("admit: %w", r)) == r)
	equal(t, "another error", "{9 EOF false}", *asRefusal(io.EOF))
	equal(t, "kinds", "raft snapshot connection kind 3", ConnRaft, ConnSnapshot, ConnKind(3))
}
