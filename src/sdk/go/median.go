// This file has the protocol behind PartyLine.Median, as a state machine without I/O. It is a port of
// ../node/agreement.ts and median.ts, whose opening comments explain the kinds of votes.

package hp

import (
	"encoding/json"
	"math"
	"sort"
)

// median is Byzantine agreement on a number that lies between the honest validators' numbers. The caller supplies the
// messages and the time. NaN stands for no number. protocols/messages.md of hp-p2p has the rules and the proof.
type median struct {
	isOver         bool
	result         float64
	unl            []string
	own            string
	absent         map[string]bool
	send           func(vote []any)
	faulty, quorum int
	votes          map[ballot]map[string]float64
	said           map[ballot]float64
	round, lock    int     // The lock is the last round in which this node has committed.
	start, unit    float64 // Round 0 begins with a quorum of numbers.
}

type ballot struct {
	kind  string
	round int
}

// A round lasts this many of its pauses.
const medianPauses = 4

func newMedian(value float64, unl []string, own string, absent map[string]bool, unit float64, send func([]any)) *median {
	m := &median{result: math.NaN(), unl: unl, own: own, absent: absent, send: send, lock: -1, start: math.Inf(1), unit: unit}
	m.faulty, m.votes, m.said = (len(unl)-1)/3, map[ballot]map[string]float64{}, map[ballot]float64{}
	m.quorum = len(unl) - m.faulty
	if math.IsNaN(value) || math.IsInf(value, 0) {
		send([]any{"value", 0, nil})
	} else {
		m.say("value", 0, value)
	}
	return m
}

func (m *median) silent() map[string]bool {
	silent := map[string]bool{}
	for _, node := range m.unl {
		if _, isHeard := m.votes[ballot{"value", 0}][node]; !isHeard {
			silent[node] = true
		}
	}
	return silent
}

// take records a validator's vote. The message is untrusted, and is ignored if it is malformed.
func (m *median) take(node string, message []byte) {
	var parts []any
	if json.Unmarshal(message, &parts) != nil || len(parts) != 3 {
		return
	}
	kind, _ := parts[0].(string)
	round, hasRound := parts[1].(float64)
	value, hasValue := parts[2].(float64)
	if !hasRound || round != math.Trunc(round) || math.Abs(round) > math.MaxInt32 {
		return
	}
	if parts[2] == nil && kind == "value" {
		value = math.NaN()
	} else if !hasValue {
		return
	} else if value == 0 {
		value = 0 // It may have been -0.
	}
	key := ballot{kind, int(round)}
	if m.votes[key] == nil {
		m.votes[key] = map[string]float64{}
	}
	if _, isKnown := m.votes[key][node]; !isKnown || kind == "low" || kind == "high" {
		m.votes[key][node] = value
	}
}

// step applies all rules. It returns the time of the next call, unless a vote comes before.
func (m *median) step(now float64) float64 {
	few, given := m.faulty+1, m.votes[ballot{"value", 0}]
	var values, accepted []float64
	for _, value := range given {
		if !math.IsNaN(value) {
			values = append(values, value)
		}
	}
	sort.Float64s(values)
	if len(values) >= m.quorum {
		m.start = math.Min(m.start, now)
	}
	for ; ; m.round, m.start = m.round+1, now {
		m.offer("leave", m.round, m.find("leave", m.round, few))
		if math.IsNaN(m.find("leave", m.round, m.quorum)) {
			break
		}
	}
	for each := 0; each <= m.round; each++ {
		m.offer("ready", each, m.find("echo", each, m.quorum))
		m.offer("ready", each, m.find("ready", each, few))
		accepted = append(accepted, m.find("ready", each, m.quorum))
		m.offer("done", 0, m.find("commit", each, m.quorum))
	}
	if m.offer("commit", m.round, accepted[m.round]) {
		m.lock = m.round
	}
	m.offer("done", 0, m.find("done", 0, few))
	m.result = m.find("done", 0, m.quorum)
	m.isOver = !math.IsNaN(m.result) || len(given)-len(values) >= m.quorum

	pause, isWaiting := float64(m.round+1)*m.unit, false
	paused, end := m.start+pause, m.start+medianPauses*pause
	for node := range m.silent() {
		isWaiting = isWaiting || !m.absent[node]
	}
	if m.round > 0 {
		m.followLeader(values, accepted, now >= paused)
	} else if len(values) >= m.quorum && (now >= paused || !isWaiting) {
		m.offer("echo", 0, middleOf(values))
	}
	switch {
	case now < paused:
		return paused
	case now < end:
		return end
	}
	m.offer("leave", m.round, 0)
	return math.Inf(1)
}

func (m *median) followLeader(values, accepted []float64, isPauseOver bool) {
	if len(values) >= m.quorum {
		m.say("low", 0, values[m.faulty])
		m.say("high", 0, values[len(values)-1-m.faulty])
	}
	leader := m.unl[(m.round-1)%len(m.unl)]
	if leader == m.own && isPauseOver {
		var choices []float64
		for _, value := range values {
			if m.countCovering(value) >= m.quorum {
				choices = append(choices, value)
			}
		}
		for _, value := range accepted {
			if !math.IsNaN(value) {
				choices = []float64{value}
			}
		}
		m.offer("propose", m.round, middleOf(choices))
	}
	proposal, isProposed := m.votes[ballot{"propose", m.round}][leader]
	isGood := m.lock < 0 && m.countCovering(proposal) > m.faulty
	for round, value := range accepted {
		isGood = isGood || (round >= m.lock && value == proposal)
	}
	if isProposed && isGood {
		m.offer("echo", m.round, proposal)
	}
}

func middleOf(sorted []float64) float64 {
	if len(sorted) == 0 {
		return math.NaN()
	}
	return sorted[(len(sorted)-1)/2]
}

// countCovering counts the validators whose ranges hold the value.
func (m *median) countCovering(value float64) (count int) {
	for node, low := range m.votes[ballot{"low", 0}] {
		if high, isKnown := m.votes[ballot{"high", 0}][node]; isKnown && low <= value && value <= high {
			count++
		}
	}
	return count
}

// find returns the number that at least `least` validators have said.
func (m *median) find(kind string, round, least int) float64 {
	counts := map[float64]int{}
	for _, value := range m.votes[ballot{kind, round}] {
		if counts[value]++; counts[value] == least {
			return value
		}
	}
	return math.NaN()
}

// offer sends a vote, unless there is no value or this node has already voted in this kind and round.
func (m *median) offer(kind string, round int, value float64) bool {
	if _, isSaid := m.said[ballot{kind, round}]; isSaid || math.IsNaN(value) {
		return false
	}
	m.say(kind, round, value)
	return true
}

func (m *median) say(kind string, round int, value float64) {
	if before, isSaid := m.said[ballot{kind, round}]; !isSaid || before != value {
		m.said[ballot{kind, round}] = value
		m.send([]any{kind, round, value})
	}
}
