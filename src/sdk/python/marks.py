"""Reports to the node which request is running, by writing a 12-byte "mark" before each one.

If the program hangs or crashes, the last mark names the suspect. Once the validators have agreed on it, the ledger's
inputs run again, and that request is listed in `stopped` and refused. protocols/retries.md has the format.
"""

import faulthandler
import json
import os


class _Marks:
    REQUEST, WAIT, END, NEXT_JOB, JOB_FUNCTION, JOB_ERROR = 1, 2, 3, 5, 6, 7
    # The kinds that say what has become of a validator's values in `party.collect`, and that a call has timed out.
    PARTY_KINDS = {"accepted": 8, "rejected": 9, "silent": 10, "timeout": 11}
    # Where the indexes for scheduled jobs begin, which no real message has. protocols/jobs.md has their meaning.
    JOB_RANGE = 2**27
    JOB_RUN, JOB_DIFFERED, JOB_LIMIT, JOB_FUNCTIONS = 9 * JOB_RANGE, 10 * JOB_RANGE, 11 * JOB_RANGE, 12 * JOB_RANGE
    JOB_NUMBERS = 134_217_689  # The largest prime below JOB_RANGE.
    STUCK_SECONDS = 5
    CHECKPOINT = 12
    NOTED_TEXT_BYTES_MAX = 4 * 2**20  # The node limits the size of the marks, so later notes of an execution lack their text.

    def __init__(self, facts: dict) -> None:
        self._fd, self._stopped = facts.get("marks"), facts.get("stopped", ())
        self.budget_seconds: float = facts.get("budget", 0) / 1000
        self.job_budget_ms: int = facts.get("budget", 2000)
        # In a test, a check or a dry run, no later ledger would run the due jobs that this one leaves.
        self.expects_ticks = self._fd is not None and not facts.get("allJobs")
        self._request: bytes | None = None
        self.is_watched = False
        self._has_checkpoints = "refusals" in facts
        self._noted_bytes = 0
        # By request, the refusals of this execution's earlier runs whose files the node has undone.
        self.notes: dict[int, tuple[int, str]] = {}
        for encoded in facts.get("refusals", ()):
            import binascii

            request, draws, text = json.loads(binascii.a2b_base64(encoded))
            self.notes[request] = draws, text

    def watch(self, is_on: bool) -> None:
        """While this is on, an execution that takes long logs its stack, because the node would kill it without any trace."""
        if is_on:
            # The period is shorter than the budget, so the stack is logged before the node steps in.
            budget = self.budget_seconds
            faulthandler.dump_traceback_later(min(self.STUCK_SECONDS, 0.75 * (budget or 60)), repeat=budget > 0, file=2)
        elif self.is_watched:
            faulthandler.cancel_dump_traceback_later()
        self.is_watched = is_on

    def request(self, user: str, place: int, index: int) -> str | None:
        """Marks a message, and returns the reason if the nodes have agreed that it must not run."""
        if self._fd is None:
            return None
        self._request = ((place << 32 | index) << 32).to_bytes(10, "big")
        os.write(self._fd, _REQUEST_MARK + self._request)
        for each in self._stopped:
            if each["user"] == user and each["first"] <= index <= each["last"]:
                return each["reason"]
        return None

    @classmethod
    def number_of(cls, text: str) -> int:
        number = 0
        for byte in text.encode():
            number = (257 * number + byte) % cls.JOB_NUMBERS
        return number

    def _number_of_run(self, name: str, time: int) -> int:
        """A run has the same number in each ledger that tries it, so a stop that comes late hits no other job."""
        return self.number_of(f"{name} {time}")

    def job(self, place: int, name: str, time: int) -> None:
        """Marks a job's run as a message of the user at `place`. The nodes retry a ledger only for a user with input."""
        self._request = ((place << 32 | self.JOB_RUN + self._number_of_run(name, time)) << 32).to_bytes(10, "big")
        self.write(self.REQUEST)

    def stop_of_job(self, name: str, time: int) -> str | None:
        """Returns the cause if the nodes have agreed that this run must not happen."""
        if not self._stopped:
            return None
        reasons, number = {each["last"]: each["reason"] for each in self._stopped}, self._number_of_run(name, time)
        if self.JOB_DIFFERED + number in reasons:
            return "differed"
        reason = reasons.get(self.JOB_RUN + number)
        return reason and ("time" if "budget" in reason else "crash")

    def job_limit(self) -> int | None:
        """The most jobs that this execution may run, while the nodes look for one that has spoilt an earlier execution."""
        limits = (each["last"] - self.JOB_LIMIT for each in self._stopped)
        return min((limit for limit in limits if 0 < limit < self.JOB_RANGE), default=None)

    def next_job(self, seconds: int) -> None:
        """Tells the node how long after this ledger's time the next job is due."""
        self._tell(self.NEXT_JOB, min(seconds, 2**32 - 1))

    def job_function(self, kind: str) -> None:
        """Names the function whose job is next, so that the node can measure each function."""
        self._tell(self.JOB_FUNCTION, self.JOB_FUNCTIONS + self.number_of(kind))

    def job_error(self) -> None:
        """Says that the last job has ended with an error."""
        self._tell(self.JOB_ERROR, self.JOB_FUNCTIONS)

    def party(self, kind: str, place: int = 0) -> None:
        """`place` is the validator's index among the sorted keys."""
        self._tell(self.PARTY_KINDS[kind], place)

    def refusal(self, request: int, draws: int, text: str) -> None:
        """Reports that the running request has failed, so that the node undoes any files that it has written itself."""
        note = f"[{request},{draws},{json.dumps(text)}]"
        self._noted_bytes += len(note)
        if self._noted_bytes > self.NOTED_TEXT_BYTES_MAX:
            note = f'[{request},{draws},"the request was refused"]'
        self._checkpoint(note.encode())

    def _checkpoint(self, note: bytes) -> None:
        """The touch shows the node where this mark lies among the changes of files. Without a note, the request goes on."""
        if self._has_checkpoints and self._fd is not None:
            try:
                os.fchmod(self._fd, 0o600)
            except OSError:
                pass  # Some file systems have no modes. The node notices that the touch is missing.
            mark = (self.CHECKPOINT << 80 | 1 << 64 | len(note) << 32).to_bytes(12, "big")
            os.write(self._fd, mark + note + bytes(-len(note) % 12))

    def _tell(self, kind: int, value: int) -> None:
        """Writes a mark that belongs to no request."""
        if self._fd is not None:
            os.write(self._fd, (kind << 80 | value << 32).to_bytes(12, "big"))

    def end_requests(self, has_inputs: bool) -> None:
        """With inputs, the node waits for a mark, even if no request has run."""
        if has_inputs and self._request is None:
            self._request = bytes(10)
        self.write(self.END)

    def write(self, kind: int) -> None:
        """Writes nothing outside of the requests."""
        if self._fd is not None and self._request is not None:
            if kind == self.WAIT:
                self._checkpoint(b"")
            os.write(self._fd, bytes((0, kind)) + self._request)
        if kind == self.END:
            self._request = None


_REQUEST_MARK = bytes((0, _Marks.REQUEST))
