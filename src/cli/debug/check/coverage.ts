/**
 * Says what a check without differences rests on. A contract that refuses an input gives the same result everywhere, but
 * the code behind the refusal has not run. The same holds for a job whose time has not come.
 */

import { isFrame, splitFrames } from '../../../base/codec/frames.ts'
import type { UserOutput } from '../../../base/model/index.ts'
import { isReservedKey } from '../../../base/model/reserved-keys.ts'
import { formatCount, listSome } from '../../../base/util/format.ts'
import { escapeText } from '../../../storage/compare/index.ts'
import { responseOf } from './adapters/index.ts'
import type { Answers, CheckReport } from './report.ts'

const LISTED_MAX = 8
const QUOTED = { inputs: 3, lines: 6 }

export function countRefusals(sent: number, outputs: readonly UserOutput[], isWeb: boolean): Answers {
  const frames = outputs
    .flatMap(({ user, content }) => (isReservedKey(user) ? [] : splitFrames(content)))
    .filter(isFrame)
  const reasons = frames.flatMap(({ kind, payload }) => {
    const status = isWeb ? responseOf(payload)?.status : undefined
    if (status !== undefined && status >= 400) return `the status ${status}`
    return kind === 'error' ? escapeText(Buffer.from(payload).toString()) : []
  })
  return { sent, refused: reasons.length, reason: reasons[0] ?? null }
}

/** True if no request in any ledger got past a refusal. */
export function isAllRefused({ ledgers }: CheckReport): boolean {
  const counted = ledgers.flatMap(({ answers }) => answers ?? [])
  return counted.length > 0 && counted.every(({ sent, refused }) => refused >= sent)
}

/** If more than half of the inputs have failed, quotes the program's words for the first few. */
export function describeFailedInputs({ ledgers }: CheckReport): string[] {
  const inputs = ledgers.flatMap(({ about, answers }) =>
    answers && /^input \d/.test(about) ? { about, ...answers } : []
  )
  const failed = inputs.filter(({ refused }) => refused > 0)
  if (2 * failed.length <= inputs.length) return []
  const distinct = failed.filter(({ printed }, at) => failed.findIndex((each) => each.printed === printed) === at)
  return distinct.slice(0, QUOTED.inputs).flatMap(({ about, reason, printed = '' }) => {
    const lines = printed.split('\n').filter((line) => line.trim() !== '')
    return [`${about} failed: ${reason}`, ...lines.slice(-QUOTED.lines).map((line) => `  ${line}`)]
  })
}

export const listNames = (names: readonly string[]): string => escapeText(listSome(names, LISTED_MAX))

function cut(lines: string[]): string[] {
  const rest = lines.length - LISTED_MAX
  return rest > 0 ? [...lines.slice(0, LISTED_MAX), `not checked: ${rest} more of this kind`] : lines
}

export function describeCoverage({ ledgers, jobs }: CheckReport): string[] {
  const counted = ledgers.flatMap(({ about, answers }) => (answers === undefined ? [] : { about, ...answers }))
  const sum = (name: 'sent' | 'refused') => counted.reduce((total, each) => total + each[name], 0)
  const refusals = counted.flatMap(({ about, sent, refused, reason }) => {
    if (refused === 0) return []
    const which = sent === 1 ? 'the refusal' : formatCount(refused, 'refusal')
    return `not checked: the code behind ${which} of ${about} (${reason})`
  })
  return [
    counted.length === 0
      ? 'not checked: whether the contract refused its inputs, which only answers in frames can tell'
      : `${formatCount(sum('sent'), 'request')} sent, ${sum('refused')} refused`,
    ...(jobs?.ran.length ? [`jobs that ran: ${listNames(jobs.ran)}`] : []),
    ...cut(refusals),
    ...cut((jobs?.unchecked ?? []).map(({ name, why }) => `not checked: the job ${escapeText(name)}, because ${why}`))
  ]
}
