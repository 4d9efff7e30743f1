import { type Proven, type Receipt, verifyReceipt } from 'hp-p2p/client'
import { useMemo, useState } from 'preact/hooks'
import type { Change } from '../types.ts'
import { Sentence } from './activity.tsx'
import { messageOf } from './forms.tsx'

const KEPT = 5
const FILE_BYTES = 4 * 1024 * 1024

/** The user's latest receipts, which outlast a reload. */
export function useReceipts(network: string): [Receipt[], (receipt: Receipt) => void] {
  // The id's part after the first dash changes with the validators, and the receipts must stay.
  const key = `market-receipts-${network.split('-')[0]}`
  const load = (): Receipt[] => {
    try {
      return [...JSON.parse(localStorage.getItem(key) ?? '[]')]
    } catch {
      return []
    }
  }
  const [receipts, setReceipts] = useState(load)
  const add = (receipt: Receipt) => {
    setReceipts((older) => [receipt, ...older].slice(0, KEPT))
    try {
      localStorage.setItem(key, JSON.stringify([receipt, ...load()].slice(0, KEPT)))
    } catch {
      // The order has run, even if this browser has no room for its receipt.
    }
  }
  return [receipts, add]
}

function download(receipt: unknown, seq: number): void {
  const href = URL.createObjectURL(new Blob([JSON.stringify(receipt)], { type: 'application/json' }))
  Object.assign(document.createElement('a'), { href, download: `receipt-${seq}.json` }).click()
  setTimeout(() => URL.revokeObjectURL(href), 60_000)
}

function Answer({ answer }: Proven) {
  const text = typeof answer?.payload === 'string' ? answer.payload : ''
  const activity = answer?.kind === 'json' ? (JSON.parse(text) as Partial<Change> | null)?.activity : undefined
  if (activity?.kind !== undefined) return <Sentence {...activity} />
  return <>{answer?.kind === 'error' ? `Refused: ${text}` : 'A request that changed nothing'}</>
}

/** Shows only what the validators' signatures prove. The check asks no node. */
function Checked({ receipt, network }: { receipt: unknown; network: string }) {
  const proven = useMemo(() => {
    try {
      return verifyReceipt(receipt, { network })
    } catch (error) {
      return messageOf(error)
    }
  }, [receipt, network])
  if (typeof proven === 'string') return <li role="alert">Not valid: {proven}</li>
  const { seq, signers, validators, restsOn } = proven
  return (
    <li>
      <span>
        <Answer {...proven} />
        <small class="good">
          ✓ Verified · ledger {seq} · {signers.length} of {validators.length} signed
        </small>
        {restsOn.length === 1 && <small>With this network id, one validator alone could have forged it.</small>}
      </span>
      <button type="button" class="plain" onClick={() => download(receipt, seq)}>
        Download
      </button>
    </li>
  )
}

export function Receipts({ receipts, network }: { receipts: Receipt[]; network: string }) {
  const [opened, setOpened] = useState<string | null>(null)
  const open = async (input: HTMLInputElement) => {
    const text = await input.files?.[0]?.slice(0, FILE_BYTES).text()
    input.value = ''
    setOpened(text ?? null)
  }
  return (
    <section class="card" aria-label="Receipts">
      <h2>Your receipts</h2>
      {receipts.length === 0 && <p class="quiet">All that you do gets a proof, which anybody can check offline.</p>}
      <ol class="rows">
        {receipts.map((receipt) => (
          <Checked key={receipt} receipt={receipt} network={network} />
        ))}
      </ol>
      <label class="plain file">
        Check a receipt from a file
        <input type="file" accept=".json" onChange={({ currentTarget }) => open(currentTarget)} />
      </label>
      <ol class="rows" aria-label="Checked file">
        {opened !== null && <Checked receipt={opened} network={network} />}
      </ol>
    </section>
  )
}
