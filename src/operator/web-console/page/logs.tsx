/** The console's Logs view, which tails the contract's stdout and stderr and the node's log. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { LogEntry, LogSource } from '../../../base/logs/index.ts'
import { LOG_LINES, type Snapshot } from '../types.ts'
import { Loaded, POLL_MS, useData } from './loading.tsx'
import { Card, formatMoment, SignInHint, Toggle, visible } from './parts.tsx'
import { request } from './requests.ts'

const END_PX = 24

function Log({ title, source }: { title: string; source: LogSource }) {
  const [isPaused, setPaused] = useState(false)
  const [isAtEnd, setAtEnd] = useState(true)
  const log = useData<LogEntry[]>({
    key: ['log', source],
    load: (signal) => request(`logs/${source}`, { signal }),
    // New lines would push away what a reader has scrolled back to.
    refreshMs: () => !isPaused && isAtEnd && POLL_MS
  })
  const box = useRef<HTMLDivElement>(null)
  useLayoutEffect(() => box.current?.scrollTo(0, box.current.scrollHeight), [log.value])
  const onScroll = ({ currentTarget: { scrollHeight, scrollTop, clientHeight } }: { currentTarget: Element }) =>
    setAtEnd(scrollHeight - scrollTop - clientHeight < END_PX)
  const pause = (isOn: boolean): void => {
    setPaused(isOn)
    setAtEnd(true)
  }
  return (
    <Card title={title} tools={<Toggle label="Pause" isOn={isPaused || !isAtEnd} set={pause} />}>
      <Loaded data={log}>
        {(entries) =>
          entries.length > 0 ? (
            <div class="log mono" ref={box} onScroll={onScroll}>
              {entries.map(({ timeMs, level, text }, index) => (
                <div key={index} data-level={level}>
                  {timeMs !== null && (
                    <time
                      title={new Date(timeMs).toString()}
                    >{`${formatMoment(timeMs)} ${level?.padEnd(5) ?? ''} `}</time>
                  )}
                  {visible(text)}
                </div>
              ))}
            </div>
          ) : (
            <p class="empty">Nothing has been written yet.</p>
          )
        }
      </Loaded>
    </Card>
  )
}

export function Logs({ details }: Snapshot) {
  if (details === null) return <SignInHint to="read the logs" card="Logs" />
  return (
    <>
      <Log title="Contract: stdout" source="stdout" />
      <Log title="Contract: stderr" source="stderr" />
      <Log title="Node" source="node" />
      <p class="plain">
        Each log shows at most its last {LOG_LINES} lines. <code>hp-p2p logs</code> prints more.
      </p>
    </>
  )
}
