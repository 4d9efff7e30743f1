import { describe, expect, it } from 'vitest'
import { fromRecoveryPhrase, verifyReceipt } from '../../src/client/node.ts'
import { checkReceipt } from '../../src/client/receipts/verify.ts'
import { unseal } from '../../src/client/seal.ts'
import { CONFIG_KEYS, type ConfigKey } from '../../src/config/index.ts'
import { USER } from '../helpers/admin-questions.ts'
import { listReleases, readReleaseFile, readReleaseSample, readReleaseSurface } from '../helpers/release.ts'
import { REMOVED } from '../helpers/removed-surface.ts'
import { readSurface } from '../helpers/surface.ts'

const current = readSurface()

/** Values that a release took, as its schema of hp.cfg says: the ends of each range, every word, the default. */
function valuesOf(fragment: Record<string, unknown>): unknown[] {
  const { anyOf, enum: words, const: word, type, minimum, maximum } = fragment
  const parts = Array.isArray(anyOf) ? anyOf.flatMap(valuesOf) : []
  const ends = type === 'integer' ? [minimum, maximum, String(minimum), String(maximum)] : []
  const one = type === 'null' ? [null] : word === undefined ? [] : [word]
  const fallback = 'default' in fragment ? [fragment.default] : []
  return [...parts, ...ends, ...one, ...(Array.isArray(words) ? words : []), ...fallback]
}

describe('what scripts of the previous release use is still there', () => {
  const { commands, exports, config, routes = {} } = readReleaseSurface()

  it.each(Object.entries(commands))('hp-p2p %s', (command, { arguments: words, options }) => {
    const found = current.commands[command]
    expect(found, 'the command').toBeDefined()
    for (const [flags, option] of Object.entries(options)) {
      if (REMOVED.flags.includes(`${command} ${flags.match(/--[\w-]+/)?.[0]}`)) continue
      expect(found?.options, flags).toHaveProperty([flags, 'takes'], option.takes)
      expect(found?.options[flags]?.choices ?? [], flags).toEqual(expect.arrayContaining(option.choices ?? []))
    }
    // One that was required may have become optional, one may take several values, and one that is new may be left out.
    for (const [index, word] of words.entries())
      expect([
        word,
        word.replace(/^<(.*)>$/, '[$1]'),
        word.replace(/>$/, '...>'),
        word.replace(/^.value.$/, '[value...]')
      ]).toContain(found?.arguments[index])
    expect(found?.arguments.slice(words.length).filter((word) => word.startsWith('<'))).toEqual([])
  })

  it.each(Object.entries(exports))('import from %s', (entry, names) => {
    const kept = names.filter((name) => !REMOVED.exports.includes(name))
    expect(current.exports[entry]).toEqual(expect.arrayContaining(kept))
  })

  it.each(Object.entries(routes))('%s', (route, parameters) => {
    expect(current.routes?.[route]).toEqual(expect.arrayContaining(parameters))
  })

  const keys = Object.entries(config.properties).filter(([key]) => !REMOVED.configKeys.includes(key))
  it.each(keys)('%s in hp.cfg', (key, property) => {
    expect(current.config.properties).toHaveProperty([key])
    if (REMOVED.changedConfigKeys.includes(key)) return
    expect(current.config.properties[key]?.default).toEqual(property.default)
    if (!config.required.includes(key)) expect(current.config.required).not.toContain(key)
    const spec = CONFIG_KEYS[key as ConfigKey]
    if (spec === undefined) return
    for (const value of valuesOf(property)) {
      expect(() => spec.read(value), JSON.stringify(value)).not.toThrow()
    }
  })
})

for (const name of listReleases()) {
  const { receipt } = readReleaseSample(name)
  if (receipt === undefined) continue
  it(`a receipt of release 0.${name} still verifies`, () => {
    const { network, request, answer } = receipt
    const saved = readReleaseFile(name, 'receipt.json')
    // The samples have the bare id, as releases before the full id had.
    const { validators } = checkReceipt(saved, { network })
    const proven = verifyReceipt(saved, { network, validators })
    expect(proven).toMatchObject({ request, answer: { payload: answer } })
  })
}

for (const name of listReleases()) {
  const { shared, secret } = readReleaseSample(name)
  if (shared === undefined) continue
  it(`a share of release 0.${name} still opens its sealed value`, async () => {
    const keyPair = fromRecoveryPhrase(USER.phrase)
    await expect(unseal(shared.sealed, keyPair)).rejects.toMatchObject({ code: 'not_for_you' })
    expect(await unseal(shared.sealed, keyPair, { shares: [shared.share] })).toBe(secret)
  })
}
