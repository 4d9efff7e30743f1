import { expect, it, onTestFinished, vi } from 'vitest'
import { JobNotices } from '../../../../../src/engine/replication/inputs/job-notices.ts'

it('tells each user once who waits for a backlog of jobs, and nobody after it', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const waiting = ['ann']
  const notify = vi.fn()
  const jobClock = { hasBacklog: true }
  const users = { server: { notify }, pending: { senders: () => waiting } }
  new JobNotices({ users, jobClock, signal: new AbortController().signal }).ledgerClosed()
  vi.advanceTimersByTime(5000)
  waiting.push('bob')
  vi.advanceTimersByTime(1000)
  jobClock.hasBacklog = false
  waiting.push('eve')
  vi.runAllTimers()
  expect(notify.mock.calls).toMatchObject(['ann', 'bob'].map((user) => [user, { notice: 'jobs_running' }]))
})
