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

// The pause of a job that the nodes have stopped, and the most such jobs in one execution.
const stoppedPause, maxStops = 10 * minute, 2

// The most steps with which one execution passes over paused jobs.
const maxSkips = 5000

// A time within the first ten years of the epoch was meant as a delay, unless a test has set the clock that far back.
const maxDelay = 3650 * 86400

// The values of a key "due/". A follow-up is a job that another job has scheduled for its own time.
const (
	statusWaiting = iota
	statusFollowUp
	statusError
	statusTime
	statusCrash
	statusDiffered
)

var jobFailures = map[int]string{
	statusError:    "it ended with an error",
	statusTime:     "it took longer than its budget",
	statusCrash:    "it crashed the program or broke a limit",
	statusDiffered: "it is not deterministic",
}

// scheduled is a job in the schedule. The job is told its time, and runs next when it is due. Every is 0 for none.
type scheduled struct {
	name             string
	time, every, due int64
	status           int
}

func (job scheduled) kind() string {
	kind, _, _ := strings.Cut(job.name, "/")
	return kind
}

// jobs is the schedule as one execution sees it.
type jobs struct {
	now            int64
	readOnly       bool
	hasRun, isDone bool // This execution has run a job, and has left none due.
	running        *scheduled
	functions      map[string]func(Job, *Ledger) error
	opened         *State
	from           string // No key "due/" lies before this one, so a scan need not pass the deleted ones again.
	// All jobs that are due before skippedDue are paused, at least until resume. Both are 0 if none is.
	resume, skippedDue int64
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
	if every == 0 && first > 0 && first < maxDelay && j.now >= 2*maxDelay {
		panic(Refusal("a job's time counts from 1970, and is no delay: add the ledger's time to it"))
	}
	if every != 0 && first <= j.now {
		first += ((j.now-first)/interval + 1) * interval
	}
	due, status := j.placeOf(name, first)
	j.put(scheduled{name, first, interval, due, status})
}

// placeOf returns when the job is due, and its status. Jobs must not keep each other due for ever.
func (j *jobs) placeOf(name string, at int64) (due int64, status int) {
	switch running := j.running; {
	case running == nil:
		return max(at, j.now), statusWaiting
	case at > running.due || (name == running.name && at >= running.time+minute):
		return max(at, running.due), statusWaiting
	case name != running.name && running.status != statusFollowUp:
		return running.due, statusFollowUp
	}
	return j.now + 1, statusWaiting
}

// Unschedule removes a job, if it is scheduled.
func (l *Ledger) Unschedule(name string) {
	l.State.checkInTime("Ledger.Unschedule")
	l.jobs.remove(name)
}

func isJobName(name string) bool             { return len(name) <= 200 && topicPattern.MatchString(name) }
func dueKeyOf(due int64, name string) string { return fmt.Sprintf("due/%012d/%s", due, name) }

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
		for _, key := range []string{"job/" + name, dueKeyOf(entry[2], name), "failed/" + name, "skip-missed/" + name} {
			j.store().Delete(key)
		}
	}
}

func (j *jobs) put(job scheduled) {
	key := dueKeyOf(job.due, job.name)
	j.remove(job.name)
	j.store().Set("job/"+job.name, [3]int64{job.time, job.every, job.due})
	j.store().Set(key, job.status)
	if key < j.from {
		j.from = key
	}
}

func (j *jobs) find(name string) scheduled {
	var entry [3]int64
	j.store().Get("job/"+name, &entry)
	job := scheduled{name, entry[0], entry[1], entry[2], statusWaiting}
	j.store().Get(dueKeyOf(job.due, name), &job.status)
	return job
}

// first returns the job that runs next, if there is one.
func (j *jobs) first() (scheduled, bool) {
	if j.opened == nil && !isThere(strings.TrimSuffix(jobsDir, "/")) {
		return scheduled{}, false
	}
	entries, _ := j.store().Range(Range{Prefix: "due/", From: j.from, Limit: 1})
	if len(entries) == 0 {
		return scheduled{}, false
	}
	return j.find(entries[0].Key[len(dueKeyOf(0, "")):]), true
}

// runDue runs the jobs that are due, and returns whether the ledger's requests may run after them. The sender is the
// place of the user under whom the jobs are marked, and ticks is the input of the clock.
func (j *jobs) runDue(l *Ledger, sender int, ticks string, hasRequests, hasOnLedger bool) bool {
	_, isFound := j.first()
	hadBacklog := false
	if j.opened != nil {
		j.opened.Get("backlog", &hadBacklog)
	}
	if !isFound && !hadBacklog {
		return true
	}
	var stored [2]int64
	if j.store().Get("skipped", &stored) && stored[0] > j.now {
		j.resume, j.skippedDue, j.from = stored[0], stored[1], dueKeyOf(stored[1], "")
	}
	pace, most := newJobPace(l.Party.marks, ticks), int(MaxJobs)
	if limit := l.Party.marks.jobLimit(); limit > 0 {
		most = int(limit)
	}
	// Jobs that fall due together share a ledger if they are sure to fit. OnLedger would run between the parts, so a
	// program that has it risks one execution that takes too long. What a ledger has left over goes by the estimates.
	together := most
	if !hasOnLedger {
		together = int(min(int64(most), safeMs/pace.budgetMs))
	}
	// A limit from the nodes says that the jobs have been tried together, and have spoilt that execution.
	isFirstTry := !hadBacklog && l.Party.marks.jobLimit() == 0
	if isFirstTry && together > 0 && !j.hasMoreDueThan(together) {
		pace.granted = together
	}
	isThrough := j.runInOrder(l, sender, pace, most, hasRequests)
	if hasBacklog := !isThrough || j.resume != 0; hasBacklog != hadBacklog {
		if hasBacklog {
			j.store().Set("backlog", true)
		} else {
			j.store().Delete("backlog")
		}
		j.endRequest(true)
	}
	if skipped := [2]int64{j.resume, j.skippedDue}; skipped != stored {
		if j.resume == 0 {
			j.store().Delete("skipped")
		} else {
			j.store().Set("skipped", skipped)
		}
		j.endRequest(true)
	}
	j.isDone = isThrough && j.hasRun
	// The nodes set a limit to learn whether jobs have spoilt an execution, which a request beside them would obscure.
	return isThrough && (l.Party.marks.jobLimit() == 0 || !j.hasRun)
}

// runInOrder returns false if due jobs are left for a later ledger.
func (j *jobs) runInOrder(l *Ledger, sender int, pace *jobPace, most int, hasRequests bool) bool {
	count, stops, skips := 0, 0, 0
	for job, isFound := j.first(); isFound && job.due <= j.now; job, isFound = j.first() {
		l.Party.marks.tell(markJobFunction, jobFunctions+numberOf(job.kind()))
		var until int64
		if j.store().Get("paused/"+job.kind(), &until) && until > j.now {
			if skips++; skips > maxSkips && job.due != j.skippedDue {
				return false
			}
			j.skip(job, until)
			continue
		}
		// In outputs that are this full, a healthy job might fail for lack of room.
		isHalfFull := 2*l.eventCount > MaxEvents || 2*len(l.events) > MaxAllEventBytes || 2*l.outputBytes > MaxOutputBytes
		if count >= most || stops >= maxStops || isHalfFull {
			return false
		}
		if pace.isFull() {
			// A mere estimate is no reason to refuse requests.
			if !hasRequests || j.hasMoreDueThan(most-count) {
				return false
			}
			pace.isOn = false
		}
		count++
		j.from = dueKeyOf(job.due, job.name)
		var lastStop int64
		if status := l.Party.marks.stopOfJob(job); status != 0 {
			stops++
			// The next job may be bad too, and would get the work before this one discarded once more.
			pace.fill()
			j.countFault(job, true, pace)
			j.store().Set("stopped", j.now)
			j.fail(job, status, stoppedPause)
			fmt.Fprintf(os.Stderr, "job %s is undone: %s\n", job.name, jobFailures[status])
		} else if job.status > statusError && j.store().Get("stopped", &lastStop) && j.now < lastStop+minute {
			// Many such jobs would otherwise leave no time for anything else.
			j.fail(job, job.status, minute)
		} else {
			l.Party.marks.job(sender, job)
			j.run(l, job, pace)
			j.hasRun = true
		}
	}
	return true
}

// skip passes over all jobs of a paused function that are due in the same second as this one.
func (j *jobs) skip(job scheduled, until int64) {
	// "0" follows the slash, and "-" is the first character that a name may have.
	if j.from = dueKeyOf(job.due, job.kind()+"0"); job.name == job.kind() {
		j.from = dueKeyOf(job.due, job.name+"-")
	}
	if j.resume == 0 || until < j.resume {
		j.resume = until
	}
	j.skippedDue = job.due
}

func (j *jobs) hasMoreDueThan(limit int) bool {
	_, next := j.store().Range(Range{Prefix: "due/", From: j.from, To: dueKeyOf(j.now+1, ""), Limit: limit})
	return next != ""
}

func (j *jobs) run(l *Ledger, job scheduled, pace *jobPace) {
	estimate := pace.estimateOf(job.kind())
	pace.used += estimate.share
	pace.granted--
	if job.status > statusError {
		// Stopped jobs come back together each minute, and a fault that shows only at the end would cost all their work.
		pace.granted = 0
	}
	j.running = &job
	failure := l.transact("job "+job.name, func() {
		// The schedule moves on first, so that the job can replace or remove itself.
		if next := job.time + job.every; job.every == 0 {
			j.remove(job.name)
		} else {
			j.put(scheduled{job.name, next, job.every, max(next, job.due), statusWaiting})
		}
		l.beginHandler()
		_, id, _ := strings.Cut(job.name, "/")
		check(j.functionOf(job.name)(Job{id, time.Unix(job.time, 0).UTC()}, l))
	})
	j.running = nil
	if failure != nil {
		l.Party.marks.tell(markJobError, jobFunctions)
		if estimate.errorMs == 0 {
			pace.fill() // The next tick will say what this error has cost.
		}
		j.countFault(job, false, pace)
		j.fail(job, statusError, minute)
		fmt.Fprintf(os.Stderr, "job %s is undone: %v\n", job.name, failure)
	}
}

func (j *jobs) fail(job scheduled, status int, pause int64) {
	j.put(scheduled{job.name, job.time, job.every, j.now + pause, status})
	interval := stoppedPause
	if status == statusError {
		interval = minute
	}
	j.store().Set("failed/"+job.name, interval)
	j.endRequest(true)
}

func (j *jobs) endRequest(isKept bool) {
	if j.opened != nil {
		j.opened.endRequest(isKept)
	}
}

// finish saves the schedule, tells the node when it needs the next ledger, and warns of a failed job. `status` shows only
// what the last execution has printed, so each one repeats the warning until the job has succeeded.
func (j *jobs) finish(l *Ledger) {
	job, isFound := j.first()
	if j.resume != 0 && (!isFound || j.resume < job.due) {
		job.due, isFound = j.resume, true
	}
	if isFound && j.isDone {
		// An OnLedger that always schedules a job for now must not ask for ledgers without a pause.
		l.Party.marks.nextJob(max(1, job.due-j.now))
	} else if isFound {
		l.Party.marks.nextJob(max(0, job.due-j.now))
	}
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
		fmt.Fprintf(os.Stderr, "ledger %.16s: job %s has failed%s, and is tried again every %s\n", l.Hash, name, others, interval)
		if cause := jobFailures[j.find(name).status]; cause != "" {
			fmt.Fprintf(os.Stderr, "ledger %.16s: the cause: %s\n", l.Hash, cause)
		}
	}
	j.opened.save(j.now)
}
