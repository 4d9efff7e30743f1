/**
 * A condition is something that is wrong with a node, or at risk. The verdicts of `status` and `doctor` are computed
 * here, so that the commands and the console cannot disagree.
 */

import { formatCount } from '../../base/util/format.ts'

/** The jobs of a node that a condition can break. */
export const DUTIES = ['requests', 'reads', 'votes', 'backups', 'webhooks'] as const
export type Duty = (typeof DUTIES)[number]

/** Worst first. A problem makes `doctor` fail, a warning needs attention, and a note is deliberate or passes by itself. */
export const SEVERITIES = ['problem', 'warning', 'note'] as const
export type Severity = (typeof SEVERITIES)[number]

export interface Condition {
  /** Stable across releases. docs/troubleshooting.md lists the codes. */
  code: string
  severity: Severity
  /** What fails or lags on this node now. Empty if the condition is only a risk. */
  breaks: Duty[]
  /** True if /readyz fails because of it. */
  unready: boolean
  /** The validator's key, or the name of the webhook or limit, if the code applies to each separately. */
  subject?: string
  /** The code of the condition from which this one follows. The text of `status` shows only that one. */
  causedBy?: string
  /** The same for every node with this code, so users may see it. */
  summary: string
  /** For the operator only, like `remedy`: it may name paths, addresses and the program's errors. */
  cause: string
  remedy: string
}

/** What anybody who reaches `adminport` may know of a condition. */
export type PublicCondition = Pick<Condition, 'code' | 'severity' | 'breaks' | 'unready' | 'causedBy'>

export const ALL_IS_WELL = 'All is well.'

/** Says in one line whether all is well. */
export function summarize(conditions: readonly PublicCondition[]): string {
  const alarms = conditions.filter(({ severity, unready }) => severity !== 'note' || unready)
  const doCallsFail = conditions.some(({ code }) => ['requests-fail', 'reads-fail', 'contract-fails'].includes(code))
  if (alarms.length === 0) return doCallsFail ? 'Most recent calls fail, but one user may be the cause.' : ALL_IS_WELL
  const broken = DUTIES.filter((duty) => alarms.some(({ breaks }) => breaks.includes(duty)))
  if (broken.length > 0) return `Failing or delayed: ${broken.join(', ')}.`
  const { length } = alarms.filter(({ causedBy }) => causedBy === undefined)
  return `The node works, but ${formatCount(length, 'condition')} ${length === 1 ? 'needs' : 'need'} attention.`
}

/** Joins the conditions that differ only in their peer, and in the details in closing parentheses. */
function groupBySymptom(conditions: Condition[]): Condition[] {
  const groups = new Map<string, Condition[]>()
  const symptomOf = ({ cause }: Condition): string => cause.replace(/ \([^()]*\)$/, '')
  for (const each of conditions) {
    const { code, subject = '', remedy, cause } = each
    const id = [code, remedy, /^[\da-f]{64}$/.test(subject) ? symptomOf(each).replace(subject, '') : cause].join()
    groups.set(id, [...(groups.get(id) ?? []), each])
  }
  return [...groups.values()].map((group) => {
    const first = group[0] as Condition
    if (group.length === 1 || first.subject === undefined) return first
    const isSame = new Set(group.map(({ cause, subject = '' }) => cause.replace(subject, ''))).size === 1
    const who = `each of ${group.map(({ subject }) => subject).join(', ')}`
    return { ...first, cause: (isSame ? first.cause : symptomOf(first)).replace(first.subject, who) }
  })
}

export interface Cause extends Pick<Condition, 'severity' | 'cause' | 'remedy'> {
  /** The code, and what the cause breaks. */
  title: string
}

/** Lists the root causes, worst first. Each is as severe as the worst of its consequences. */
export function listCauses(conditions: Condition[]): Cause[] {
  const roots = groupBySymptom(conditions.filter(({ causedBy }) => causedBy === undefined))
  const causes = roots.map((root): Cause => {
    const effects = conditions.filter(({ causedBy }) => causedBy === root.code)
    const all = [root, ...effects]
    const worst = SEVERITIES.find((each) => all.some(({ severity }) => severity === each)) ?? root.severity
    const broken = DUTIES.filter((duty) => all.some(({ breaks }) => breaks.includes(duty)))
    // Users' errors name these codes.
    const codes = effects.filter(({ breaks }) => breaks.length > 0).map(({ code }) => code)
    const harm = `breaks ${broken.join(', ')}${codes.length === 0 ? '' : `; causes ${codes.join(', ')}`}`
    const title = broken.length === 0 ? root.code : `${root.code} (${harm})`
    return { severity: worst, title, cause: root.cause, remedy: root.remedy }
  })
  return SEVERITIES.flatMap((each) => causes.filter(({ severity }) => severity === each))
}

/** The verdict of `doctor`, which fails if `state` is a problem. */
export function judgeChecks(checks: { name: string; state: Severity | 'ok' }[]): {
  state: Severity | 'ok'
  text: string
} {
  for (const state of ['problem', 'warning'] as const) {
    const names = checks.filter((check) => check.state === state).map(({ name }) => name)
    if (names.length > 0) return { state, text: `${formatCount(names.length, state)}: ${names.join(', ')}` }
  }
  return { state: 'ok', text: 'No problems or warnings' }
}
