/** A server's bytes from C++'s random_device, which asks the processor where it can. */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { brief, openAdapted } from '../../helpers/adapted.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { installed } from '../../helpers/devnet-talk.ts'
import { skipFor } from '../../helpers/needs.ts'
import { findTracingLack } from '../../helpers/tracing-lack.ts'

const DRAW = '#include <cstdio>\n#include <random>\nint main() { printf("%u", std::random_device()()); }'
const SERVER = `require('http').createServer(({ url }, response) =>
  response.end(url === '/preload' ? process.env.LD_PRELOAD : require('child_process').execFileSync(__dirname + '/draw'))
).listen(3000)`

describe('a server', skipFor(findTracingLack()), () => {
  it('gets agreed bytes in random_device, unless "entropy" is false', installed('g++'), async () => {
    const draw = join(await makeTempDir(), 'draw')
    execFileSync('g++', ['-o', draw, '-xc++', '-'], { input: DRAW })
    const ask = async (options: object, ...paths: string[]) => {
      const json = {
        adapter: 'http',
        binary: 'node',
        binargs: ['bin/app.js'],
        adapteroptions: { linger: 0, ...options }
      }
      const build = ['cp', draw, 'bin/draw']
      const { send } = await openAdapted({ ...json, build }, { 'bin/app.js': SERVER })
      return (await send(paths.map((path) => `POST ${path}`))).answers.map(brief)
    }
    const drawn = await ask({}, '/', '/')
    expect(drawn).toEqual([expect.stringMatching(/^200 \d+$/), expect.not.stringMatching(`^${drawn[0]}$`)])
    expect(await ask({}, '/', '/')).toEqual(drawn)
    // The second library gives callers their remote address.
    expect(await ask({ entropy: false }, '/preload')).toEqual(['200 /proc/hp-preload.so:/tmp/hp-adapter/server/peer'])
  })
})
