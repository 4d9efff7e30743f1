/*
 * Logical time, which the agreed world has from its second revision on.
 *
 * The problem: a program must see the same times on a fast and on a slow machine, yet its sleeps, timers and loops that wait
 * for the clock must work. So the tracer runs it like a discrete-event simulation, in which computing takes no time:
 *
 *   logical-clock.c   keeps the wall clock and the monotonic clock, and has all rules by which they move.
 *   waits.c           takes the timeout out of each waiting call, and turns it into a timer of the tracer.
 *   timers.c          ends the earliest of those waits once the program is idle, and moves the clocks to its deadline.
 *   idle.c            finds out whether the program is idle: all its threads sleep, and the adapter has nothing for it.
 *   alarms.c          follows the few timers that the kernel must run, because they send signals or fill descriptors.
 *
 * The invariant: real time decides when something happens, but never which time the program sees then. A background timer
 * of a busy program does not run out, however long the work takes. The exceptions are alarms.c, and a thread that spins on the
 * monotonic clock (clock.c).
 */
#pragma once

#include "tracer/world.h"

#define NEVER __LONG_MAX__
#define GO_MONITOR_NAP_NS 20000

/* logical-clock.c. Only `count_read` counts as a read by the program. */

long wall_time(void);
long wall_time_without_reads(void);
long monotonic_time(void);
/* The monotonic time since the program's start. It also stands for the processor time that the program has used. */
long running_time(void);
long count_read(struct task *task, int clock);

/* Returns the time of day that a new program's clocks must begin after. */
long latest_time(void);

/* Whether the thread's naps will move the monotonic clock at its next read. */
int has_napped_for_lump(struct task *task);

/* Whether the thread has read the monotonic clock so often that it probably waits for another thread's timer. */
int spins_in_vain(struct task *task);

/* Returns how long it is until a deadline on either clock. */
long time_until(long deadline_ns);

/* Returns the monotonic time at which a wait of this length ends. */
long deadline_after(long length_ns);

/* Moves both clocks, unless the monotonic clock has reached this time already. */
void advance_to(long deadline_ns);

void move_wall_clock(long step_ns);

void note_nap(struct task *task, long length_ns);

/* These follow the adapter's orders. */
void begin_logical_clock(void);
void enter_logical_clock(void);
void end_request(void);
void leave_request(void);
void forget_lead(void);
void hold_wall_clock(long time_ns);
void reach_horizon(void);
/* These two return the monotonic time up to which timers are to run. */
long catch_up(long time_ns);
long extend_horizon(long length_ns);

/* clock.c */

/* A read by the program. Alarms that have rung move the clocks first, and waits that the read has overtaken end. */
long read_logical_clock(struct task *task, int clock);

/* waits.c */

int is_timed_wait(struct task *task);

enum verdict before_wait(struct task *task);

void after_wait(struct task *task, long result);

/* timers.c */

/* Does what is due, and returns the real time for which there is nothing to do, or NEVER. */
long run_timers(void);

void set_timer(struct task *task, long deadline_ns);

/* Decides whether timers run out by themselves. Otherwise only `run_timers_until` runs them. */
void let_timers_run(int is_allowed);

/* Runs the timers up to a monotonic time. Returns HOLD if the adapter must wait for that. */
enum verdict run_timers_until(long horizon_ns, long patience_ns, struct task *adapter);

/* Returns how long an idle program will surely stay so by itself, or NEVER. Asking changes nothing that the program sees. */
long calm_time(void);

/* Ends all waits whose deadlines have passed, although the program is busy. */
void wake_overdue(void);

/* Ends the first of those waits if all other threads sleep. A thread that polls may never nap long enough for `is_idle`. */
void wake_for_nap(struct task *napper);

/* Holds back a call that asks whether a child has ended, until the answer no longer depends on speed. */
enum verdict hold_poll(struct task *task);

void note_thread_end(void);

/* idle.c */

/* Whether all sockets that /proc lists are the contract's. The adapter says so when it chooses the revision. */
extern int has_own_network;

/*
 * @param awaits_naps whether a thread that takes one nap after another counts as busy for a while
 * @param awaits_packets whether to look for packets on the loopback, which is slow
 */
int is_idle(int includes_adapter, int awaits_naps, int awaits_packets);

/* Whether a thread other than this one is running, and not merely between two naps. */
int has_other_work(struct task *task);

/* Whether a thread may go on although no timer of the tracer runs out. */
int has_untimed_work(void);

/* Gives up on the threads that are running now. */
void ignore_busy_threads(void);

/* alarms.c */

enum verdict before_alarm(struct task *task);

/* Moves the clocks to the deadlines of the alarms that have rung. */
void follow_alarms(void);

int may_alarm_ring(void);

/* Forgets all alarms, and decides whether new ones count. */
void reset_alarms(int are_followed);
