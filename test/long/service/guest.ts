/** A virtual machine in QEMU. It is emulated in software, so it needs no KVM, and it has no network device. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { needs } from '../../helpers/needs.ts'
import type { GuestDisk } from './guest-disk.ts'

const QEMU = 'qemu-system-x86_64'

/** The guest gets this machine's Node.js, so their processors must be of one kind. */
export const NEEDS_GUEST =
  process.arch === 'x64'
    ? needs(
        `root, debootstrap, mkfs.ext4 and ${QEMU}`,
        process.getuid?.() === 0 &&
          ['debootstrap', 'mkfs.ext4', QEMU].every((tool) => spawnSync(tool, ['--version']).error === undefined)
      )
    : needs('x86-64', false)

const OPTIONS = [
  '-nodefaults -nic none -display none -no-reboot -accel tcg -cpu Westmere -smp 1 -m 2048 -device virtio-rng-pci',
  // The guest's clock counts instructions, so a slow host trips none of the node's time limits.
  '-icount shift=0',
  // What the guest has written outlives QEMU in the host's page cache, so the host need not sync it.
  '-drive file=/dev/fd/3,format=raw,if=virtio,cache=unsafe',
  '-chardev socket,id=console,fd=4 -serial chardev:console',
  '-chardev stdio,id=commands -device virtio-serial-pci -device virtserialport,chardev=commands,nr=1'
].flatMap((line) => line.split(' '))

const KERNEL_OPTIONS = [
  'root=/dev/vda rw panic=-1',
  // Hardening, self-tests and the search for further devices only slow the emulator down.
  'norandmaps mitigations=off init_on_alloc=0 cryptomgr.notests systemd.mask=systemd-udev-trigger.service',
  // The console shows the node's log, and little else.
  'console=ttyS0 quiet systemd.journald.forward_to_console=1 systemd.log_level=notice systemd.mask=getty.target'
].join(' ')

const EXCERPT_LINES = 60

export class Guest {
  private readonly disk: GuestDisk
  #power: { qemu: ChildProcess; lines: AsyncIterator<string>; ended: Promise<unknown> } | undefined
  readonly #console: string[] = []

  constructor(disk: GuestDisk) {
    this.disk = disk
  }

  /** The last lines of the console, of QEMU's complaints, and of the commands. */
  get excerpt(): string {
    return this.#console.slice(-EXCERPT_LINES).join('\n')
  }

  /** Resolves when systemd has started all services. */
  async boot(): Promise<void> {
    const { image, kernel, initrd } = this.disk
    const system = ['-kernel', kernel, '-initrd', initrd, '-append', KERNEL_OPTIONS]
    // The kernel ends QEMU with this process, however that ends.
    const qemu = spawn('setpriv', ['--pdeathsig', 'KILL', QEMU, ...OPTIONS, ...system], {
      stdio: ['pipe', 'pipe', 'pipe', image.fd, 'pipe']
    })
    const linesOf = (fd: number) => createInterface({ input: qemu.stdio[fd] as Readable, crlfDelay: Infinity })
    for (const fd of [2, 4]) linesOf(fd).on('line', (line) => this.#note(line))
    for (const each of [qemu, qemu.stdin]) each?.on('error', ({ message }: Error) => this.#note(message))
    const ended = new Promise((resolve) => qemu.on('close', resolve))
    this.#power = { qemu, lines: linesOf(1)[Symbol.asyncIterator](), ended }
    this.#note('(power on)')
    if ((await this.#read(() => {})) === null) throw new Error('the guest did not boot')
  }

  /**
   * Runs a shell command in the operator's home, one at a time. Resolves with its exit code, or with null if the power
   * went first. Even then `onLine` has seen all that has left the guest.
   */
  watch(command: string, onLine: (line: string) => void): Promise<number | null> {
    this.#note(`$ ${command}`)
    this.#power?.qemu.stdin?.write(`${Buffer.from(command).toString('base64')}\n`)
    return this.#read(onLine)
  }

  /** Runs a command that must succeed, and returns its stdout and stderr. */
  async run(command: string): Promise<string> {
    const lines: string[] = []
    const code = await this.watch(command, (line) => lines.push(line))
    const output = lines.join('\n').trim()
    if (code !== 0) throw new Error(`guest$ ${command}\n${output}\n(${code === null ? 'power off' : `exit ${code}`})`)
    return output
  }

  /** The guest loses its page cache. No sector is torn, and no write that has reached the disk is lost. */
  async cutPower(): Promise<void> {
    this.#power?.qemu.kill('SIGKILL')
    await this.#power?.ended
  }

  async remove(): Promise<void> {
    await this.cutPower()
    await this.disk.image.close()
  }

  async #read(onLine: (line: string) => void): Promise<number | null> {
    for (;;) {
      const next = await this.#power?.lines.next()
      if (next === undefined || next.done) return null
      const code = /^guest: exit (\d+)$/.exec(next.value)?.[1]
      if (code !== undefined) return Number(code)
      onLine(next.value)
    }
  }

  #note(line: string): void {
    // A command in a loop would push the node's log out of the excerpt.
    if (/ sudo\[\d+\]: /.test(line)) return
    this.#console.push(line)
    if (process.env.HP_DEBUG) process.stderr.write(`${new Date().toISOString()} ${line}\n`)
  }
}
