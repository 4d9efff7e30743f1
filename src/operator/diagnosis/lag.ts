/** Explains the lag of a node that is behind: whether it gains, how long it needs, and what helps if it cannot. */

import type { LagStatus } from '../../base/model/lag.ts'
import { describeSpan } from '../../base/util/duration.ts'
import type { DoctorCheck } from '../admin-api/index.ts'
import { raise } from './check.ts'

const LESS_LOAD = 'lower the load, or raise `minroundtime` if ledgers are short'
const OTHERS = 'The other validators throttle the network for it, for up to seven minutes'

/** @param found begins the sentence */
export function examineLag(found: string, { ms, activity, isGaining, leftMs }: LagStatus): DoctorCheck {
  const behind = `${found}: it is ${describeSpan(ms)} behind`
  if (activity === 'copying') {
    const left = leftMs === null ? '' : `, for about ${describeSpan(leftMs)} more`
    return raise(
      'catching-up',
      `${behind} and copies the state${left}. It then executes what has closed meanwhile`,
      'wait'
    )
  }
  if (isGaining === null) return raise('catching-up', `${behind}; whether it gains is not known yet`)
  if (isGaining)
    return raise('catching-up', `${behind} and gains, so it needs about ${describeSpan(leftMs ?? 0)}`, 'wait')
  const [why, means] =
    activity === 'fetching'
      ? ['ledgers arrive no faster than the network closes them', 'a faster link']
      : ['it executes ledgers no faster than the network closes them', 'more CPU time or a faster disk']
  const remedy = `stop no other validator. Give this node ${means}, ${LESS_LOAD}. ${OTHERS}`
  return raise('catching-up', `${behind} and does not gain, because ${why}`, remedy, { state: 'warning' })
}
