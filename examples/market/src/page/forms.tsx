import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { type Account, LIMITS, type Order } from '../types.ts'

/** Sends an order, and resolves when the network has carried it out. */
export type Send = (order: Order) => Promise<void>

interface OrderFormProps {
  name: string
  action: string
  send: Send
  orderOf: (field: (name: string) => string) => Order
  children?: ComponentChildren
}

export const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))

export function OrderForm({ name, action, send, orderOf, children }: OrderFormProps) {
  const [isBusy, setBusy] = useState(false)
  const [problem, setProblem] = useState('')
  const submit = async (form: HTMLFormElement) => {
    const data = new FormData(form)
    setBusy(true)
    setProblem('')
    try {
      await send(orderOf((field) => String(data.get(field) ?? '')))
      form.reset()
    } catch (error) {
      setProblem(messageOf(error))
    }
    setBusy(false)
  }
  const onSubmit = (event: SubmitEvent) => {
    event.preventDefault()
    if (!isBusy) void submit(event.target as HTMLFormElement)
  }
  return (
    <form aria-label={name} aria-busy={isBusy} onSubmit={onSubmit} autocomplete="off">
      {children}
      {/* An answer can be faster than a double click, whose second half would then be a second order. */}
      <button type="submit" aria-disabled={isBusy} onClick={(event) => event.detail > 1 && event.preventDefault()}>
        {action}
      </button>
      {problem !== '' && <p role="alert">{problem}</p>}
    </form>
  )
}

export function Join({ send }: { send: Send }) {
  return (
    <section class="card join">
      <h2>Take a stall</h2>
      <p>
        Choose a name, and start with {LIMITS.firstCoins.toLocaleString('en')} play coins. Your key stays in this
        browser.
      </p>
      <OrderForm name="Join" action="Join" send={send} orderOf={(field) => ({ do: 'join', name: field('name') })}>
        <label>
          Your name <input name="name" maxLength={LIMITS.name} required />
        </label>
      </OrderForm>
    </section>
  )
}

export function Pay({ send, others }: { send: Send; others: Account[] }) {
  const orderOf: OrderFormProps['orderOf'] = (field) => ({
    do: 'pay',
    to: field('to'),
    coins: Number(field('coins')),
    note: field('note')
  })
  return (
    <section class="card">
      <h2>Pay somebody</h2>
      <OrderForm name="Pay" action="Pay" send={send} orderOf={orderOf}>
        <label class="half">
          To <input name="to" list="traders" maxLength={LIMITS.name} required />
        </label>
        <label class="half">
          Coins <input name="coins" type="number" min={1} required />
        </label>
        <label>
          Public note <input name="note" maxLength={LIMITS.text} />
        </label>
      </OrderForm>
      <datalist id="traders">
        {others.slice(0, LIMITS.shown.traders).map(({ key, name }) => (
          <option key={key} value={name} />
        ))}
      </datalist>
    </section>
  )
}

export function Sell({ send }: { send: Send }) {
  const orderOf: OrderFormProps['orderOf'] = (field) => ({
    do: 'sell',
    title: field('title'),
    price: Number(field('price')),
    seconds: Math.round(60 * Number(field('minutes')))
  })
  return (
    <section class="card">
      <h2>Start an auction</h2>
      <OrderForm name="Sell" action="Offer" send={send} orderOf={orderOf}>
        <label class="whole">
          What you sell <input name="title" maxLength={LIMITS.text} required />
        </label>
        <label>
          Least bid <input name="price" type="number" min={1} defaultValue="10" required />
        </label>
        <label>
          Minutes <input name="minutes" type="number" min={0.1} step="any" defaultValue="2" required />
        </label>
      </OrderForm>
    </section>
  )
}
