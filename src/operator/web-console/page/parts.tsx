/** The components and formatting helpers that all views of the console share. */

import type { ComponentChildren as Children } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import prettyMs from 'pretty-ms'

export type Tone = 'good' | 'warn' | 'bad' | 'plain'

export const formatNumber = (value: number | null): string => value?.toLocaleString('en') ?? '–'
export const formatClock = (timeMs: number): string => new Date(timeMs).toTimeString().slice(0, 8)

/** The local time, with the date unless that is today. */
export function formatMoment(timeMs: number): string {
  const time = new Date(timeMs)
  if (time.toDateString() === new Date().toDateString()) return formatClock(timeMs)
  const day = [time.getFullYear(), time.getMonth() + 1, time.getDate()].map((part) => String(part).padStart(2, '0'))
  return `${day.join('-')} ${formatClock(timeMs)}`
}

export function formatDuration(ms: number | null): string {
  return ms === null ? '–' : prettyMs(ms, { unitCount: 2, millisecondsDecimalDigits: Math.abs(ms) < 10 ? 1 : 0 })
}

/** Escapes control characters, and the marks with which foreign text could reverse the text around it. */
export function visible(text: string): string {
  return text.replace(/(?!\t)[\p{Cc}\p{Bidi_Control}]/gu, (mark) => `\\u{${mark.charCodeAt(0).toString(16)}}`)
}

export const visibleLines = (text: string): string => text.split(/\r?\n/).map(visible).join('\n')

/** Renders text between backticks as code. Text that quotes a peer or a contract must not pass through here. */
export function Prose({ text }: { text: string }) {
  return (
    <span>
      {visible(text)
        .split('`')
        .map((part, index) => (index % 2 === 0 ? part : <code key={index}>{part}</code>))}
    </span>
  )
}

export function Badge({ tone, children }: { tone: Tone; children: Children }) {
  return <span class={`badge ${tone}`}>{children}</span>
}

export function Button({ label, ...rest }: { label: string; onClick: () => void; disabled?: boolean; class?: string }) {
  return (
    <button type="button" {...rest}>
      {label}
    </button>
  )
}

/** `lines` quote a program, or add to the text. */
export function Notice(props: { tone: Tone; text: string; lines?: string[] | undefined; tools?: Children }) {
  const { tone, text, lines = [], tools } = props
  return (
    <div class={`notice ${tone}`} role="status">
      <span>{visible(text)}</span>
      {tools}
      {lines.length > 0 && <div class="lines mono">{lines.map(visible).join('\n')}</div>}
    </div>
  )
}

export function ShortKey({ of }: { of: string }) {
  return (
    <span class="mono" title={of}>
      {of.slice(0, 8)}
    </span>
  )
}

export function Card({ title, tools, children }: { title: string; tools?: Children; children: Children }) {
  return (
    <section class="card" aria-label={title}>
      <header>
        <h2>{title}</h2>
        <div class="tools">{tools}</div>
      </header>
      {children}
    </section>
  )
}

/** With `card`, the hint stands for a whole view. */
export function SignInHint({ to, card }: { to: string; card?: string }) {
  const hint = (
    <p class="empty">
      To {to}, sign in: run <code>hp-p2p console</code> as the node’s owner and open its link.
    </p>
  )
  return card === undefined ? hint : <Card title={card}>{hint}</Card>
}

export function Toggle({ label, isOn, set }: { label: string; isOn: boolean; set: (isOn: boolean) => void }) {
  return (
    <button type="button" aria-pressed={isOn} onClick={() => set(!isOn)}>
      {label}
    </button>
  )
}

/** The class `number` aligns a column to the right, and `wide` hides it on a phone. */
export type Column<Row> = [title: string, cell: (row: Row) => Children, classes?: string]

export interface Order {
  column: number
  direction: 'ascending' | 'descending'
}

export function Table<Row>(props: {
  rows: Row[]
  columns: Column<Row>[]
  keyOf: (row: Row) => unknown
  empty?: string
  /** Makes the titles buttons, which choose the order. */
  sorting?: { order: Order | null; set: (order: Order) => void } | undefined
}) {
  const { rows, columns, keyOf, empty, sorting } = props
  const directionOf = (column: number) => (sorting?.order?.column === column ? sorting.order.direction : undefined)
  const sortBy = (column: number) =>
    sorting?.set({ column, direction: directionOf(column) === 'ascending' ? 'descending' : 'ascending' })
  if (rows.length === 0) return <p class="empty">{empty}</p>
  return (
    <div class="scroll">
      <table>
        <thead>
          <tr>
            {columns.map(([title, , classes], column) => (
              <th key={title} class={classes} aria-sort={directionOf(column)}>
                {sorting ? <Button label={title} class="link" onClick={() => sortBy(column)} /> : title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={keyOf(row)}>
              {columns.map(([title, cell, classes]) => (
                <td key={title} class={classes}>
                  {cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  )
}

/** Lists names and values, without the empty values. */
export function Facts({ of }: { of: Record<string, string | null | undefined> }) {
  return (
    <dl>
      {Object.entries(of).map(
        ([name, value]) =>
          value && (
            <div key={name}>
              <dt>{name}</dt>
              <dd class="mono">{visible(value)}</dd>
            </div>
          )
      )}
    </dl>
  )
}

export function Dialog({ title, onClose, children }: { title: string; onClose: () => void; children: Children }) {
  const dialog = useRef<HTMLDialogElement>(null)
  useEffect(() => dialog.current?.showModal(), [])
  return (
    <dialog ref={dialog} onClose={onClose} aria-label={title}>
      <Card title={title} tools={<Button label="Close" onClick={() => dialog.current?.close()} />}>
        {children}
      </Card>
    </dialog>
  )
}

/** A form of one field and one button. */
export function Prompt(props: { label: string; button: string; pattern?: string; onSubmit: (text: string) => void }) {
  const input = useRef<HTMLInputElement>(null)
  const submit = (event: Event): void => {
    event.preventDefault()
    props.onSubmit(input.current?.value.trim() ?? '')
  }
  return (
    <form onSubmit={submit}>
      <input ref={input} required aria-label={props.label} placeholder={props.label} pattern={props.pattern} />
      <button type="submit">{props.button}</button>
    </form>
  )
}

type Action = () => Promise<unknown>

/**
 * Returns the notice with an action's outcome, the function that starts one after an optional question, and whether one
 * is running. An action may return the text of its success. It is never repeated, because a lost call may have arrived.
 */
export function useAction(): [Children, (action: Action, question?: string) => void, boolean] {
  const [notice, setNotice] = useState<{ tone: Tone; text: string } | null>(null)
  const run = (action: Action, question?: string): void => {
    if (question !== undefined && !confirm(question)) return
    setNotice({ tone: 'plain', text: 'Working…' })
    action().then(
      (text) => setNotice(typeof text === 'string' ? { tone: 'good', text } : null),
      (error: Error) => setNotice({ tone: 'bad', text: error.message })
    )
  }
  const isRunning = notice?.tone === 'plain'
  const tools = !isRunning && <Button label="Dismiss" onClick={() => setNotice(null)} />
  return [notice && <Notice key="outcome" {...notice} tools={tools} />, run, isRunning]
}
