import { CodecError } from '../../../src/base/codec/index.ts'
import { answerRequest, remoteResult } from '../../../src/engine/replication/differences/wire.ts'
import { compareResults, describeComparison } from '../../../src/storage/compare/compare.ts'
import { LocalResult } from '../../../src/storage/compare/result.ts'
import { EMPTY_DIR } from '../../../src/storage/state/tree/tree.ts'
import { claim, target } from '../engine/target.ts'
import { UNL, utf8 } from './shared.ts'

const resultOf = (text: string) =>
  new LocalResult({
    failure: null,
    outputs: [{ user: UNL[0]!, content: utf8(text) }],
    before: EMPTY_DIR,
    after: EMPTY_DIR,
    dir: ''
  })

/** Compares with a peer whose honest answers pass through `alter`, and returns the report. */
async function report(alter: (answer: Uint8Array, turn: number) => Uint8Array): Promise<string[]> {
  let turn = 0
  const peer = remoteResult(1, async (request) =>
    alter(await answerRequest(request, async () => resultOf('at 12:00:01')), turn++)
  )
  return describeComparison(await compareResults(resultOf('at 12:00:02'), peer), ['own', 'peer'])
}

export const differenceTargets = [
  target(
    'result-answer',
    "a peer's answers about its result give a short report without control characters",
    async () => {
      const seeds: Uint8Array[] = []
      await report((answer) => {
        seeds.push(answer)
        return answer
      })
      const run = async (input: Uint8Array): Promise<void> => {
        for (const altered of seeds.keys()) {
          const lines = await report((answer, turn) => (turn === altered ? input : answer)).catch((error: unknown) => {
            if (error instanceof CodecError) return []
            throw error
          })
          claim(lines.length <= 13 && !/\p{C}/u.test(lines.join('')), 'the report is long or steers the terminal')
        }
      }
      return { shape: 'protobuf', seeds, run, errors: [], maxBytes: 1024 }
    },
    0.25
  )
]
