import { expect, it, vi } from 'vitest'
import { Jobs } from '../../../../../src/sdk/node/jobs.js'

const edition = vi.hoisted(() => ({ IS_EDITION_0_3: false, IS_BEFORE_EDITION_0_6: false }))
vi.mock('../../../../../src/sdk/node/edition.js', () => edition)

it('takes a record with further keys as a schedule only before edition 0.6', () => {
  const jobs = new Jobs(1000, false, { remind() {} }, `${import.meta.dirname}/no-state`)
  const reminder = { at: 2000, text: 'call back' }
  expect(() => jobs.schedule('remind', reminder)).toThrow('has no key "text"')
  edition.IS_BEFORE_EDITION_0_6 = true
  jobs.schedule('remind', reminder)
  expect(jobs.dueOf('remind')).toBe(2000)
})
