// This file has the party line: a broadcast channel between the copies of a contract that execute the same ledger on
// different validators. A contract uses it to agree on data that differs between nodes.

package hp

import (
	"encoding/json"
	"fmt"
	"math"
	"sort"
	"strings"
	"time"
)

// PartyMessage is a value that a validator sent.
type PartyMessage struct {
	Node  string          // The validator's public key.
	Value json.RawMessage // Decode it with json.Unmarshal.
}

// PartyLine exchanges JSON values between the nodes while they execute the same request. Every node must make the same
// calls in the same order.
type PartyLine struct {
	Timeout time.Duration // How long one call waits at most. It is set to 5 seconds before each request.

	isRead bool
	line   *line
	marks  *marks
	own    string
	unl    map[string]bool
	absent map[string]bool // The validators that said nothing in the last median.
	// Unread messages by topic. A topic is the number of a request and of a round within it.
	inbox                                   map[string][]*PartyMessage
	request, round, sentMessages, sentBytes int
	waited                                  time.Duration
	// The last reading of now, and the machine's time at that moment.
	clock, readAt time.Time
}

const (
	clockTick    = 100 * time.Millisecond
	clockStepMax = 250 * time.Millisecond
)

// now is a clock for timeouts that does not count a pause of the machine. It advances by at most one step from one
// reading to the next, so whoever waits must read it at every tick.
func (p *PartyLine) now() time.Time {
	readAt := time.Now()
	step := min(readAt.Sub(p.readAt), clockStepMax)
	p.clock, p.readAt = p.clock.Add(step), readAt
	return p.clock
}

// Send sends a value to all nodes, this one included. They get it from Receive.
func (p *PartyLine) Send(value any) error { return p.say(fmt.Sprint(p.request, ".0"), value) }

// Receive returns the next value that a validator gave to Send, or nil after the timeout. The order differs between nodes.
func (p *PartyLine) Receive() *PartyMessage {
	return p.next(fmt.Sprint(p.request, ".0"), p.now().Add(p.Timeout))
}

// Everybody sends a value, and returns every validator's value, sorted by key. It returns a Refusal if any validator does
// not answer.
func (p *PartyLine) Everybody(value any) ([]*PartyMessage, error) {
	var said []*PartyMessage
	err := p.exchange(value, "not every validator answered in time", func(message *PartyMessage) bool {
		said = append(said, message)
		return len(said) == len(p.unl)
	})
	if err != nil {
		return nil, err
	}
	sort.Slice(said, func(i, j int) bool { return said[i].Node < said[j].Node })
	return said, nil
}

// Quorum sends a value, and reads into target the value that over two thirds of the validators sent. It returns a Refusal
// if there is none.
func (p *PartyLine) Quorum(value, target any) error {
	votes, last := map[string]int{}, ""
	err := p.exchange(value, "no quorum of validators said the same", func(message *PartyMessage) bool {
		last = string(message.Value)
		votes[last]++
		return 3*votes[last] > 2*len(p.unl)
	})
	if err != nil {
		return err
	}
	return fromJSON([]byte(last), target)
}

// A median's shortest pause is its timeout divided by this number.
const medianUnits = 50

// Median sends a number that differs between nodes, such as a price, and returns the same number on all of them. The result
// lies between the honest validators' numbers, even if under a third of the validators are down or lie. A node that has no
// number passes math.NaN(). Median returns a Refusal if the validators agree on no number in time.
func (p *PartyLine) Median(value float64) (result float64, err error) {
	p.round++
	topic, start := fmt.Sprint(p.request, ".", p.round), p.now()
	m := newMedian(value, sortedKeys(p.unl), p.own, p.absent, p.Timeout.Seconds()/medianUnits, func(vote []any) {
		if err == nil {
			err = p.say(topic, vote)
		}
	})
	for wake := math.Inf(1); err == nil && !m.isOver && p.now().Sub(start) < p.Timeout && p.waited < MaxPartyWait; {
		until := start.Add(time.Duration(math.Ceil(math.Min(wake, p.Timeout.Seconds()) * float64(time.Second))))
		if first := p.next(topic, until); first != nil {
			for _, message := range append([]*PartyMessage{first}, p.inbox[topic]...) {
				m.take(message.Node, message.Value)
			}
			delete(p.inbox, topic)
		}
		wake = m.step(p.now().Sub(start).Seconds())
	}
	p.absent = m.silent()
	if err == nil && math.IsNaN(m.result) {
		err = Refusal("the validators agreed on no number")
	}
	return m.result, err
}

func (p *PartyLine) exchange(value any, failure Refusal, isEnough func(*PartyMessage) bool) error {
	p.round++
	topic, end := fmt.Sprint(p.request, ".", p.round), p.now().Add(p.Timeout)
	if err := p.say(topic, value); err != nil {
		return err
	}
	for heard := map[string]bool{}; len(heard) < len(p.unl); {
		message := p.next(topic, end)
		if message == nil {
			break
		}
		if !heard[message.Node] && isEnough(message) {
			return nil
		}
		heard[message.Node] = true
	}
	return failure
}

const noPartyLine = Refusal("a read has no party line")

func (p *PartyLine) say(topic string, value any) error {
	message := topic + " " + string(toJSON(value))
	if p.isRead {
		return noPartyLine
	}
	if len(message) > MaxPartyMessageBytes || p.sentBytes+len(message) > MaxPartyBytes || p.sentMessages >= MaxPartyMessages {
		return Refusal("too much for the party line")
	}
	p.sentMessages++
	p.sentBytes += len(message)
	p.line.send(message)
	return nil
}

func (p *PartyLine) next(topic string, end time.Time) *PartyMessage {
	if p.isRead {
		panic(noPartyLine)
	}
	start := p.now()
	if last := start.Add(MaxPartyWait - p.waited); last.Before(end) {
		end = last
	}
	defer func() { p.waited += p.now().Sub(start) }()
	if len(p.inbox[topic]) == 0 {
		// A request must not be blamed for a validator that is slow or silent.
		p.marks.write(markWait)
		defer p.marks.write(markRequest)
	}
	for len(p.inbox[topic]) == 0 {
		wait := min(end.Sub(p.now()), clockTick)
		select {
		case message := <-p.line.arrivals():
			p.take(message)
		case <-time.After(wait):
		}
		if len(p.inbox[topic]) == 0 && !p.now().Before(end) {
			return nil
		}
	}
	message := p.inbox[topic][0]
	p.inbox[topic] = p.inbox[topic][1:]
	return message
}

func (p *PartyLine) take(message frame) {
	// An observer hears itself too, and a faulty validator may send anything.
	if topic, value, _ := strings.Cut(message.body, " "); message.kind == "party" && p.unl[message.key] && json.Valid([]byte(value)) {
		p.inbox[topic] = append(p.inbox[topic], &PartyMessage{message.key, []byte(value)})
	}
}
