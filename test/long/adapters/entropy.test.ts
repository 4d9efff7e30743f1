/** What a server takes from sources that the tracer does not see, or cannot make equal. */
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
const JAVA = `import java.util.*;
public class App {
  public static void main(String[] args) throws Exception {
    var server = com.sun.net.httpserver.HttpServer.create(new java.net.InetSocketAddress("127.0.0.1", 8000), 0);
    server.createContext("/", exchange -> {
      var body = (Map.of("id", 1, "name", 2, "price", 3, "stock", 4) + " " + Set.of(1, 2, 3, 4, 5, 6)).getBytes();
      exchange.sendResponseHeaders(200, body.length);
      exchange.getResponseBody().write(body);
      exchange.close();
    });
    server.start();
  }
}`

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
    expect(await ask({ entropy: false }, '/preload')).toEqual(['200 /proc/hp-preload.so'])
  })

  it("lists Java's Map.of and Set.of in one order, whenever it has started", installed('javac'), async () => {
    const json = { adapter: 'http', build: ['javac', '-d', 'bin', 'App.java'], binary: 'java' }
    const { send } = await openAdapted({ ...json, binargs: ['-cp', 'bin/', 'App'] }, { 'App.java': JAVA })
    const answers: string[] = []
    for (const minutes of [1, 2, 3]) answers.push(...(await send(['POST /'], { minutes })).answers.map(brief))
    expect(answers[0]).toMatch(/^200 .*price=3/)
    expect(answers).toEqual([answers[0], answers[0], answers[0]])
  })
})
