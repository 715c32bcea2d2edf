package bank

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/waystation/waystation/client"
)

// The kinds of the bank's packets. A transfer ends when its payer gets "paid" or "refund", or has too little money for it.
const (
	kindOrder   = "order"   // a teller asks the payer for a transfer
	kindCredit  = "credit"  // carries the money to the payee
	kindPaid    = "paid"    // the payee has kept the money
	kindHeld    = "held"    // the payee holds the money until it is recalled, so only a timer can end the transfer
	kindTimeout = "timeout" // the payer's timer
	kindRecall  = "recall"  // the payer asks for the money, which the payee may have kept meanwhile
	kindRefund  = "refund"  // carries the money back
)

const openingBalance = 1000

// message is the content of each of the bank's packets.
type message struct {
	ID, Payer, Payee string
	Amount           int
	Hold             bool
	Timeout          time.Duration
	// Number counts the sends of a pair of accounts. Deadline is the time of a timer.
	Number   int       `json:",omitzero"`
	Deadline time.Time `json:",omitzero"`
}

// account is the state of a repository.
type account struct {
	Balance int
	// Open has the deadlines of the transfers that this account pays. A deadline is zero once its timer has fired.
	Open           map[string]time.Time
	Held           map[string]int // amounts, by transfer
	Sent, Received map[string]int // the last Number, by account
	Sequence       uint64         // of the last packet

	Paid, Refunded, Declined int
}

func decodeAccount(state []byte) (*account, error) {
	a := &account{Balance: openingBalance, Open: map[string]time.Time{}, Held: map[string]int{}, Sent: map[string]int{}, Received: map[string]int{}}
	if len(state) == 0 {
		return a, nil
	}
	return a, json.Unmarshal(state, a)
}

func (a *account) ended() int { return a.Paid + a.Refunded + a.Declined }

// errBrokenPromise marks a packet that must not have been delivered with its state. That also holds under a lease that has ended.
var errBrokenPromise = errors.New("broken promise")

// handleAccount is the bank's handler. It does not tolerate duplicates, so it is correct only if each effect happens exactly once.
func handleAccount(d *client.Delivery) error {
	var m message
	a, err := decodeAccount(d.State())
	if err = errors.Join(err, json.Unmarshal(d.Content, &m)); err == nil {
		err = a.accept(d, m)
	}
	if err != nil {
		return fmt.Errorf("%w: %s, packet %d, %s %s: %w; state %.1000s", errBrokenPromise, d.RepoID, d.Sequence, d.Kind, d.Content, err, d.State())
	}
	return errors.Join(a.apply(d, m), d.SetStateJSON(a))
}

// accept checks that the packet can follow those that have made the state, and records it.
func (a *account) accept(d *client.Delivery, m message) error {
	if d.Sequence <= a.Sequence {
		return errors.New("the state already contains the packet")
	}
	a.Sequence = d.Sequence
	deadline, open := a.Open[m.ID]
	switch from := m.other(d.RepoID); {
	case d.Kind == kindOrder:
	case d.Kind == kindTimeout && !deadline.Equal(m.Deadline):
		return errors.New("the timer was cancelled or replaced, or has fired before")
	case d.Kind == kindTimeout && time.Now().Before(deadline):
		return errors.New("the timer has fired early")
	case d.Kind == kindTimeout:
	case m.Number != a.Received[from]+1:
		return errors.New("a send was lost, repeated or overtaken")
	case d.RepoID == m.Payer && !open:
		return errors.New("the transfer is not open")
	default:
		a.Received[from]++
	}
	return nil
}

func (a *account) apply(d *client.Delivery, m message) error {
	switch d.Kind {
	case kindOrder:
		if a.Balance < m.Amount {
			a.Declined++
			return nil
		}
		a.Balance -= m.Amount
		return errors.Join(a.send(d, kindCredit, m), a.setTimer(d, m))
	case kindCredit:
		if m.Hold {
			a.Held[m.ID] = m.Amount
			return a.send(d, kindHeld, m)
		}
		a.Balance += m.Amount
		return a.send(d, kindPaid, m)
	case kindHeld:
		if !a.Open[m.ID].IsZero() {
			return a.setTimer(d, m)
		}
	case kindTimeout:
		a.Open[m.ID] = time.Time{}
		return a.send(d, kindRecall, m)
	case kindRecall:
		if _, held := a.Held[m.ID]; held {
			delete(a.Held, m.ID)
			return a.send(d, kindRefund, m)
		}
	case kindPaid:
		a.Paid++
		delete(a.Open, m.ID)
		return d.CancelTimer(m.ID)
	case kindRefund:
		a.Refunded++
		a.Balance += m.Amount
		delete(a.Open, m.ID)
	}
	return nil
}

func (a *account) send(d *client.Delivery, kind string, m message) error {
	to := m.other(d.RepoID)
	a.Sent[to]++
	m.Number = a.Sent[to]
	return d.Then(client.Packet{RepoID: to, Kind: kind, Content: m.encode()})
}

// setTimer sets or replaces the transfer's timer.
func (a *account) setTimer(d *client.Delivery, m message) error {
	m.Deadline = time.Now().Add(m.Timeout)
	a.Open[m.ID] = m.Deadline
	p := client.Packet{Kind: kindTimeout, Content: m.encode(), Timer: m.ID, TimerIn: m.Timeout}
	if m.Amount%2 == 0 {
		p.TimerIn, p.TimerAt = 0, m.Deadline
	}
	return d.Then(p)
}

// other returns the transfer's other account.
func (m message) other(name string) string {
	if name == m.Payer {
		return m.Payee
	}
	return m.Payer
}

func (m message) encode() []byte {
	b, _ := json.Marshal(m) // marshalling this struct cannot fail
	return b
}
