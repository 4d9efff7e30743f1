/** The script of the page that `hp-p2p verify --page` prints. All that comes from a receipt is put in as text. */
import { decodeSavedText, NOT_UTF8 } from '../../../base/util/saved-text.ts'
import { FILE_BYTES_MAX } from '../saved-receipts.ts'
import { judge, notProven, type ReceiptVerdict } from './verdict.ts'

const form = document.querySelector('form') as HTMLFormElement
const verdicts = document.getElementById('verdicts') as HTMLElement
const field = (id: string) => document.getElementById(id) as HTMLInputElement

function element(tag: string, ...children: (Node | string)[]): HTMLElement {
  const made = document.createElement(tag)
  made.append(...children)
  return made
}

function render({ kind, headline, sentences, facts }: ReceiptVerdict): HTMLElement {
  const list = element('dl', ...facts.flatMap(([name, value]) => [element('dt', name), element('dd', value)]))
  const section = element('section', element('h2', headline), ...sentences.map((text) => element('p', text)), list)
  section.className = kind
  return section
}

async function check(): Promise<ReceiptVerdict[]> {
  const file = field('file').files?.[0]
  if (file === undefined) return [notProven('Choose the receipt’s file.')]
  if (file.size > FILE_BYTES_MAX) return [notProven('The file is larger than any receipt.')]
  const saved = decodeSavedText(new Uint8Array(await file.arrayBuffer()))
  if (saved === null) return [notProven(`The file ${NOT_UTF8}.`)]
  return judge(saved, field('network').value, field('recoveries').value)
}

/** A verdict must not stay beside a file or an id that it is not about. */
let edits = 0
form.addEventListener('input', () => {
  edits++
  verdicts.replaceChildren()
})

form.addEventListener('submit', async (event) => {
  event.preventDefault()
  const before = edits
  const found = await check().catch((error: unknown) => [notProven(`The check could not be finished: ${error}`)])
  if (edits === before) verdicts.replaceChildren(...found.map(render))
})
