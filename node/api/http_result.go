package api

import (
	"crypto/rand"
	"net/http"
	"net/url"
	"strconv"

	"github.com/waystation/waystation/actors/query"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/messages/wire"
)

// ResultJSON is what became of a packet in a group, as HTTP answers it.
type ResultJSON struct {
	RepoID   string `json:"repo_id"`
	Sequence uint64 `json:"sequence,string"`
	// PacketID, Duplicate and ContentDiffers are those of a call's receipt.
	PacketID       string  `json:"packet_id,omitempty"`
	Duplicate      *bool   `json:"duplicate,omitempty"`
	ContentDiffers *bool   `json:"content_differs,omitempty"`
	Group          string  `json:"group"`
	State          string  `json:"state"`
	Pending        bool    `json:"pending"`
	Result         *[]byte `json:"result,omitempty"`
	ExpiresAt      string  `json:"expires_at,omitempty"`
	Reason         string  `json:"reason,omitempty"`
	Attempts       uint32  `json:"attempts,omitempty"`
	LastError      string  `json:"last_error,omitempty"`
}

// ResultAsJSON is what GET /v1/repos/{repo}/results/{packet} answers.
func ResultAsJSON(x *waystationv1.PacketResult) ResultJSON {
	out := ResultJSON{
		RepoID: x.GetRepoId(), Sequence: x.GetSequence(), Group: x.GetGroup(), State: x.GetState(), Pending: x.GetState() == "pending",
		ExpiresAt: formatTime(x.GetExpiresAt()), Reason: x.GetReason(), Attempts: x.GetAttempts(), LastError: x.GetLastError(),
	}
	if x != nil && x.Result != nil {
		out.Result = &x.Result
	}
	return out
}

// CallJSON is what POST /v1/repos/{repo}/call answers.
func CallJSON(x *waystationv1.CallResponse) ResultJSON {
	out := ResultAsJSON(x.GetResult())
	out.PacketID, out.Duplicate, out.ContentDiffers = x.GetReceipt().GetPacketId(), &x.Receipt.Duplicate, &x.Receipt.ContentDiffers
	return out
}

// writeResult answers 202 while there is none yet.
func (h *HTTP) writeResult(w http.ResponseWriter, out ResultJSON) {
	status := http.StatusOK
	if out.Pending {
		status = http.StatusAccepted
	}
	h.writeJSON(w, status, out)
}

func (h *HTTP) call(w http.ResponseWriter, r *http.Request, p requestParams) error {
	group, waitMs, err := parseWaitQuery(p.query)
	if err != nil {
		return err
	}
	packet, release, err := h.readPacket(w, r, p.repo)
	if err != nil {
		return err
	}
	if packet.PacketID == "" && packet.Producer == "" {
		packet.PacketID = rand.Text()
	}
	frame := wire.AppendFramePacket(make([]byte, 0, wire.SizePacket(&packet)+16), &packet)
	x, err := h.calls.callFrame(r.Context(), frame, group, waitMs, release)
	if err != nil {
		return err
	}
	h.writeResult(w, CallJSON(x))
	return nil
}

// readPacket reads a packet: as JSON, or as a body that is the content. release is
// called once its bytes are needed no more; not after an error.
func (h *HTTP) readPacket(w http.ResponseWriter, r *http.Request, repo string) (packet wire.PacketFields, release func(), err error) {
	json, err := isJSON(r)
	switch {
	case err != nil:
	case json:
		packet, release, err = h.readJSONPacket(w, r, repo)
	default:
		packet, release, err = h.readRawPacket(w, r, repo)
	}
	if err != nil {
		return packet, nil, err
	}
	if err = h.checkSize(&packet); err == nil {
		err = CheckEncoding(packet.Encoding, packet.Content)
	}
	if err != nil {
		release()
		return packet, nil, err
	}
	return packet, release, nil
}

// parseWaitQuery reads for whose result, and how long, a call waits.
func parseWaitQuery(values url.Values) (group string, waitMs uint32, err error) {
	if group = values.Get("group"); group == "" {
		return "", 0, invalid("group", "is missing: write ?group=ci")
	}
	wait, err := queryNumber(values, "wait_ms", 32)
	return group, uint32(wait), err
}

func (h *HTTP) result(w http.ResponseWriter, r *http.Request, p requestParams) error {
	group, waitMs, err := parseWaitQuery(p.query)
	if err != nil {
		return err
	}
	req := &waystationv1.GetResultRequest{RepoId: p.repo, Group: group, WaitMs: waitMs}
	if req.Sequence, req.PacketId, req.OrSequence, err = p.packetName(); err != nil {
		return err
	}
	x, err := h.calls.result(r.Context(), req)
	if err != nil {
		return err
	}
	h.writeResult(w, ResultAsJSON(x.GetResult()))
	return nil
}

// matchPacket reads {repo}/results/{packet} and {repo}/packets/{packet}.
func (h *HTTP) matchPacket(m pathEndpoints, repo []string, packet string) (pathEndpoints, requestParams, error) {
	name, err := url.PathUnescape(packet)
	if err != nil || name == "" {
		return pathEndpoints{}, requestParams{}, invalid("packet_id", strconv.Quote(packet)+": want a packet's id or sequence")
	}
	m, p, err := matchWithRepo(m, repo)
	p.packet = name
	return m, p, err
}

// packetName says by what the path's last segment names a packet: an id, a sequence, or whichever a number turns out to be.
func (p *requestParams) packetName() (sequence uint64, id string, or bool, err error) {
	switch by := p.query.Get("by"); by {
	case "id":
		return 0, p.packet, false, nil
	case "":
		return 0, p.packet, query.ParseSequence(p.packet) != 0, nil
	case "sequence":
		if sequence, err = strconv.ParseUint(p.packet, 10, 64); err == nil && sequence > 0 {
			return sequence, "", false, nil
		}
		return 0, "", false, invalid("sequence", strconv.Quote(p.packet)+": want a whole number from 1")
	default:
		return 0, "", false, invalid("by", strconv.Quote(by)+": want id or sequence")
	}
}

// matchPost reads {repo}/call and the like, to which is posted; it may be a repository, too.
func (h *HTTP) matchPost(segments []string, post endpoint) (pathEndpoints, requestParams, error) {
	whole, err := repoOf(segments)
	if err != nil {
		return pathEndpoints{}, requestParams{}, err
	}
	get := func(w http.ResponseWriter, r *http.Request, p requestParams) error {
		p.repo = whole
		return h.repository(w, r, p)
	}
	return matchWithRepo(pathEndpoints{get: noBody(get), post: post}, segments[:len(segments)-1])
}
