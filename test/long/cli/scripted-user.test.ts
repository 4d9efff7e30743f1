import { describe, expect, it } from 'vitest'
import { runCli } from '../../helpers/cli.ts'
import { Cluster } from '../../helpers/cluster.ts'

describe('a scripted client', () => {
  it('ends with 0 when all its lines are executed and their outputs printed, however many these are', async () => {
    const cluster = await Cluster.start({ nodes: 1, contract: 'terse.sh', config: { roundtime: 500 } })
    const words = Array.from({ length: 300 }, (_, index) => `word${index}`)
    const script = ['client', cluster.node(0).userUrl, '--lines', '--timeout', '60']
    const { code, stdout, stderr } = await runCli(script, undefined, `${words.join('\n')}\nquiet\n`)
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' })
    expect(stdout.split(/\s+/).filter((word) => word.startsWith('word'))).toEqual(words)
    expect(await runCli(script, undefined, 'quiet')).toEqual({ code: 0, stdout: '', stderr: '' })
  })

  it('sends more lines than a node takes in a minute no faster than that', async () => {
    const cluster = await Cluster.start({ nodes: 1, contract: 'terse.sh', config: { pubmaxcpm: 300 } })
    const script = ['client', cluster.node(0).userUrl, '--lines', '--timeout', '60']
    expect(await runCli(script, undefined, 'quiet\n'.repeat(330))).toEqual({ code: 0, stdout: '', stderr: '' })
  })
})
