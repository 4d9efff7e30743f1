import { Refusal, type State } from './api.js'
import { fs } from './builtins.js'
import { toJson } from './json.js'

const STORE = 'state/kv'

function fileOf(key: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: these characters do not belong in file names
  const name = key.replace(/[\x00-\x1f%/]/g, encodeURIComponent)
  const bytes = Buffer.from(name)
  if (bytes.length > 250 || bytes.toString() !== name) throw new Refusal('a key must be text of at most 250 bytes')
  return `${STORE}/${name}.json`
}

export class Store implements State {
  /** The changes of finished requests, and those of the current one. Null marks a deleted key. */
  readonly committed = new Map<string, string | null>()
  readonly pending = new Map<string, string | null>()

  constructor(private readonly readOnly: boolean) {}

  get<Value>(key: string, fallback?: Value): Value {
    const file = fileOf(key)
    let text = (this.pending.has(key) ? this.pending : this.committed).get(key)
    if (text === undefined) text = fs.existsSync(file) ? fs.readFileSync(file, 'utf8') : null
    return text === null ? (fallback as Value) : JSON.parse(text)
  }

  set(key: string, value: unknown): void {
    this.#change(key, toJson(value))
  }

  delete(key: string): void {
    this.#change(key, null)
  }

  keys(prefix = ''): string[] {
    const names = fs.existsSync(STORE) ? fs.readdirSync(STORE).filter((name) => name.endsWith('.json')) : []
    const stored = names.map((name) => [decodeURIComponent(name.slice(0, -'.json'.length)), ''] as const)
    return [...new Map([...stored, ...this.committed, ...this.pending])]
      .flatMap(([key, text]) => (text !== null && key.startsWith(prefix) ? [Buffer.from(key)] : []))
      .sort(Buffer.compare)
      .map(String)
  }

  #change(key: string, text: string | null): void {
    if (this.readOnly) throw new Refusal('a read cannot change the state')
    fileOf(key)
    this.pending.set(key, text)
  }

  save(): void {
    if (this.committed.size > 0) fs.mkdirSync(STORE, { recursive: true })
    for (const [key, text] of this.committed) {
      if (text === null) fs.rmSync(fileOf(key), { force: true })
      else fs.writeFileSync(fileOf(key), text)
    }
  }
}
