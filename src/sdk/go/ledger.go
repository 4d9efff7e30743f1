// This file has the Ledger that a handler gets. It buffers outputs and events within the limits, and makes each request
// atomic: transact undoes everything that a failed request has done.

package hp

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"time"
)

// Ledger is the ledger (block) that is being executed, and all that a contract can do in it. Use it from one goroutine, and
// only until your handler ends.
type Ledger struct {
	State *State     // JSON values by key.
	Party *PartyLine // Exchanges values with the same contract on the other nodes. A read cannot use it.
	Time  time.Time  // The ledger's time, in whole seconds. Use it in place of the clock.
	Hash  string     // The ledger's hash, in hex.
	UNL   []string   // The validators' public keys: the validator list.
	Node  string     // This node's public key. It differs between nodes, so keep it out of answers and the state.
	Users []string   // Whom Send can reach: all who have a message in this ledger, and some other connected users.

	raw, mayEmit, mayEmitTo        bool
	draws, outputBytes, eventCount int
	events                         []byte
	order                          []int
	allUsers                       []string // The ledger's users with the clock, to which the places in order refer.
	jobs                           jobs
	// Outputs are held back, so that a failed request can put back what they were before it.
	outputs, before map[string][]byte
	isInHandler     bool
	notes           map[int]refusalNote // By request, the refusals of earlier runs whose files the node has undone.
}

// With a refusalNote, a second run repeats a refusal without its handler, and gives later requests the same random numbers.
type refusalNote struct {
	draws int
	text  Refusal
}

// Random returns a number from 0 to below 1, which is the same on all nodes. Validators can foresee and bias it.
func (l *Ledger) Random() float64 {
	digest := sha256.Sum256([]byte(fmt.Sprint(l.Hash, ":", l.draws)))
	l.draws++
	return float64(binary.BigEndian.Uint64(digest[:])>>11) / (1 << 53)
}

// Unasked messages leave room for answers, and answers leave room for errors.
const sendEighths, answerEighths, errorEighths = 6, 7, 8

// Send sends a string, a []byte or a JSON value to a user. It returns false and sends nothing if the user is not in Users,
// if the output is full, or in a read. A request that fails sends nothing.
func (l *Ledger) Send(user string, value any) bool {
	l.State.checkInTime("Ledger.Send")
	return !l.State.readOnly && l.write(user, encode("-", value, l.raw), sendEighths)
}

var topicPattern = regexp.MustCompile(`^[\w./:-]+$`)

// Emit emits a value as an event, in JSON, for all integrations. Anybody else gets it only if the network is open, or if
// publicevents of contract.json lists its topic. A topic has 1 to 200 of the characters
// A-Z a-z 0-9 _ . / : and -. A request that fails emits nothing. Emit fails the request in a read, and beyond the limits.
func (l *Ledger) Emit(topic string, value any) {
	l.State.checkInTime("Ledger.Emit")
	switch {
	case l.State.readOnly:
		panic(Refusal("a read cannot emit events"))
	case !l.mayEmit:
		panic(Refusal("events need wire version 6: update all validators"))
	}
	l.addEvents(encodeEvent(topic, value), 1)
}

var keyPattern = regexp.MustCompile(`^[0-9a-fA-F]+$`)

// EmitTo is like Emit, but only the users with these public keys get the event. Every node's operator can still read it.
// The keys count towards MaxAllEventBytes, with 65 bytes each.
func (l *Ledger) EmitTo(users []string, topic string, value any) {
	l.State.checkInTime("Ledger.EmitTo")
	switch {
	case l.State.readOnly:
		panic(Refusal("a read cannot emit events"))
	case !l.mayEmitTo:
		panic(Refusal("private events need wire version 8: update all validators"))
	}
	readers := map[string]bool{}
	for _, user := range users {
		if len(user) != 64 || !keyPattern.MatchString(user) {
			panic(Refusal("an event's users must be public keys of 64 hex digits"))
		}
		readers[strings.ToLower(user)] = true
	}
	if len(readers) == 0 {
		return
	}
	event := encodeEvent(topic, value)
	// The keys fill as many lines as they need. Each takes 65 bytes, with the comma or tilde before it.
	perLine := (MaxEventBytes - len(event) - 1) / 65
	if perLine < 1 {
		panic(Refusal("the event is too large"))
	}
	var lines strings.Builder
	count := 0
	for keys := sortedKeys(readers); len(keys) > 0 && lines.Len() <= MaxAllEventBytes; count++ {
		perLine = min(perLine, len(keys))
		lines.WriteString("~" + strings.Join(keys[:perLine], ",") + " " + event)
		keys = keys[perLine:]
	}
	l.addEvents(lines.String(), count)
}

func encodeEvent(topic string, value any) string {
	if len(topic) > 200 || !topicPattern.MatchString(topic) {
		panic(Refusal("a topic must be 1 to 200 of the characters A-Z a-z 0-9 _ . / : -"))
	}
	data := toJSON(value)
	line := topic + " " + string(data) + "\n"
	switch {
	case isTooDeep(data):
		panic(Refusal("the event is nested too deeply"))
	case len(line) > MaxEventBytes:
		panic(Refusal("the event is too large"))
	}
	return line
}

func (l *Ledger) addEvents(lines string, count int) {
	if l.eventCount+count > MaxEvents || len(l.events)+len(lines) > MaxAllEventBytes || l.outputBytes+len(lines) > MaxOutputBytes/8*sendEighths {
		panic(Refusal("too many events in one ledger"))
	}
	l.events = append(l.events, lines...)
	l.eventCount += count
	l.outputBytes += len(lines)
}

func (l *Ledger) write(user, data string, eighths int) bool {
	output, known := l.outputs[user]
	if !known || len(output)+len(data) > MaxUserOutputBytes/8*eighths || l.outputBytes+len(data) > MaxOutputBytes/8*eighths {
		return false
	}
	if _, saved := l.before[user]; !saved {
		l.before[user] = output
	}
	l.outputs[user] = append(output, data...)
	l.outputBytes += len(data)
	return true
}

// beginHandler precedes the program's code for a request or a job.
func (l *Ledger) beginHandler() {
	if note, isNoted := l.notes[l.Party.request]; isNoted {
		l.draws = note.draws
		panic(note.text)
	}
	l.isInHandler = true
}

// transact runs work, and undoes its effects if it panics. The error is always a Refusal. what names the work in the log.
func (l *Ledger) transact(what any, work func()) (failure error) {
	outputBytes, events, eventCount := l.outputBytes, l.events, l.eventCount
	l.before, l.State.isInRequest = map[string][]byte{}, true
	l.Party.request, l.Party.round, l.Party.Timeout = l.Party.request+1, 0, 5*time.Second
	defer func() {
		if thrown := recover(); thrown != nil {
			refusal := Refusal("the contract failed on this request")
			if err, _ := thrown.(error); !errors.As(err, &refusal) {
				now := time.Now().UTC().Format("2006-01-02T15:04:05.000Z")
				fmt.Fprintf(os.Stderr, "%s %v failed in ledger %s:\n%v\n%s", now, what, l.Hash, thrown, debug.Stack())
			}
			for user, output := range l.before {
				l.outputs[user] = output
			}
			failure, l.outputBytes, l.events, l.eventCount = refusal, outputBytes, events, eventCount
		}
		l.State.endRequest(failure == nil)
		l.jobs.endRequest(failure == nil)
		if failure != nil && l.isInHandler {
			l.Party.marks.refusal(l.Party.request, l.draws, failure.Error())
		}
		l.isInHandler = false
	}()
	work()
	return nil
}
