// This file has the schedule of a contract's jobs. It is part of the state, so a job takes effect exactly once. It must
// write the same bytes as ../node/jobs.ts, which explains the design.

package hp

import (
	"fmt"
	"os"
	"strings"
	"time"
)

// Job is one run of a scheduled job.
type Job struct {
	ID   string    // What follows the first slash in the job's name: "7" for "remind/7". It may be empty.
	Time time.Time // The time for which this run was scheduled. Ledger.Time may be later.
}

// A time in milliseconds, given by mistake, lies beyond maxSeconds.
const jobsDir, minute, maxSeconds = "state/hp-jobs/", 60, 100_000_000_000

// The pause of a job that has hung or crashed, and how many numbers the jobs' marks have.
const stoppedPause, jobNumbers = 10 * minute, 1_000_000

// jobs is the schedule as one execution sees it. An entry is a job's time, its interval or 0, and when it runs next.
type jobs struct {
	now                 int64
	readOnly, isRunning bool
	functions           map[string]func(Job, *Ledger) error
	opened              *State
}

// Schedule makes a job run once at a time, or repeatedly if every is not 0. The name, up to its first slash, chooses the
// function in Options.Jobs. It has the characters of a topic, and replaces a job of the same name.
//
// A repeated job first runs at the earliest of at, at + every and so on that lies after Ledger.Time. A zero at stands for the
// start of 1970, so that 24 hours mean midnight UTC. The interval is whole seconds, and at least a minute.
func (l *Ledger) Schedule(name string, at time.Time, every time.Duration) {
	l.State.checkInTime("Ledger.Schedule")
	if !isJobName(name) {
		panic(Refusal("a job's name must be 1 to 200 of the characters A-Z a-z 0-9 _ . / : -"))
	}
	j := &l.jobs
	j.functionOf(name)
	first, interval := at.Unix(), int64(every/time.Second)
	if at.IsZero() && every != 0 {
		first = 0
	}
	if first < 0 || first >= maxSeconds {
		panic(Refusal("a job needs an interval, or a time in whole seconds since 1970"))
	}
	if every != 0 && (interval < minute || every%time.Second != 0) {
		panic(Refusal("a job's interval must be whole seconds, and at least 60"))
	}
	if every != 0 && first <= j.now {
		first += ((j.now-first)/interval + 1) * interval
	}
	earliest := j.now
	// What a job schedules waits for a later ledger, or a job that schedules itself would fill this one.
	if j.isRunning {
		earliest++
	}
	j.put(name, first, interval, later(first, earliest))
}

// Unschedule removes a job, if it is scheduled.
func (l *Ledger) Unschedule(name string) {
	l.State.checkInTime("Ledger.Unschedule")
	l.jobs.remove(name)
}

func isJobName(name string) bool             { return len(name) <= 200 && topicPattern.MatchString(name) }
func dueKeyOf(due int64, name string) string { return fmt.Sprintf("due/%012d/%s", due, name) }

func later(a, b int64) int64 {
	if a > b {
		return a
	}
	return b
}

func (j *jobs) store() *State {
	if j.opened == nil {
		j.opened = newState(j.readOnly, newTree(jobsDir), &keyFiles{})
	}
	// The schedule is also kept between requests. The methods of Ledger check that their own call is in time.
	j.opened.isInRequest = true
	return j.opened
}

func (j *jobs) functionOf(name string) func(Job, *Ledger) error {
	kind, _, _ := strings.Cut(name, "/")
	if j.functions[kind] == nil {
		panic(Refusal("the contract has no function for the job " + name))
	}
	return j.functions[kind]
}

func (j *jobs) remove(name string) {
	var entry [3]int64
	if isJobName(name) && j.store().Get("job/"+name, &entry) {
		for _, key := range []string{"job/" + name, dueKeyOf(entry[2], name), "failed/" + name} {
			j.store().Delete(key)
		}
	}
}

func (j *jobs) put(name string, at, every, due int64) {
	j.remove(name)
	j.store().Set("job/"+name, [3]int64{at, every, due})
	j.store().Set(dueKeyOf(due, name), 0)
}

// runDue runs the jobs that are due, in the order of their times and then of their names.
// The senders are the places of the users with input.
func (j *jobs) runDue(l *Ledger, senders []int) {
	if j.opened == nil && !isThere(strings.TrimSuffix(jobsDir, "/")) {
		return
	}
	keys := j.dueKeys("", 1)
	if len(keys) == 0 {
		return
	}
	pace := [2]int64{int64(MaxJobs), 0}
	j.store().Get("pace", &pace)
	most, number := pace[0], pace[1]
	if stopped, isStopped := l.Party.marks.stoppedJobs(); isStopped {
		// Another number stems from before an execution that has dealt with the jobs since.
		if stopped == number {
			j.slowDown(most, number)
		}
		return
	}
	if l.Party.marks.IdleFailed == 1 {
		// No mark says that the jobs were the cause, so none is blamed before it has been tried alone.
		if most == 1 {
			j.slowDown(most, number)
		} else {
			j.setPace(1, number)
		}
		return
	}
	if len(senders) > 0 {
		l.Party.marks.jobs(senders[0], number)
	}
	j.isRunning = true
	for count := int64(0); count < most && len(keys) > 0; count++ {
		name, at, every, due := j.entryOf(keys[0])
		failure := l.transact("a job", func() {
			// The schedule moves on first, so that the job can replace or remove itself.
			if every == 0 {
				j.remove(name)
			} else {
				j.put(name, at+every, every, later(at+every, due))
			}
			_, id, _ := strings.Cut(name, "/")
			check(j.functionOf(name)(Job{id, time.Unix(at, 0).UTC()}, l))
		})
		if failure != nil {
			j.postpone(keys[0], minute, failure)
		}
		// No job is ever put before the last key, so the next scan need not pass the deleted ones again.
		keys = j.dueKeys(keys[0].Key, 1)
	}
	j.isRunning = false
	if most *= 2; len(keys) == 0 || most > int64(MaxJobs) {
		most = int64(MaxJobs)
	}
	j.setPace(most, number)
}

// slowDown follows an execution that the jobs have failed. If it has run only one, that job is the cause.
func (j *jobs) slowDown(most, number int64) {
	keys := j.dueKeys("", 2)
	_, at, every, _ := j.entryOf(keys[0])
	isBehind := every != 0 && at+every <= j.now
	if most == 1 || (len(keys) == 1 && !isBehind) {
		j.postpone(keys[0], stoppedPause, Refusal("it took longer than its budget, or crashed the program"))
	}
	j.setPace(1, number)
}

func (j *jobs) dueKeys(from string, limit int) []Entry {
	entries, _ := j.store().Range(Range{Prefix: "due/", From: from, To: dueKeyOf(j.now+1, ""), Limit: limit})
	return entries
}

func (j *jobs) entryOf(dueKey Entry) (name string, at, every, due int64) {
	name = dueKey.Key[len(dueKeyOf(0, "")):]
	var entry [3]int64
	j.store().Get("job/"+name, &entry)
	return name, entry[0], entry[1], entry[2]
}

func (j *jobs) postpone(dueKey Entry, pause int64, failure error) {
	name, at, every, _ := j.entryOf(dueKey)
	j.put(name, at, every, j.now+pause)
	j.store().Set("failed/"+name, pause)
	j.endRequest(true)
	fmt.Fprintf(os.Stderr, "job %s is undone: %v\n", name, failure)
}

func (j *jobs) setPace(most, lastNumber int64) {
	j.store().Set("pace", [2]int64{most, (lastNumber + 1) % jobNumbers})
	j.endRequest(true)
}

func (j *jobs) endRequest(isKept bool) {
	if j.opened != nil {
		j.opened.endRequest(isKept)
	}
}

// finish saves the schedule, and warns of a failed job. `status` shows only what the last execution has printed, so each
// one repeats the warning until the job has succeeded.
func (j *jobs) finish(ledgerHash string) {
	if j.opened == nil {
		return
	}
	if entries, next := j.store().Range(Range{Prefix: "failed/", Limit: 1}); len(entries) > 0 {
		name, others := strings.TrimPrefix(entries[0].Key, "failed/"), ""
		if next != "" {
			others = ", as have others"
		}
		pause, interval := 0, "minute"
		if j.store().Get(entries[0].Key, &pause); pause == stoppedPause {
			interval = "ten minutes"
		}
		fmt.Fprintf(os.Stderr, "ledger %.16s: job %s has failed%s, and is tried again every %s\n", ledgerHash, name, others, interval)
	}
	j.opened.save(j.now)
}
