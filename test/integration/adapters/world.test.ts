import { createCipheriv, createHmac } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { constants } from 'node:os'
import { join, resolve } from 'node:path'
import { describe, expect, it } from 'vitest'
import { loadLibc } from '../../../src/base/system/libc.ts'
import { listDescendants, readUsage } from '../../../src/contract/process/process-tree.ts'
import { IS_LONG } from '../../helpers/long.ts'
import { needsLanguage } from '../../helpers/projects.ts'
import { atWire, NEEDS_TRACER, START_MS, secretOf, useAdapter } from '../../unit/adapters/world-helpers.ts'
import { build, type TestOptions, until } from '../../unit/contract/helpers.ts'

const { EPERM, EACCES } = constants.errno
const fixture = (name: string) => resolve('test/fixtures/world', name)
const adapt = useAdapter()
const probe = (more?: TestOptions) => adapt('stdio', ['python3', '-S', 'bin/probe.py'], [fixture('probe.py')], more)
const server = (more?: TestOptions) =>
  adapt('http', ['node', 'bin/server.cjs'], [fixture('server.cjs')], more, ['timeout=60', 'shutdown=false'])

describe('a program in the agreed world', { ...NEEDS_TRACER, timeout: 300_000 }, () => {
  it('sees the same on two machines, whatever they have run before', async () => {
    const machines = [probe(), probe({ env: { TZ: 'Asia/Kathmandu' } })]
    const names = Array.from({ length: 3000 }, (_, index) => `a rather long name ${index}`)
    for (const [index, { runner, run }] of machines.entries()) {
      mkdirSync(join(runner.dir, 'state/many'))
      for (const name of index ? names : names.toReversed()) writeFileSync(join(runner.dir, 'state/many', name), '')
      writeFileSync(join(runner.dir, 'state/old'), 'x')
      utimesSync(join(runner.dir, 'state/old'), index, index)
      await run([`for _ in range(${1 + 5 * index}): os.system(':')`])
    }
    const script = `
child = subprocess.Popen(['sh', '-c', 'echo $$ $PPID; date +%s; head -c 6 </dev/urandom | base64'], stdout=-1, text=True)
seen = dict(ms=time.time_ns() // 10**6, local=time.ctime(), bytes=os.urandom(8).hex(), hash=hash('text'), cwd=os.getcwd(),
  pids=[os.getppid(), os.getpid(), child.pid], child=child.stdout.read().split(), host=os.uname().nodename,
  cpus=len(os.sched_getaffinity(0)), old=list(os.stat('old')), folder=list(os.stat('many')), names=os.listdir('many'))`
    const [one, other] = await Promise.all(machines.map(({ run }) => run([script, script])))
    expect(other).toEqual(one)
    const [first, second] = one ?? []
    expect([first.ms, second.ms]).toEqual([START_MS + 1000, START_MS + 1001])
    expect(first.names).toEqual(names.toSorted())
    expect(first.child.slice(0, 3).map(Number)).toEqual([first.pids[2], first.pids[1], Math.floor(first.ms / 1000)])
    expect([second.bytes === first.bytes, second.child[3] === first.child[3]]).toEqual([false, false])
  })

  it('gets the stream of ChaCha20 that the protocol names, whatever else it draws', async () => {
    const script = 'os.urandom(5); a = os.urandom(100); os.urandom(9); seen = [a.hex(), os.urandom(100).hex()]'
    const seed = createHmac('sha256', Buffer.from(secretOf(0), 'hex'))
      .update('string request 0')
      .digest()
    const streamOf = (draw: number) =>
      createCipheriv('chacha20', seed, Uint32Array.of(0, draw, 100, 1))
        .update(Buffer.alloc(100))
        .toString('hex')
    expect(await probe().run([script])).toEqual([[streamOf(0), streamOf(1)]])
  })

  it('can signal, wait for and look at its processes by their agreed ids', async () => {
    const script = `
child = subprocess.Popen(['sleep', '600'], start_new_session=True)
stat = open(f'/proc/{child.pid}/stat').read()
group = os.getpgid(child.pid)
os.killpg(group, signal.SIGTERM)
waited = os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT).si_pid
seen = ['(sleep)' in stat, group == waited == child.pid, os.wait() == (child.pid, signal.SIGTERM)]
threading.Thread(target=time.sleep, args=[600], daemon=True).start()
seen.append(libc.setgid(os.getgid()))`
    expect(await probe().run([script])).toEqual([[true, true, true, 0]])
  })

  it("keeps the times that it gives to files, and those of the system's files", async () => {
    const script = `open('a', 'w').close(); os.utime('a', (5, 7)); seen = [os.stat(name).st_mtime // 1 for name in ('a', '/bin/sh')]`
    expect(await probe().run([script])).toEqual([[7, Math.floor(statSync('/bin/sh').mtimeMs / 1000)]])
  })

  async function expectAlikeAndNew(machines: ReturnType<typeof server>[], times = [0, 1, 1000, 1001, 1002, 2000]) {
    const serve = async ({ run }: ReturnType<typeof server>) => [
      ...(await run(['POST /', 'POST /'])),
      ...(await run(['POST /', 'POST /', 'POST /'])),
      ...(await run(['POST /'], { continues: false }))
    ]
    const [one = [], other] = await Promise.all(machines.map(serve))
    expect(other).toEqual(one)
    expect(one.map(({ now }) => now - START_MS)).toEqual(times)
    expect(new Set(one.map(({ id }) => id)).size).toBe(one.length)
    return one
  }

  it("answers alike on two machines as a Node.js server, also from OpenSSL's generator", async () => {
    const [first] = await expectAlikeAndNew([server(), server()])
    expect(first.id).toMatch(/^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/)
    expect([first.math >= 0 && first.math < 1, first.die >= 1 && first.die < 7]).toEqual([true, true])
    expect(first.sorted).toMatch(/^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/)
    expect(first.part).toMatch(/^0000(?!0{16})[0-9a-f]{16}0000$/)
  })

  if (IS_LONG)
    it('answers alike on two machines as a static Go server', needsLanguage('go'), async () => {
      const program = build('go', ['build', '-o', '%o', fixture('server.go')], { CGO_ENABLED: '0' })
      // Each request sleeps for 5 ms before it reads the clock.
      await expectAlikeAndNew(
        [0, 1].map(() => adapt('http', ['bin/program'], [program])),
        [5, 11, 1005, 1011, 1017, 2005]
      )
    })

  it('gives a Node.js server bytes that do not depend on its addresses', async () => {
    const moved = adapt('http', ['setarch', '--addr-compat-layout', 'node', 'bin/server.cjs'], [fixture('server.cjs')])
    const [one, other] = await Promise.all([server(), moved].map(async ({ run }) => (await run(['POST /']))[0]))
    expect(other.key).not.toBe(one.key)
    expect({ ...other, key: one.key }).toEqual(one)
  })
})

describe('the logical clock', { ...NEEDS_TRACER, timeout: 300_000 }, () => {
  it('dates a changed file with its request, passes while a server polls, and gives each start other process ids', async () => {
    const { run } = server()
    const [first, second, polled] = await run(['POST /', 'POST /', 'POST /poll'])
    expect([first.changed, second.changed].map(Math.floor)).toEqual([first.now, second.now])
    expect(polled.now).toBeGreaterThan(second.now + 200)
    const [restarted] = await run(['POST /'], { continues: false })
    expect(restarted.pid).not.toBe(first.pid)
  })

  it('is left out while the wire version has only the rules of stored adapters', async () => {
    const beforeMs = Date.now()
    for (const wireVersion of [7, 8])
      expect((await probe().run(['seen = 1000 * time.time()'], atWire(wireVersion)))[0]).toBeGreaterThanOrEqual(
        beforeMs
      )
  })

  it('finds the frequency of the TSC from wire version 10 on, which Abseil would measure by sleeping', async () => {
    const script = `
try: seen = open('/sys/devices/system/cpu/cpu0/tsc_freq_khz').read()
except OSError: seen = 'missing'`
    const { run } = probe()
    const runAt = (wireVersion: number) => run([script], atWire(wireVersion))
    expect(await runAt(9)).not.toEqual(['1000000\n'])
    expect(await runAt(10)).toEqual(['1000000\n'])
  })

  it('moves both clocks by the length of each wait, and dates the next request after it', async () => {
    const waits = {
      sleep: 'time.sleep(0.02)',
      select: 'assert select.select([os.pipe()[0]], [], [], 0.02) == ([], [], [])',
      poll: 'select.poll().poll(20)',
      epoll: 'select.epoll().poll(0.0195)',
      lock: 'threading.Event().wait(0.02)',
      signal: 'signal.sigtimedwait([signal.SIGUSR1], 0.02)',
      child: "os.system('sleep 0.02')",
      alarm: `signal.pthread_sigmask(signal.SIG_BLOCK, [14]); signal.setitimer(0, 0.02); signal.sigwait([14])`,
      deadline: 'libc.sem_timedwait(bytes(64), (ctypes.c_long * 2)(*divmod(time.time_ns() + 2 * 10**7, 10**9)))',
      threads: `all = [threading.Thread(target=time.sleep, args=[0.02]) for _ in range(20)]
for act in 'start', 'join': [getattr(thread, act)() for thread in all]`
    }
    const measure = (wait: string) => `import select
wall, steady = time.time_ns(), time.monotonic_ns()
${wait}
seen = [wall // 10**6 - ${START_MS}, (time.time_ns() - wall) // 10**6, (time.monotonic_ns() - steady) // 10**6]`
    const seen = await probe().run(Object.values(waits).map(measure))
    expect(seen).toEqual(Object.keys(waits).map((_, index) => [21 * index, 20, 20]))
  })

  it('ends loops that wait for a clock', async () => {
    const loops = ['pass', 'time.sleep(0.0002)'].map(
      (body) => `for clock in time.time, time.monotonic, time.process_time:
    end = clock() + 0.02
    while clock() < end: ${body}
seen = True`
    )
    expect(await probe().run(loops)).toEqual(loops.map(() => true))
  })

  it('lets a signal interrupt a sleep, and a pause not prolong it', async () => {
    const script = `
signal.signal(signal.SIGUSR1, lambda *_: None)
began, left = time.time_ns(), (ctypes.c_long * 2)()
subprocess.Popen(['sh', '-c', 'sleep 0.01; kill -STOP $PPID; sleep 0.01; kill -CONT $PPID; sleep 0.01; kill -USR1 $PPID'])
result = libc.nanosleep((ctypes.c_long * 2)(0, 10**8), left)
seen = [result, left[1] // 10**6, (time.time_ns() - began) // 10**6]`
    expect(await probe().run([script])).toEqual([[-1, 70, 30]])
  })

  it("runs a server's timers by the ledgers' time, and before a restart", async () => {
    const { runner, run } = adapt('http', ['node', 'bin/server.cjs'], [fixture('server.cjs')], {}, [
      'timeout=60',
      'shutdown=false'
    ])
    const file = join(runner.dir, 'state/later')
    const savedMs = () => existsSync(file) && Number(readFileSync(file, 'utf8')) - START_MS
    await run(['POST /later'])
    await run(['POST /'])
    expect(savedMs()).toBe(false)
    await run(['POST /later'])
    expect(savedMs()).toBe(1999)
    await run([], { renews: 'common', timeMs: START_MS + 4000 })
    // Its wall clock stays behind the coming ledger.
    expect(savedMs()).toBe(3998)
  })

  it('runs no timer while the adapter is held up before it sends a request', async () => {
    const words = ['node', 'bin/server.cjs']
    const args = [
      '--require',
      './bin/stall.cjs',
      'bin/hp-adapter.mjs',
      'http',
      'timeout=60',
      'shutdown=true',
      '--',
      ...words
    ]
    const { run } = adapt('http', words, [fixture('server.cjs'), fixture('stall.cjs')], { args })
    const [, { now }] = await run(['POST /tick', 'POST /'])
    expect(now - START_MS).toBe(1)
  })

  it('runs no timer while the adapter waits for the server to close the connection', async () => {
    const [, , { now }] = await server().run(['POST /tick', 'POST /unclosed', 'POST /'])
    expect(now - START_MS).toBe(2)
  })

  const CONNECT = `import select, socket
listener = socket.create_server(('127.0.0.1', 0))
sender = socket.create_connection(listener.getsockname())
receiver = listener.accept()[0]`

  it('runs no timer while bytes are on their way through the loopback', async () => {
    // The kernel holds the second byte back until the first is acknowledged, and delays that by 40 ms of real time.
    const script = `${CONNECT}
receiver.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 0)
sender.send(b'a'); sender.send(b'b')
seen = ''
while len(seen) < 2 and select.select([receiver], [], [], 0.001)[0]: seen += receiver.recv(2).decode()`
    expect(await probe().run([script, script, script])).toEqual(['ab', 'ab', 'ab'])
  })

  it('runs timers while bytes wait for a receiver that does not read', async () => {
    const script = `${CONNECT}
sender.settimeout(0.02)
try:
    while True: sender.send(bytes(1 << 20))
except socket.timeout: seen = True`
    expect(await probe().run([script])).toEqual([true])
  })

  it('gives a server the same file times wherever the ticks of the kernel fall', async () => {
    const [written, , seen] = await server().run(['POST /write', 'POST /served', 'POST /written'])
    expect(Math.floor(seen.changed)).toBe(written.now)
  })

  it('gives agreed bytes by every call, also to a process that wants to be undumpable', async () => {
    const script = `
device, (out, into) = os.open('/dev/urandom', os.O_RDONLY), os.pipe()
libc.prctl(4, 0, 0, 0, 0)
os.sendfile(into, device, None, 8); os.splice(device, into, 8)
part = bytearray(8); os.preadv(device, [part], 3)
seen = [os.read(out, 8).hex(), os.read(out, 8).hex(), part.hex(), os.pread(device, 8, 0).hex(), os.read(device, 8).hex()]`
    const [[one], [other]] = [await probe().run([script]), await probe().run([script])]
    expect(other).toEqual(one)
    expect(new Set(one).size).toBe(5)
  })

  it('shows the modes that the program has set, and no rights of others on older files', async () => {
    const modes = `seen = [oct(os.stat(name).st_mode & 0o777) for name in 'ab']`
    const seen = await probe().run([`open('a', 'w'); open('b', 'w'); os.chmod('b', 0o750); ${modes}`, modes])
    expect(seen).toEqual([
      ['0o644', '0o750'],
      ['0o600', '0o700']
    ])
  })
})

describe('the sandbox with the tracer', { ...NEEDS_TRACER, timeout: 300_000 }, () => {
  /** The tracer is the contract's first process. */
  const TRY_OUT = `
import errno
def refusal(act):
    try: act(); return 0
    except OSError as error: return error.errno
part = (ctypes.c_long * 2)()
seen = dict(
  ptrace=[errno_of(libc.ptrace(request, 2, 0, 0)) for request in (0, 16, 0x4206)],
  memory=[errno_of(call(os.getpid(), part, 1, part, 1, 0)) for call in (libc.process_vm_readv, libc.process_vm_writev)],
  tracer=[open('/proc/2/comm').read(), refusal(lambda: open('/proc/2/mem')), refusal(lambda: os.readlink('/proc/2/fd/0'))],
  others=[errno_of(libc.unshare(0x10000000)), errno_of(libc.chroot(b'/')), refusal(lambda: open('../bin/x', 'w')) == errno.EROFS],
  secrets=os.listdir('../cfg'),
  order=refusal(lambda: os.pwrite(1, bytes(56), 0x1f6870 << 32)),
  held=[name for name in os.listdir('/proc/self/fd') if 'hp-tracer' in os.path.realpath('/proc/self/fd/' + name)])`

  it('refuses to the program all that it did before, and orders too', async () => {
    const { runner, run } = probe()
    writeFileSync(join(runner.dir, 'cfg/hp.cfg'), 'secret')
    expect(await run([TRY_OUT])).toEqual([
      {
        ptrace: [EPERM, EPERM, EPERM],
        memory: [EPERM, EPERM],
        tracer: ['hp-tracer\n', EACCES, EACCES],
        others: [EPERM, EPERM, true],
        secrets: [],
        order: EPERM,
        held: []
      }
    ])
  })

  it('shows the same files, descriptors and rights as without the tracer', async () => {
    const script = `
status = dict(line.split(':', 1) for line in open('/proc/self/status'))
seen = dict(
  rights=[status[name] for name in ('Uid', 'Gid', 'CapPrm', 'CapEff', 'CapBnd', 'NoNewPrivs', 'Seccomp')],
  mounts=[line.split()[4:6] for line in open('/proc/self/mountinfo')],
  # The tracer's own file counts as one more descriptor.
  limits=[line for line in open('/proc/self/limits') if 'open files' not in line],
  names=[sorted(os.listdir(path)) for path in ('/', '/dev', '..', '/proc/self/fd')])
agreed = os.getpid() > 5 * 10**6
seen = [agreed, seen]`
    const { run } = probe()
    const [[traced], [plain]] = [await run([script]), await run([script], { secret: undefined })]
    expect([traced[0], plain[0]]).toEqual([true, false])
    expect(traced[1]).toEqual(plain[1])
    // The sandbox itself must refuse again what the tracer has refused.
    expect(await run(['seen = errno_of(libc.ptrace(0, 0, 0, 0))'], { secret: undefined })).toEqual([EPERM])
  })

  it('gives a contract that only claims to be an adapter no way to trace, or to change the tracer', async () => {
    const script = `
import ctypes, os, subprocess, sys
libc = ctypes.CDLL(None, use_errno=True)
path = next(path for path in map('/proc/self/fd/{}'.format, range(9)) if 'hp-tracer' in os.path.realpath(path))
path = path.replace('self', str(os.getpid()))
try: os.write(os.open(path, os.O_WRONLY), b'x'); changed = True
except OSError: changed = False
second = subprocess.run([path, *'0' * 13, '/bin/true']).returncode
print(libc.ptrace(0, 0, 0, 0), ctypes.get_errno(), changed, second, file=sys.stderr, flush=True)
os.write(4, b'done - 0\\n'); os.read(3, 1 << 20); os.read(3, 1)`
    const { runner, run } = probe()
    await run([], {
      program: { hash: '', binary: 'python3', args: ['-c', script], settings: ['adapter=stdio', 'resident=true'] }
    })
    expect(readFileSync(join(runner.dir, 'log/contract.stderr.log'), 'utf8')).toBe(`-1 ${EPERM} False 125\n`)
  })

  it('stops every thread between ledgers, and ends all processes with the runner', async () => {
    const { runner, run } = server()
    await run(['POST /beat'])
    const [tracer, ...others] = listDescendants(
      listDescendants(process.pid, 1000).find((pid) => readUsage(pid)?.name === 'hp-tracer') as number,
      100
    )
    const statesOf = (pid: number) => readdirSync(`/proc/${pid}/task`).map((task) => readUsage(Number(task))?.state)
    expect(others.length).toBeGreaterThanOrEqual(2)
    await until(() => others.flatMap(statesOf).every((state) => state === 't' || state === 'T'))
    expect(await run(['POST /served'])).toEqual([{ served: 1 }])
    await runner.stop()
    expect([tracer as number, ...others].filter((pid) => readUsage(pid)?.isAlive)).toEqual([])
  })
})

describe('without the agreed world', { ...NEEDS_TRACER, timeout: 300_000 }, () => {
  const { createProgram: _, ...libc } = loadLibc()

  it.for([
    ['there is no sandbox', { sandbox: { mode: 'off' } }, {}],
    ['the tracer does not work here', { libc }, {}],
    ['the network is below wire version 7', {}, { secret: undefined, seq: 1000 }]
  ] as const)(
    'the program runs on the clock of the machine, and the runner says that %s',
    async ([why, more, ledger]) => {
      const { runner, run } = probe(more)
      const beforeMs = Date.now()
      expect((await run(['seen = 1000 * time.time()'], ledger))[0]).toBeGreaterThanOrEqual(beforeMs)
      expect(runner.worldLack?.found).toContain(why)
    }
  )

  it('a young network, which raises its wire version by itself, is not told to upgrade', async () => {
    const { runner, run } = probe({})
    await run(['seen = 1'], { secret: undefined, seq: 1 })
    expect(runner.worldLack).toBeNull()
  })
})
