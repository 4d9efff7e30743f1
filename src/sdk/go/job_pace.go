// This file says when a ledger has run enough jobs, by the validators' estimates, and pauses a faulty job function.
// ../node/job-pace.ts and ../node/job-breaker.ts explain the design.

package hp

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// A run's share of a ledger counts in these parts.
const wholeLedger = 10_000

// Four runs with the short budget fit into the default limit of an execution.
const usualBudgetMs, shortBudgetMs = 2000, 7500

// Runs whose budgets add up to this fit into that limit too, with time left for the program's start.
const safeMs = 25_000

// jobEstimate has a run's share, and the time of one that ends with an error, which is 0 if none was measured.
type jobEstimate struct{ share, errorMs int64 }

type jobPace struct {
	ticks          []string
	estimates      map[string]jobEstimate
	budgetMs, used int64
	granted        int // So many more runs happen whatever their shares are.
	isOn           bool
}

// newJobPace takes what the clock has sent in this ledger.
func newJobPace(m *marks, input string) *jobPace {
	p := &jobPace{estimates: map[string]jobEstimate{}, budgetMs: int64(m.Budget)}
	if p.budgetMs == 0 {
		p.budgetMs = usualBudgetMs
	}
	for _, line := range strings.Split(input, "\n") {
		if strings.HasPrefix(line, "pace") {
			p.ticks = append(p.ticks, line)
		}
	}
	// Stored ledgers may have ticks without measurements, which would never allow more than the first few runs.
	p.isOn = len(p.ticks) > 0 || (input == "" && m.Marks != 0 && m.AllJobs == 0)
	return p
}

func (p *jobPace) isFull() bool {
	return p.isOn && p.used >= wholeLedger && p.granted <= 0
}

// fill leaves all further jobs to the next ledger.
func (p *jobPace) fill() {
	p.used, p.granted = wholeLedger, 0
}

func (p *jobPace) estimateOf(kind string) jobEstimate {
	if known, isKnown := p.estimates[kind]; isKnown {
		return known
	}
	unmeasured := jobEstimate{wholeLedger / 4, 0}
	if p.budgetMs > shortBudgetMs {
		unmeasured.share = wholeLedger
	}
	lowest, pattern := unmeasured, regexp.MustCompile(fmt.Sprintf(" %d:([0-9]{1,5}):([0-9]{1,6})", numberOf(kind)))
	for index, tick := range p.ticks {
		given := unmeasured
		if found := pattern.FindStringSubmatch(tick); found != nil {
			given = jobEstimate{must(strconv.ParseInt(found[1], 10, 64)), must(strconv.ParseInt(found[2], 10, 64))}
		}
		if index == 0 {
			lowest = given
		}
		// One tick alone must not make the time 0.
		errorMs := max(min(lowest.errorMs, given.errorMs), min(1, lowest.errorMs+given.errorMs))
		lowest = jobEstimate{min(lowest.share, given.share), errorMs}
	}
	p.estimates[kind] = lowest
	return lowest
}

// countFault pauses a function whose failures have cost two budgets.
func (j *jobs) countFault(job scheduled, isStop bool, p *jobPace) {
	var known [3]int64
	j.store().Get("faults/"+job.kind(), &known)
	since, stops, failures := known[0], known[1], known[2]
	if j.now >= since+max(minute, 2*p.budgetMs/1000) {
		since, stops, failures = j.now, 0, 0
	}
	if isStop {
		stops++
	} else {
		failures++
	}
	isRepeated := isStop && job.status > statusError
	if stops*p.budgetMs+2*failures*p.estimateOf(job.kind()).errorMs >= 2*p.budgetMs && !isRepeated {
		since, stops, failures = j.now+minute, min(stops, 1), 0
		j.store().Set("paused/"+job.kind(), since)
	}
	j.store().Set("faults/"+job.kind(), [3]int64{since, stops, failures})
}
