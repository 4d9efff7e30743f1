/**
 * The numbers and texts by which nodes and contract libraries speak of scheduled jobs. A job has no sender, so it borrows
 * the place of a message: its mark and its stop name a user with input, and an index that no real message has. The
 * libraries have copies of these values. protocols/jobs.md has the rules.
 */
import type { PublicKey } from './ids.ts'

/** The user who sends the ticks. Its secret key is public, so contracts never see what it sends. */
export const CLOCK_KEY: PublicKey = '580b76c9a9f5a21d3216cdef18e2015a6b4751994f0c18d5e9ffbefb04d5be71'

/** The folder of the state in which the libraries keep the schedule. */
export const SCHEDULE_FOLDER = 'hp-jobs'

const FIRST_INDEX = 2 ** 30
const RANGE = 2 ** 27

/** Where each range of indexes begins. The library of release 0.5 marks all its jobs as one, below `run`. */
export const JOB_INDEXES = {
  /** Plus the number of one run of a job. */
  run: FIRST_INDEX + RANGE,
  /** Only in a stop: plus the number of a run that is not deterministic. */
  differed: FIRST_INDEX + 2 * RANGE,
  /** Only in a stop: plus the most jobs that the execution may run, with no request beside them. */
  limit: FIRST_INDEX + 3 * RANGE,
  /** Only in a mark: plus the number of a job's function. */
  function: FIRST_INDEX + 4 * RANGE
}

export const isInJobRange = (range: keyof typeof JOB_INDEXES, index: number): boolean =>
  index >= JOB_INDEXES[range] && index < JOB_INDEXES[range] + RANGE

/** Consensus treats such an index like any other, but its user is not to blame for it. */
export const standsForJobs = ({ index }: { index: number }): boolean => index >= FIRST_INDEX

/** The error with which a library answers all requests of an execution that has left due jobs for later. */
export const BEHIND_JOBS = 'not run, because scheduled jobs must run first: send it again'

/** Why a node keeps its users' requests waiting. */
export const JOBS_RUNNING = 'the network is working through scheduled jobs, which must run before requests'

/** What the jobs of one function have cost in one execution. The times are sums of samples. */
export interface JobCost {
  runs: number
  ms: number
  /** The runs that have ended with an error, and their part of the time. */
  errors: number
  errorMs: number
}

/** What a program's marks say about its jobs. It is this node's observation, and no part of any result. */
export interface JobReport {
  /** How many jobs the execution has begun. */
  ran: number
  /** By the number of each function that had a due job. The library of release 0.6 names none. */
  costs?: ReadonlyMap<number, JobCost>
  /** When the next job is due, in ms since the epoch. Absent if none is scheduled, or the execution did not get that far. */
  nextMs?: number
}
