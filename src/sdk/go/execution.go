// This file runs the contract's handler for one ledger or read: the migrations, the due jobs, each user's messages
// in the agreed order, and OnLedger. It also reports each request to the node before it runs, and logs the stacks of an
// execution that hangs.

package hp

import (
	"encoding/binary"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// Handler returns the answer to a request: a string, a []byte, or any other value as JSON. If it returns an error or
// panics, the request's changes of the State and of files are undone, and the ledger's other requests go on.
type Handler func(request *Request, ledger *Ledger) (any, error)

// loggedRequest names a request or a read in the log. The quote is printable ASCII, so that a user cannot forge a line.
type loggedRequest struct {
	user string
	message
	isRead bool
}

// This much of a message is quoted.
const quotedBytes = 80

func (r loggedRequest) String() string {
	kind, quote := "request", ""
	if r.isRead {
		kind = "read"
	} else if r.id != "" && r.id != "-" {
		kind += " " + r.id
	}
	for index, char := range []byte(r.payload) {
		if index == quotedBytes {
			quote += "..."
			break
		}
		if char < ' ' || char > '~' {
			quote += fmt.Sprintf(`\x%02x`, char)
		} else {
			quote += string(rune(char))
		}
	}
	return fmt.Sprintf("%s '%s' of user %s", kind, quote, r.user)
}

// The nodes send an input as this user when a job is due. Anybody can sign for it, so contracts never see it.
const clock = "580b76c9a9f5a21d3216cdef18e2015a6b4751994f0c18d5e9ffbefb04d5be71"

// Nodes and clients know this text, and report that the request had no effect.
const behindJobs = Refusal("not run, because scheduled jobs must run first: send it again")

func (l *Ledger) serveUser(user string, place int, input string, handle Handler, mayServe bool) {
	messages := []message{{id: "-", payload: input}}
	if !l.raw && l.State.readOnly {
		messages[0].payload = strings.TrimSuffix(input, "\n")
	} else if !l.raw {
		messages = splitMessages(input)
	}
	for index, m := range messages {
		failure := l.transact(loggedRequest{user, m, l.State.readOnly}, func() {
			if !mayServe {
				panic(behindJobs)
			}
			if reason := l.Party.marks.request(user, place, index); reason != "" {
				panic(Refusal(reason))
			}
			if m.refusal != "" {
				panic(m.refusal)
			}
			l.beginHandler()
			answer := must(handle(&Request{user, []byte(m.payload), m.payload, l.State.readOnly}, l))
			if err, failed := answer.(error); failed {
				panic(err)
			}
			if !l.write(user, m.quote+encode(m.id, answer, l.raw), answerEighths) {
				panic(Refusal("the answer is too large"))
			}
		})
		if failure != nil {
			l.write(user, m.quote+encode(m.id, failure, l.raw), errorEighths)
		}
	}
}

// Options are the options of ServeWith.
type Options struct {
	// Raw is for clients of the Hot Pocket prototype. It takes all of a user's input in a ledger as one message, and writes
	// the answer without a frame or line end.
	Raw bool
	// OnLedger runs after the requests of each execution, even if there were none. If it fails, its changes are undone.
	OnLedger func(ledger *Ledger) error
	// Migrations set up or change your data. Each runs once, before the requests of the first ledger whose program lists it.
	// A step is known by its function's name and its text in Source, so it cannot be a function literal. Add new ones at
	// the end, and never remove, rename or edit one. If a migration fails, the whole ledger fails.
	Migrations []func(ledger *Ledger) error
	// Jobs has the functions of the jobs that Ledger.Schedule names. Due jobs run before a ledger's requests. If one fails,
	// its changes are undone, and it is tried again every minute.
	Jobs map[string]func(job Job, ledger *Ledger) error
}

// Serve runs the contract: it calls handle for each message in the agreed order, and sends its result as the answer. In a
// resident program Serve does not return, so use Options.OnLedger for work that follows a ledger's requests.
func Serve(handle Handler) { ServeWith(handle, Options{}) }

// facts is what the node says about a ledger or a read.
type facts struct {
	Lcl, Pubkey string
	Time        int64 `json:",string"`
	UNL         []string
	ReadOnly    bool
	Order       []int // The agreed order of the users with input, as their places among the sorted keys.
	Events      any   // Present if the node takes events: their descriptor, or true for a resident program.
	// True if the node also takes events for named users.
	PrivateEvents int
	marks
}

// marks reports to the node which request is about to run, so that the node can blame the right one for a hang or a
// crash. protocols/retries.md of hp-p2p has the format.
type marks struct {
	Marks   int // The descriptor, or 0 where requests have no budget.
	Budget  int // In milliseconds.
	AllJobs int // 1 in a check or a dry run, where no later ledger would run the due jobs that this one leaves.
	Stopped []struct {
		User, Reason string
		First, Last  int64
	}
	// Present if the node undoes the files of refused requests: the notes of those that must not run again.
	Refusals   [][]byte
	last       []byte // Nil outside of the requests.
	notedBytes int
}

const markRequest, markWait, markEnd, markNextJob, markJobFunction, markJobError = 1, 2, 3, 5, 6, 7

const markCheckpoint = 12

// The node limits the size of the marks, so later notes of an execution lack their text.
const maxNotedBytes = 4 << 20

// refusal reports that the running request has failed, so that the node undoes any files that it has written itself.
func (m *marks) refusal(request, draws int, text string) {
	if m.notedBytes += len(text); m.notedBytes > maxNotedBytes {
		text = "the request was refused"
	}
	m.checkpoint(fmt.Appendf(nil, "%d %d %s", request, draws, text))
}

// checkpoint touches the marks, which shows the node where this one lies among the changes of files. Without a note, the
// request goes on.
func (m *marks) checkpoint(note []byte) {
	if m.Marks == 0 || m.Refusals == nil {
		return
	}
	mark := make([]byte, 12+(len(note)+11)/12*12)
	mark[1] = markCheckpoint
	binary.BigEndian.PutUint32(mark[4:], uint32(len(note)))
	copy(mark[12:], note)
	_ = syscall.Fchmod(m.Marks, 0o600) // Some file systems have no modes. The node notices that the touch is missing.
	must(syscall.Write(m.Marks, mark))
}

// request marks a message, and returns the reason if the nodes have agreed that it must not run.
func (m *marks) request(user string, place, index int) string {
	m.last = make([]byte, 12)
	binary.BigEndian.PutUint16(m.last[2:], uint16(place))
	binary.BigEndian.PutUint32(m.last[4:], uint32(index))
	m.write(markRequest)
	for _, each := range m.Stopped {
		if each.User == user && each.First <= int64(index) && int64(index) <= each.Last {
			return each.Reason
		}
	}
	return ""
}

// Where the indexes for scheduled jobs begin, which no real message has. protocols/jobs.md of hp-p2p has their meaning.
const jobRange = 1 << 27
const jobRun, jobDiffered, jobLimit, jobFunctions = 9 * jobRange, 10 * jobRange, 11 * jobRange, 12 * jobRange

// The largest prime below jobRange.
const jobNumbers = 134_217_689

// number is the same in each ledger that tries the run, so a stop that comes late hits no other job.
func (job scheduled) number() int64 { return numberOf(fmt.Sprint(job.name, " ", job.time)) }

func numberOf(text string) (number int64) {
	for _, each := range []byte(text) {
		number = (257*number + int64(each)) % jobNumbers
	}
	return number
}

// job marks a job's run as a message of the user at that place. The nodes retry a ledger only for a user with input.
func (m *marks) job(place int, job scheduled) {
	m.request("", place, int(jobRun+job.number()))
}

// stopOfJob returns the job's new status if the nodes have agreed that this run must not happen, and otherwise 0.
func (m *marks) stopOfJob(job scheduled) (status int) {
	for _, each := range m.Stopped {
		switch number := job.number(); {
		case each.Last == jobDiffered+number:
			return statusDiffered
		case each.Last == jobRun+number && strings.Contains(each.Reason, "budget"):
			status = statusTime
		case each.Last == jobRun+number:
			status = statusCrash
		}
	}
	return status
}

// jobLimit returns the most jobs that this execution may run, while the nodes look for one that has spoilt an earlier
// execution. Otherwise it returns 0.
func (m *marks) jobLimit() (least int64) {
	for _, each := range m.Stopped {
		if limit := each.Last - jobLimit; limit > 0 && limit < jobRange && (least == 0 || limit < least) {
			least = limit
		}
	}
	return least
}

// nextJob tells the node how long after this ledger's time the next job is due.
func (m *marks) nextJob(seconds int64) { m.tell(markNextJob, min(seconds, 1<<32-1)) }

// tell writes a mark that belongs to no request.
func (m *marks) tell(kind byte, value int64) {
	if m.Marks != 0 {
		mark := [12]byte{1: kind}
		binary.BigEndian.PutUint32(mark[4:], uint32(value))
		must(syscall.Write(m.Marks, mark[:]))
	}
}

// endRequests writes a mark even if no request has run, because the node waits for one if there are inputs.
func (m *marks) endRequests(hasInputs bool) {
	if hasInputs && m.last == nil {
		m.last = make([]byte, 12)
	}
	m.write(markEnd)
}

func (m *marks) write(kind byte) {
	if m == nil || m.Marks == 0 || m.last == nil {
		return
	}
	if kind == markWait {
		m.checkpoint(nil)
	}
	m.last[1] = kind
	must(syscall.Write(m.Marks, m.last))
	if kind == markEnd {
		m.last = nil
	}
}

func newLedger(given facts, users []string, store *tree, party *line, raw bool) *Ledger {
	l := &Ledger{Time: time.Unix(given.Time, 0).UTC(), Hash: given.Lcl, UNL: given.UNL, Node: given.Pubkey, Users: []string{}, allUsers: users}
	l.State = newState(given.ReadOnly, store, listKeyFiles())
	l.jobs = jobs{now: given.Time, readOnly: given.ReadOnly}
	l.Party = &PartyLine{isRead: given.ReadOnly, line: party, marks: &given.marks, own: given.Pubkey, unl: map[string]bool{}, inbox: map[string][]*PartyMessage{}}
	l.raw, l.mayEmit, l.outputs = raw, given.Events != nil, map[string][]byte{}
	l.mayEmitTo = given.PrivateEvents == 1
	l.notes = map[int]refusalNote{}
	for _, note := range given.Refusals {
		parts := strings.SplitN(string(note), " ", 3)
		l.notes[must(strconv.Atoi(parts[0]))] = refusalNote{must(strconv.Atoi(parts[1])), Refusal(parts[2])}
	}
	for _, node := range given.UNL {
		l.Party.unl[node] = true
	}
	l.order = given.Order
	for place, user := range users {
		if user != clock {
			l.Users, l.outputs[user] = append(l.Users, user), nil
		}
		if given.Order == nil {
			l.order = append(l.order, place)
		}
	}
	return l
}

// An execution that takes this long logs its stacks, because the node would kill it without any trace.
const stuckAfter = 5 * time.Second

// watch starts the watchdog, and returns a function that stops it. The period is shorter than the budget, so a request
// that uses up its budget is always logged.
func watch(budgetMs int) func() {
	period := stuckAfter
	if part := time.Duration(budgetMs) * time.Millisecond * 3 / 4; part > 0 && part < period {
		period = part
	}
	var isOver int32
	var log func()
	waited := period
	log = func() {
		if atomic.LoadInt32(&isOver) == 1 {
			return
		}
		stacks := make([]byte, 1<<16)
		fmt.Fprintf(os.Stderr, "the execution has run for %v, and is here:\n%s\n", waited, stacks[:runtime.Stack(stacks, true)])
		if waited += period; budgetMs > 0 {
			time.AfterFunc(period, log)
		}
	}
	first := time.AfterFunc(period, log)
	return func() {
		atomic.StoreInt32(&isOver, 1)
		first.Stop()
	}
}

// execute serves all requests and saves the state.
func (l *Ledger) execute(inputOf func(user string) string, handle Handler, options Options) {
	defer watch(l.Party.marks.Budget)()
	l.jobs.functions = options.Jobs
	if !l.migrate(options.Migrations) {
		handle = func(*Request, *Ledger) (any, error) {
			return nil, Refusal("the state is not migrated yet: read again after the next ledger")
		}
	}
	users := l.allUsers
	var senders []int
	var inputs []string
	ticks, hasRequests := "", false
	for _, place := range l.order {
		if input := inputOf(users[place]); input != "" || l.State.readOnly {
			senders, inputs = append(senders, place), append(inputs, input)
			if users[place] == clock {
				ticks = input
			} else {
				hasRequests = true
			}
		}
	}
	mayServe := l.State.readOnly || l.jobs.runDue(l, append(senders, 0)[0], ticks, hasRequests, options.OnLedger != nil)
	for index, place := range senders {
		if users[place] != clock {
			l.serveUser(users[place], place, inputs[index], handle, mayServe)
		}
	}
	l.Party.marks.endRequests(!l.State.readOnly && len(senders) > 0)
	if l.State.readOnly {
		return
	}
	if options.OnLedger != nil {
		if failure := l.transact("OnLedger", func() { check(options.OnLedger(l)) }); failure != nil {
			// The hash tells the node that no user has written this line.
			fmt.Fprintf(os.Stderr, "ledger %.16s: OnLedger is undone: %v\n", l.Hash, failure)
		}
	}
	l.State.save(l.jobs.now)
	l.jobs.finish(l)
}
