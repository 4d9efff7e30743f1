/**
 * The part of `hp-p2p check` that sends a command's inputs as reads. Many commands write an index or a log even for a query,
 * and are then refused. `check` cannot know which inputs are meant as queries, so it mentions `disposable` only where:
 *
 * - all that the read writes is named like a log or a cache (disposable.ts), and the input does not name it,
 * - and every answer stays the same if those inputs never take a ledger.
 */
import { basename } from 'node:path'
import { READ_WRITES, STILL_COPYING } from '../../../../adapters/options.ts'
import { answerOfRead } from '../../../../base/codec/frames.ts'
import { orElse } from '../../../../base/util/thrown.ts'
import { encodeLine } from '../../../../client/frames.ts'
import { listNames } from '../coverage.ts'
import { adaptedCommandOf, type Lab } from '../lab.ts'
import { planScenario, type Step, toRequest } from '../scenario.ts'
import { FIRST_WORLD } from '../world.ts'
import { proposeDisposable } from './disposable.ts'
import { VisitReader } from './visit-reader.ts'

/** Each read copies a further part of a large state. */
const READS_FOR_A_COPY = 64

interface WritingRead {
  input: number
  written: string[]
}

function parseWritten(printed: string): string[] {
  const line = printed.split('\n').findLast((each) => each.startsWith(READ_WRITES))
  // The program can print anything.
  const list: unknown = orElse(() => JSON.parse(line?.slice(READ_WRITES.length) ?? '[]'), null)
  return Array.isArray(list) ? list.map(String) : []
}

/** Sends each input as a read, just before the ledger that has it. */
function findWritingReads(lab: Lab, inputs: readonly Uint8Array[], steps: Step[]): Promise<WritingRead[]> {
  return lab.withNode(FIRST_WORLD, async (bench) => {
    const reader = new VisitReader(bench, lab)
    const found: WritingRead[] = []
    try {
      for (const [input, message] of inputs.entries()) {
        const step = steps[input] as Step
        const asRead = { ...step, users: step.users.map(({ key }) => ({ key, inputs: [encodeLine(message)] })) }
        let read = await reader.run(asRead)
        for (let count = 1; read.text === STILL_COPYING && count < READS_FOR_A_COPY; count++)
          read = await reader.run(asRead)
        const written = parseWritten(read.printed)
        if (written.length > 0) found.push({ input, written })
        await bench.execute(step, { restarts: false, isKept: true })
        lab.progress.advance()
      }
    } finally {
      await reader.stop()
    }
    return found
  })
}

/** Sends the inputs twice, so that each is followed by all others. What the `dropped` ones write is rolled back. */
function listAnswers(lab: Lab, steps: Step[], dropped: number[]): Promise<string> {
  return lab.withNode(FIRST_WORLD, async (bench) => {
    const answers: string[] = []
    for (const [at, step] of steps.entries()) {
      const isKept = !dropped.includes(at % (steps.length / 2))
      const { outcome } = await bench.execute(step, { restarts: true, isKept })
      const { payload } = answerOfRead(Buffer.concat(outcome.outputs.map(({ content }) => content)))
      answers.push(Buffer.from(payload).toString('base64'))
    }
    return answers.join()
  })
}

const nameInputs = (reads: WritingRead[]): string =>
  `${reads.length === 1 ? 'input' : 'inputs'} ${listNames(reads.map(({ input }) => String(input + 1)))}`

const nameWritten = (reads: WritingRead[]): string => listNames([...new Set(reads.flatMap(({ written }) => written))])

/** @param inputs whole messages */
export async function tryAsReads(lab: Lab, inputs: readonly Uint8Array[]): Promise<string[]> {
  const { senders = [], kept } = lab.subject
  const options = adaptedCommandOf(lab.subject)?.options ?? {}
  const requests = inputs.map(toRequest)
  const steps = planScenario([...requests, ...requests], [...senders, ...senders]).slice(0, 2 * inputs.length)
  lab.progress.begin('sending the inputs as reads', inputs.length)
  const refused = await findWritingReads(lab, inputs, steps)
  const propose = (some: WritingRead[]) => {
    const written = some.flatMap((read) => read.written)
    const stored = refused.flatMap((read) => read.written)
    return proposeDisposable(written, options, `as a read, ${nameInputs(some)} is refused`, stored, kept)
  }
  const isNamed = ({ input, written }: WritingRead) =>
    written.some((path) => Buffer.from(inputs[input] ?? []).includes(stemOf(path)))
  const likely = refused.filter((read) => !isNamed(read) && propose([read]).length > 0)
  const dropped = likely.map(({ input }) => input)
  const isSafe = likely.length > 0 && (await listAnswers(lab, steps, [])) === (await listAnswers(lab, steps, dropped))
  // A request runs these inputs all the same, and the project may never send them as reads.
  if (isSafe) return propose(likely).map(({ problem, remedy }) => `${problem}, and then ${remedy}`)
  // These files may be the program's data, so `disposable` is not mentioned: reads would then drop writes in silence.
  return refused.length === 0
    ? []
    : [`only a request, and no read, can run ${nameInputs(refused)}, because of writes to ${nameWritten(refused)}`]
}

const stemOf = (path: string): string => basename(path).replace(/(?<=.)\.\w+$/, '')
