package repository

import (
	"cmp"
	"fmt"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
)

// A group stores the live output of a packet's latest attempt under the packet's original sequence. Unlike a
// result, output is not dropped with a dedup bucket, because an attempt may outlast any bucket. Each output
// has a record in the expiry index instead.

// MaxOutputBytes limits the output of one attempt. Further bytes are dropped.
const MaxOutputBytes = record.MaxOutputBytes

// OutputWrite appends to the output of a leased packet.
type OutputWrite struct {
	Group  GroupID
	Repo   []byte
	Token  Token
	Seq    Seq
	Offset uint64 // the offset of Data in the attempt's output; bytes that are already stored are ignored
	Data   []byte
	Kind   []byte // the packet's kind, which may have its own result time to live; needed only with offset 0
	ID     []byte // the packet's id, by which an erase finds the output; needed only with offset 0
	Tag    uint64 // identifies this write's OutputOutcome in the entry's results
}

// OutputOutcome is the outcome of an OutputWrite. Code is Stale if the lease does not cover the packet, and Gap if the write starts beyond
// Size. Otherwise it is OK or UnknownGroup.
type OutputOutcome struct {
	Tag       uint64
	Code      Code
	Size      uint64
	Truncated bool
}

// AddOutput adds a command that appends to a packet's live output.
func (e *EntryBuilder) AddOutput(w *OutputWrite) {
	e.beginCommand(cmdOutput)
	e.b = record.AppendUvarints(e.b, uint64(w.Group), uint64(w.Token), uint64(w.Seq), w.Offset, w.Tag)
	e.b = record.AppendBytes(record.AppendBytes(record.AppendBytes(e.b, w.Repo), w.Kind), w.Data)
	if len(w.ID) > 0 {
		e.b = record.AppendBytes(e.b, w.ID) // older builds ignore this trailing field
	}
	e.endCommand()
}

func (m *Machine) applyOutput(body []byte) error {
	d := decode.New(body)
	w := OutputWrite{
		Group: GroupID(d.Uvarint()), Token: Token(d.Uvarint()), Seq: Seq(d.Uvarint()), Offset: d.Uvarint(), Tag: d.Uvarint(),
		Repo: d.Bytes(), Kind: d.Bytes(), Data: d.Bytes(),
	}
	if d.More() {
		w.ID = d.Bytes()
	}
	if d.Err() != nil {
		return fmt.Errorf("decode output: %w", d.Err())
	}
	out, err := m.writeOutput(&w)
	out.Tag = w.Tag
	m.eff.Results.Outputs = append(m.eff.Results.Outputs, out)
	return err
}

func (m *Machine) writeOutput(w *OutputWrite) (OutputOutcome, error) {
	g := m.state.Group(w.Group)
	if g == nil {
		return OutputOutcome{Code: UnknownGroup}, nil
	}
	r, l, err := m.loadLeasedLane(g, w.Repo, w.Token)
	if l == nil || !l.LeaseCovers(l.LeasePriority, w.Seq) {
		return OutputOutcome{Code: Stale}, err
	}
	p, err := m.state.NextWaiting(g, r, l, l.LeasePriority, w.Seq-1)
	if err != nil || p.Info.Seq != w.Seq {
		return OutputOutcome{Code: Stale}, err
	}
	o := packetOutput{m: m, g: g.Cfg.ID, repo: r.ID, seq: publishedSeqOf(&p)}
	found, err := o.load()
	if err != nil || w.Offset > o.Size && !o.Truncated {
		return OutputOutcome{Code: Gap, Size: o.Size}, err
	}
	if !found {
		o.restart(l, w.Seq)
		o.TTLMs, o.ID = cmp.Or(g.Cfg.ResultTTL(w.Kind), m.state.Cfg.ResultTTLMs), m.state.HashID(w.ID)
		m.eff.set(m.state.Keys.Expiry(m.state.LogTimeMs+int64(o.TTLMs), o.g, o.repo, o.seq), nil)
		l.OutputThrough, l.Dirty = max(l.OutputThrough, o.seq), true
		m.touchLane(g, r, l)
	}
	if w.Offset+uint64(len(w.Data)) > o.Size && !o.Truncated {
		err = o.append(w.Data[o.Size-w.Offset:])
	}
	o.store()
	return OutputOutcome{Size: o.Size, Truncated: o.Truncated}, err
}

func publishedSeqOf(p *record.Packet) Seq {
	return cmp.Or(record.FirstSeq(p.RedriveOf, p.EarlierSeqs), p.Info.Seq)
}

// packetOutput changes the output of one packet in one group.
type packetOutput struct {
	m    *Machine
	g    GroupID
	repo string
	seq  Seq
	record.Output
}

func (o *packetOutput) load() (found bool, err error) {
	return o.m.state.GetRecord(o.m.state.Keys.Output(o.g, o.repo, o.seq), o.Decode)
}

// store writes the output's record, and restarts its time to live.
func (o *packetOutput) store() {
	m := o.m
	o.UntilMs = m.state.LogTimeMs + int64(o.TTLMs)
	m.vbuf = o.Append(m.vbuf[:0])
	m.eff.set(m.state.Keys.Output(o.g, o.repo, o.seq), m.vbuf)
}

// restart empties the output, and assigns it to the packet's attempt under the lane's current lease.
func (o *packetOutput) restart(l *state.Lane, seq Seq) {
	o.deletePages()
	o.Output = record.Output{Run: l.Token, Attempt: max(l.Heads[l.LeasePriority].ForPacket(seq).Attempts, 1), TTLMs: o.TTLMs, ID: o.ID}
}

func (o *packetOutput) append(data []byte) error {
	m := o.m
	if room := MaxOutputBytes - o.Size; uint64(len(data)) > room {
		data, o.Truncated = data[:room], true
	}
	for len(data) > 0 {
		key, filled := m.state.Keys.OutputPage(o.g, o.repo, o.seq, uint32(o.Size/record.OutputPageBytes)), int(o.Size%record.OutputPageBytes)
		var page []byte
		if filled > 0 {
			var err error
			if page, _, err = m.state.Get(key); err != nil || len(page) != filled {
				return cmp.Or(err, state.Corrupt(key, "page of output"))
			}
		}
		n := min(len(data), record.OutputPageBytes-filled)
		m.vbuf = append(append(m.vbuf[:0], page...), data[:n]...)
		m.eff.set(key, m.vbuf)
		data, o.Size = data[n:], o.Size+uint64(n)
	}
	return nil
}

func (o *packetOutput) deletePages() {
	for page := range o.Pages() {
		o.m.eff.delete(o.m.state.Keys.OutputPage(o.g, o.repo, o.seq, page))
	}
}

func (o *packetOutput) delete() {
	o.deletePages()
	o.m.eff.delete(o.m.state.Keys.Output(o.g, o.repo, o.seq))
}

// renewLeasedOutputs restarts the time to live of the leased packets' live output. It runs at a settlement, so that output is kept as long as a
// result. It also runs at a grant, and then empties the output, so that readers notice the new attempt even if the worker writes nothing.
func (m *Machine) renewLeasedOutputs(g *state.Group, r *state.Repo, l *state.Lane) error {
	list, err := m.state.ListWaiting(g, r, l, l.LeasePriority, l.Cursors[l.LeasePriority], l.LeaseLast, state.MaxLimit)
	for i := 0; i < len(list) && list[i].Info.Seq <= l.LeaseLast && err == nil; i++ { // the list may include redriven packets beyond the lease
		o := packetOutput{m: m, g: g.Cfg.ID, repo: r.ID, seq: publishedSeqOf(&list[i])}
		if o.seq > l.OutputThrough {
			continue
		}
		var found bool
		if found, err = o.load(); !found {
			continue
		}
		if o.Run != l.Token {
			o.restart(l, list[i].Info.Seq)
		}
		o.store()
	}
	return err
}

// expireOutput deletes a packet's output if the output has expired. Otherwise it returns the time of the next
// check. The output is kept while the packet waits.
func (m *Machine) expireOutput(g *state.Group, name []byte, seq Seq) (againMs int64, err error) {
	o := packetOutput{m: m, g: g.Cfg.ID, repo: string(name), seq: seq}
	if found, err := o.load(); !found || o.UntilMs > m.state.LogTimeMs {
		return o.UntilMs, err
	}
	r, l, err := m.state.LoadRepoLane(g, name)
	if err != nil {
		return 0, err
	}
	status := PacketStatus{Seq: seq}
	if err := m.state.WaitingStatus(g, r, l, &status); err != nil || status.State == StateWaiting {
		return m.state.LogTimeMs + int64(o.TTLMs), err
	}
	o.delete()
	return 0, nil
}
