/**
 * Verifies many signatures on all cores, ahead of the checks that need them.
 *
 * The threads decide nothing. The checks still run on the main thread and in their order, with a `Verify` that knows
 * which signatures the threads have found valid, and that verifies any other itself. A thread that fails, or a wrong
 * guess at what will be checked, therefore costs only time.
 */
import { availableParallelism } from 'node:os'
import { type Verify, verifySignature } from './keys.ts'
import { type SignedContent, VerifierThread } from './verifier-thread.ts'

/** Each thread takes memory, and the main thread cannot keep more of them busy. */
const THREADS_MAX = 16
/** Fewer signatures are not worth a message to a thread. */
const JOB_MIN = 64

let threads: VerifierThread[] | undefined
let jobs = 0

/** Never rejects. The signatures and their contents must not change while the result is in use. */
export async function verifyOnThreads(items: readonly SignedContent[]): Promise<Verify> {
  if (items.length < JOB_MIN) return verifySignature
  threads ??= Array.from({ length: Math.min(availableParallelism(), THREADS_MAX) }, () => new VerifierThread(() => {}))
  const size = Math.max(JOB_MIN, Math.ceil(items.length / threads.length))
  const valid = new Map<Uint8Array, SignedContent>()
  const verifyJob = async (thread: VerifierThread, job: SignedContent[]): Promise<void> => {
    const verdicts = await new Promise<boolean[]>((resolve) => thread.verify(job, resolve))
    for (const [index, item] of job.entries()) if (verdicts[index] === true) valid.set(item.signature, item)
  }
  const running: Promise<void>[] = []
  for (let at = 0; at < items.length; at += size)
    running.push(verifyJob(threads[jobs++ % threads.length] as VerifierThread, items.slice(at, at + size)))
  await Promise.all(running)
  return (key, data, signature) => {
    const known = valid.get(signature)
    return (known?.user === key && Buffer.compare(known.content, data) === 0) || verifySignature(key, data, signature)
  }
}
