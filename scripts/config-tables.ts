import { contractKeys } from '../src/config/contract-keys.js'
import { CONFIG_KEY_NAMES, CONFIG_KEYS, type ConfigKey } from '../src/config/keys.js'
import { readKeys } from '../src/config/read-keys.js'

const GENERATED = /(<!-- Generated .*?-->\n).*?(<!-- End of generated)/s
const SECTIONS = ['Agreed by the network', 'Node and peers', 'Users', 'Contract'] as const
const CONTRACT_KEYS = Object.keys({ ...contractKeys, ...readKeys })
const MIB = 2 ** 20

function sectionOf(name: ConfigKey): (typeof SECTIONS)[number] {
  if (CONFIG_KEYS[name].scope === 'network') return 'Agreed by the network'
  if (/^(bin|contract|sandbox)/.test(name) || CONTRACT_KEYS.includes(name)) return 'Contract'
  return /^(pub|hpport)/.test(name) && name !== 'pubkey' ? 'Users' : 'Node and peers'
}

function showDefault(value: unknown): string {
  if (value === undefined) return 'required'
  if (value === null) return 'off'
  if (typeof value === 'number' && value >= MIB) {
    return `\`${value}\` (${value >= 1024 * MIB ? `${value / 1024 / MIB} GiB` : `${value / MIB} MiB`})`
  }
  return `\`${typeof value === 'object' ? JSON.stringify(value) : String(value)}\``
}

function table(section: string): string {
  const rows = CONFIG_KEY_NAMES.filter((name) => sectionOf(name) === section).map(
    (name) => `| \`${name}\` | ${showDefault(CONFIG_KEYS[name].fallback)} | ${CONFIG_KEYS[name].doc} |\n`
  )
  return `\n## ${section}\n\n| Key | Default | Meaning |\n|---|---|---|\n${rows.join('')}`
}

/** Returns docs/configuration.md with the current tables between its two markers. */
export function withConfigTables(page: string): string {
  if (!GENERATED.test(page)) throw new Error('the page has no markers for the generated tables')
  return page.replace(
    GENERATED,
    (_all, start: string, end: string) => `${start}${SECTIONS.map(table).join('')}\n${end}`
  )
}
