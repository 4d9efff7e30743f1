/** The verdicts of the commands: that of `hp-p2p status` for the first screen, and that of `doctor` as the Health view. */

import { useState } from 'preact/hooks'
import { formatCount } from '../../../base/util/format.ts'
import { ALL_IS_WELL, judgeChecks, summarize } from '../../admin-api/conditions.ts'
import type { CheckState, DoctorCheck } from '../../admin-api/index.ts'
import { describeSurvival } from '../../admin-api/resilience-words.ts'
import type { Overview, Snapshot } from '../types.ts'
import { useBackup } from './backup.tsx'
import { Loaded, useData } from './loading.tsx'
import { namerOf } from './members.ts'
import { Badge, Button, Card, formatClock, Notice, Prose, SignInHint, type Tone, visible } from './parts.tsx'
import { request } from './requests.ts'
import { Webhooks } from './webhooks.tsx'

/** The worst state comes first. */
const TONES: Record<CheckState, Tone> = { problem: 'bad', warning: 'warn', note: 'plain', ok: 'good' }

export function toneOf({ conditions }: Overview): Tone {
  if (summarize(conditions) === ALL_IS_WELL) return 'good'
  const isBad = conditions.some(
    ({ severity, breaks }) => severity === 'problem' || (severity === 'warning' && breaks.length > 0)
  )
  return isBad ? 'bad' : 'warn'
}

function Finding(props: { state: CheckState; name: string; found?: string; advice?: string | null }) {
  return (
    <li>
      <Badge tone={TONES[props.state]}>{props.state}</Badge>
      <b>{props.name}</b>
      <div>
        {visible(props.found ?? '')}
        {props.advice && (
          <p>
            <b>What to do:</b> <Prose text={props.advice} />
          </p>
        )}
      </div>
    </li>
  )
}

export function Verdict({ overview, details }: Snapshot) {
  const { conditions } = overview
  const tone = toneOf(overview)
  const survival = tone !== 'bad' && describeSurvival(overview, namerOf(details))
  const [undone, ...printed] = details?.undone ?? []
  return (
    <section class="card verdict" aria-label="Status">
      <header class={`notice ${tone}`}>
        <h2>{summarize(conditions)}</h2>
        {survival && <Prose text={`The network survives ${survival.replace(' -> ', '. To change that, ')}.`} />}
      </header>
      {conditions.length > 0 && (
        <details open={tone !== 'good'}>
          <summary hidden={tone !== 'good'}>{formatCount(conditions.length, 'note')}</summary>
          <ul class="checks">
            {details?.causes.map(({ severity, title, cause, remedy }, index) => (
              <Finding key={index} state={severity} name={title} found={cause} advice={remedy} />
            )) ?? conditions.map(({ severity, code }, index) => <Finding key={index} state={severity} name={code} />)}
          </ul>
        </details>
      )}
      {undone && <Notice tone="warn" text={`Last deploy: ${undone}.`} lines={printed} />}
    </section>
  )
}

function Report({ checks, timeMs }: { checks: DoctorCheck[]; timeMs: number }) {
  const { state, text } = judgeChecks(checks)
  const sorted = Object.keys(TONES).flatMap((each) => checks.filter((check) => check.state === each))
  return (
    <>
      <Notice tone={TONES[state]} text={`${text}. Checked at ${formatClock(timeMs)}.`} />
      <ul class="checks">
        {sorted.map(({ name, state, found, advice, code, isDetail, causedBy }, index) => (
          <Finding
            key={index}
            state={state}
            name={name}
            found={code === undefined || isDetail ? found : `${found} [${code}]`}
            advice={advice && (causedBy ? `this follows from \`${causedBy}\`` : advice)}
          />
        ))}
      </ul>
    </>
  )
}

/** The checks load the disk, so they run only when the view opens, on a click, and when the conditions change. */
export function Health({ overview, details }: Snapshot) {
  if (details === null) return <SignInHint to="run the checks of hp-p2p doctor" card="Health" />
  return <Checks conditions={overview.conditions.map(({ code, severity }) => `${code} ${severity}`)} />
}

function Checks({ conditions }: { conditions: string[] }) {
  const [turn, setTurn] = useState(0)
  const backup = useBackup()
  const report = useData({
    key: ['doctor', turn, conditions],
    load: async (signal) => ({ checks: await request<DoctorCheck[]>('doctor', { signal }), timeMs: Date.now() })
  })
  const tools = (
    <>
      {backup.button}
      <Button label="Check again" onClick={() => setTurn(turn + 1)} />
    </>
  )
  return (
    <>
      <Card title="Health" tools={tools}>
        {backup.outcome}
        <Loaded data={report} busy="Checking the node, its ledgers and its disk…">
          {(value) => <Report {...value} />}
        </Loaded>
      </Card>
      <Webhooks />
    </>
  )
}
