import { describe, expect, it } from 'vitest'
import { RepeatedReads } from '../../../src/adapters/http/repeated-reads.ts'

describe('repeated reads', () => {
  it('leave a counted id to a ledger again when a restarted server counts from the beginning', async () => {
    const repeated = new RepeatedReads()
    const startServer = () => {
      let count = 0
      return async () => Buffer.from(`HTTP 200\n\nsession-0000000${++count}`)
    }
    expect(await repeated.serve(startServer())).toBeNull()
    expect(await repeated.serve(startServer())).toBeNull()
  })

  it('do not repeat a page that has kept its ids before', async () => {
    const repeated = new RepeatedReads()
    let reads = 0
    const read = async () => {
      reads++
      return Buffer.from('HTTP 200\n\nabcdef0123456789')
    }
    expect(await repeated.serve(read)).not.toBeNull()
    expect(await repeated.serve(read)).not.toBeNull()
    expect(reads).toBe(3)
  })
})
