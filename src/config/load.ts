/**
 * Loads hp.cfg into the `NodeConfig` from which a node starts. settings.ts adds what the environment gives, and read.ts
 * checks each key on its own. This file adds the checks that involve several keys or other files, and groups the flat
 * keys by the part of the node that uses them.
 */

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { stat } from 'node:fs/promises'
import { homedir } from 'node:os'
import { basename, join, resolve } from 'node:path'
import { createSecureContext, type SecureContextOptions } from 'node:tls'
import type { ConsensusConfig } from '../base/model/index.ts'
import { WIRE } from '../base/model/wire.ts'
import { describeSpan, durationMs, spellOutAmbiguous } from '../base/util/duration.ts'
import { adviseOnNotExecutable, findInPath, isExecutable } from '../base/util/executable.ts'
import { isReachable, statOrNull } from '../base/util/files.ts'
import { describeMissingPython, findInstalledCommand, pythonVersionIn } from '../base/util/interpreters.ts'
import { errorCodeOf, messageOf } from '../base/util/thrown.ts'
import { readTlsFile } from '../base/util/tls-files.ts'
import { fitBuffers, fitReads, shareMemory } from './contract-memory.ts'
import { crossCheck } from './cross-checks.ts'
import { isDeployed } from './deployed.ts'
import { ConfigProblems, type Report } from './errors.ts'
import { withFirstPatch } from './first-patch.ts'
import { CONFIG_KEY_NAMES, CONFIG_KEYS, type RawConfig } from './keys.ts'
import { readMemoryBytes } from './machine-memory.ts'
import { readDefaultName } from './names.ts'
import { contractPaths } from './paths.ts'
import { hasIpv6 } from './ports.ts'
import { checkConfigShape } from './read.ts'
import { readSettings, type Settings, type SettingsOptions } from './settings.ts'
import type { NodeConfig, UsersConfig } from './types.ts'
import { INT32_MAX } from './user-limits.ts'
import { findUnknown, keysOf } from './variables.ts'

export interface LoadOptions extends SettingsOptions {
  /** False leaves out the files that only a running node needs: the contract and the certificate. */
  checkFiles?: boolean
}

/** Resolves the contract's program in the node directory. A bare name is also looked up on PATH. */
async function resolveBinary(written: string, dir: string): Promise<string> {
  const path = resolve(dir, written)
  if (written.includes('/') || (await isReachable(path))) return path
  return findInstalledCommand(written) ?? path
}

async function checkBinary(written: string, path: string, report: Report): Promise<void> {
  // A program inside the state may be missing now, and arrive with a state copy or a later ledger.
  if (/^(\.\/)?state\//.test(written)) return
  const found = await stat(path).catch((error: unknown) => errorCodeOf(error) ?? 'EIO')
  if (typeof found === 'string') {
    if (pythonVersionIn(written) !== null)
      return report('binary-missing', 'binary', `${describeMissingPython(written)}: install it, or correct the PATH`)
    const inHome = written.startsWith('~/') ? join(homedir(), written.slice(2)) : null
    const isInHome = inHome !== null && isExecutable(inHome)
    const elsewhere = isInHome ? inHome : findInPath(written.slice(written.lastIndexOf('/') + 1))
    const hint = elsewhere === null ? 'put the executable there or correct the path' : `did you mean "${elsewhere}"?`
    const why = found === 'ENOENT' || found === 'ENOTDIR' ? 'does not exist' : `cannot be read (${found})`
    return report('binary-missing', 'binary', `binary ${path} ${why}: ${hint}`)
  }
  if (!found.isFile()) return report('binary-missing', 'binary', `binary ${path} is not a file: correct the path`)
  if (!isExecutable(path)) {
    report('binary-not-executable', 'binary', `binary ${path} is not executable: ${adviseOnNotExecutable(path)}`)
  }
}

/** A wrong `bin_path` in the genesis would stay for ever. Once there are ledgers, they name the program. */
async function checkFirstProgram({ dir, contract: { binary } }: NodeConfig, report: Report): Promise<void> {
  const hasLedgers = await isReachable(contractPaths(dir).ledgers)
  if (!hasLedgers && basename(binary) !== 'node') await checkBinary(binary, binary, report)
}

/** Warns of arguments that name a missing file in bin/, such as an interpreter's script. */
async function checkArguments(args: string[], dir: string): Promise<string[]> {
  const named = args.filter((word) => /^(\.\/)?bin\/./.test(word))
  const found = await Promise.all(named.map((word) => statOrNull(resolve(dir, word))))
  return named
    .filter((_, index) => found[index] === null)
    .map((word) => `binargs names ${word}, and there is no ${resolve(dir, word)}: put it there`)
}

const ONLY_FOR_ROOT =
  "Root reads a certificate and its matching key for a node only when the node's owner calls `sudo hp-p2p`. To run the node and its contract as root instead, give it to root with `chown -R root:`"

/** Reports an unreadable file and returns null. */
async function readPem(key: string, path: string, report: Report): Promise<Buffer | null> {
  try {
    return await readTlsFile(path)
  } catch (error) {
    const code = errorCodeOf(error)
    const remedy = `correct the path or its mode${code === 'EACCES' ? `. ${ONLY_FOR_ROOT}` : ''}`
    report('wrong-value', key, `${key} ${path} cannot be read (${code}): ${remedy}`)
    return null
  }
}

async function checkCertificate(tls: { certPath: string; keyPath: string }, report: Report): Promise<void> {
  const cert = await readPem('pubcert', tls.certPath, report)
  const key = await readPem('pubkeyfile', tls.keyPath, report)
  if (cert === null || key === null) return
  const problemOf = (options: SecureContextOptions): string | null => {
    try {
      createSecureContext(options)
      // OpenSSL compares the two only if they are of one type.
      if (options.key === undefined || new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) return null
      return 'the key is of another type'
    } catch (error) {
      return messageOf(error).split('\n')[0] as string
    }
  }
  const certProblem = problemOf({ cert })
  if (certProblem !== null) {
    const text = `pubcert ${tls.certPath} holds no certificate (${certProblem}): it must be a PEM file`
    return report('wrong-value', 'pubcert', text)
  }
  const keyProblem = problemOf({ cert, key })
  if (keyProblem !== null) {
    const text = `pubkeyfile ${tls.keyPath} holds no private key of pubcert (${keyProblem}): it must be a PEM file`
    report('wrong-value', 'pubkeyfile', text)
  }
}

/** 0 stands for no limit. */
function unlessZero(limit: number): number {
  return limit === 0 ? INT32_MAX : limit
}

/** A directory may move to a machine or a container without IPv6, where `::` cannot be bound. */
function hostOf(ip: string): string {
  return ip === '::' && !hasIpv6() ? '0.0.0.0' : ip
}

function usersOf(raw: RawConfig, dir: string): UsersConfig {
  const tls =
    raw.pubcert === null || raw.pubkeyfile === null
      ? null
      : { certPath: resolve(dir, raw.pubcert), keyPath: resolve(dir, raw.pubkeyfile) }
  return {
    host: hostOf(raw.ip),
    port: raw.pubport,
    hpPort: raw.hpport,
    ...(raw.pubproxies.length > 0 && { proxies: raw.pubproxies }),
    ...(raw.puborigins.length > 0 && { origins: raw.puborigins }),
    ...(!raw.pubhttp && { isHttpOff: true }),
    refusedBytesPerDay: raw.pubmaxrefused,
    limits: {
      messageBytes: raw.pubmaxsize,
      messagesPerMinute: unlessZero(raw.pubmaxcpm),
      connections: raw.pubmaxconns,
      connectionsPerAddress: raw.pubmaxaddrconns,
      connectionsPerSecond: unlessZero(raw.pubmaxconnrate),
      addressConnectionsPerSecond: unlessZero(raw.pubmaxaddrconnrate),
      connectionsPerUser: raw.pubmaxuserconns,
      pendingHandshakes: raw.pubmaxhandshakes,
      bufferedBytes: raw.pubmaxbuffer,
      totalBufferedBytes: raw.pubmaxallbuffers
    },
    tls
  }
}

function consensusOf(raw: RawConfig): ConsensusConfig {
  const isHotPocket = raw.interface === 'hotpocket'
  const isSignedOnly = raw.unsignedinputs === 'off' || (raw.unsignedinputs === 'auto' && isHotPocket)
  return {
    unl: raw.unl,
    threshold: raw.threshold,
    roundtimeMs: raw.roundtime,
    minRoundtimeMs: raw.minroundtime,
    ledgerInputBytes: raw.ledgerbytes,
    userOutputBytes: raw.useroutputbytes,
    ledgerOutputBytes: raw.outputbytes,
    nplBytes: raw.nplbytes,
    execTimeoutMs: raw.exectimeout,
    listeners: raw.listeners,
    ...(raw.wireversion > WIRE.oldest && { wireVersion: raw.wireversion }),
    ...(raw.strictanswers === 1 && { strictAnswers: 1, wireVersion: Math.max(raw.wireversion, WIRE.strictAnswers) }),
    ...(isHotPocket && { interface: 'hotpocket' }),
    ...(isHotPocket && raw.wireversion >= WIRE.hiddenPatch && raw.patchsalt !== null && { patchSalt: raw.patchsalt }),
    ...(isSignedOnly && { signedOnly: true })
  }
}

function warningsOf(raw: RawConfig, path: string, { mode, values }: Settings['file']): string[] {
  const warnings: string[] = []
  if ((mode & 0o077) !== 0 && 'seckey' in values) {
    const octal = mode.toString(8).padStart(4, '0')
    warnings.push(`others can read the secret key: ${path} has mode ${octal}, \`chmod 600\` it`)
  }
  if (raw.peerport === null && raw.tcpport === null) {
    warnings.push('peerport and tcpport are off: no peer can dial this node')
  }
  const readings = spellOutAmbiguous(raw.history)
  if (readings !== null)
    warnings.push(`history is "${raw.history}", which means ${describeSpan(durationMs(raw.history) ?? 0)}: ${readings}`)
  return warnings
}

/** Warns of valid text in hp.cfg that its author probably did not intend. */
function findLikelyMistakes(text: string, given: Record<string, unknown>): string[] {
  const warnings: string[] = []
  for (const name of CONFIG_KEY_NAMES) {
    const { fallback } = CONFIG_KEYS[name]
    if (given[name] !== null || fallback === null) continue
    warnings.push(`${name} is null, which turns it off: write 0 if you mean that, or remove the key to get ${fallback}`)
  }
  if (text.includes('\uFFFD')) {
    warnings.push('hp.cfg contains bytes that are not UTF-8, each read as \uFFFD: save it as UTF-8')
  }
  return warnings
}

function normalise(raw: RawConfig, dir: string, warnings: string[]): NodeConfig {
  return {
    dir,
    keys: { publicKey: raw.pubkey, secretKey: Buffer.from(raw.seckey, 'hex') },
    contractId: raw.contractid as string,
    consensus: consensusOf(raw),
    network: {
      host: hostOf(raw.ip),
      wsPort: raw.peerport,
      tcpPort: raw.tcpport,
      peers: raw.peers,
      announce: raw.announce,
      maxConnections: raw.peermaxconns,
      maxConnectionsPerAddress: raw.peermaxaddrconns,
      maxPendingConnections: raw.peermaxpending,
      ...(raw.name && { name: raw.name }),
      restrict: raw.restrict,
      observers: raw.observers,
      reachability: raw.reachability,
      relay: raw.relay,
      relays: raw.relays,
      relayCount: raw.relaycount,
      upnp: raw.upnp,
      mdns: raw.mdns,
      webrtc: raw.webrtc,
      stun: raw.stun
    },
    users: usersOf(raw, dir),
    contract: {
      binary: resolve(raw.interface === 'hotpocket' ? contractPaths(dir).state : dir, raw.binary as string),
      args: raw.binargs,
      ...(raw.binsettings.length > 0 && { settings: raw.binsettings }),
      limits: {
        cpuSeconds: raw.contractcpuseconds,
        memoryBytes: raw.contractmemory,
        openFiles: raw.contractfiles,
        processes: raw.contractprocesses,
        fileBytes: raw.contractfilebytes,
        stateBytes: raw.contractstatebytes,
        tmpBytes: raw.sandboxtmpbytes,
        logBytes: raw.contractlogbytes,
        logFiles: raw.contractlogfiles
      },
      sandbox: { mode: raw.sandbox === 'off' ? 'off' : 'on', network: raw.sandboxnetwork, paths: raw.sandboxpaths },
      ...(!raw.startahead && { startsAhead: false }),
      ...(!raw.keepresident && { keepsResident: false }),
      ...(raw.checkreads && { checksReads: true }),
      ...(raw.contractkey && { getsKey: true }),
      ...(raw.contractpeers && { choosesPeers: true })
    },
    reads: { mode: raw.reads, concurrency: raw.concurrentreads, timeoutMs: raw.readtimeout },
    history: raw.history,
    ...(raw.recoveries.length > 0 && { recoveries: raw.recoveries }),
    historyStateBytes: raw.historystate,
    sharesResults: raw.shareresults,
    ...(raw.adminport === null ? {} : { admin: { host: raw.adminip, port: raw.adminport } }),
    logLevel: raw.loglevel,
    warnings
  }
}

/**
 * Reads, checks and normalises <dir>/cfg/hp.cfg with its variables, without changing any file. Throws `ConfigError` with
 * one line for each mistake. Valid but doubtful settings are listed in `warnings`.
 */
export async function loadConfig(dir: string, options: LoadOptions = {}): Promise<NodeConfig> {
  const { file, variables, values: given, keyFile, publicKeyAlone } = await readSettings(dir, options)
  const overridden = keysOf(variables)
  const raw = checkConfigShape(given, overridden)
  const totalBytes = readMemoryBytes()
  const memory = shareMemory(raw, 'contractmemory' in given, totalBytes)
  const concurrentreads = 'concurrentreads' in given ? raw.concurrentreads : fitReads(raw, totalBytes)
  const pubmaxallbuffers = 'pubmaxallbuffers' in given ? raw.pubmaxallbuffers : fitBuffers(raw, totalBytes)
  const name = 'name' in given ? raw.name : await readDefaultName(dir)
  const paths = contractPaths(dir)
  const problems = new ConfigProblems(overridden)
  const { report } = problems
  crossCheck(raw, report)
  const warnings = [
    ...warningsOf(raw, paths.config, file),
    ...findLikelyMistakes(file.text, given),
    ...findUnknown(variables)
  ]
  if (memory.warning !== null) warnings.push(memory.warning)
  const fitted = { contractmemory: memory.memoryBytes, concurrentreads, pubmaxallbuffers }
  const config = normalise({ ...raw, name, ...fitted }, paths.dir, warnings)
  // A small machine lacks memory, and not address space. Node.js would not even start within its share.
  if (memory.memoryBytes < raw.contractmemory) config.contract.limits.dataBytes = raw.contractmemory
  const { seckey: _, ...settings } = given
  config.settings = { ...settings, pubkey: publicKeyAlone ?? given.pubkey }
  if (keyFile !== undefined) config.keyFile = keyFile
  if (overridden.length > 0) config.overridden = overridden
  if (publicKeyAlone !== undefined) config.keys = { publicKey: publicKeyAlone, secretKey: new Uint8Array() }
  config.consensus = withFirstPatch(config.consensus, raw, (key, message) => report('wrong-value', key, message))
  if (options.checkFiles !== false) {
    if (raw.interface === 'hotpocket') await checkFirstProgram(config, report)
    else {
      const written = raw.binary as string
      config.contract.binary = await resolveBinary(written, paths.dir)
      if (config.contract.binary !== resolve(paths.dir, written)) config.contract.nameOnPath = written
      // A deployed program has its own command. Access to hist/ is checked when the node starts.
      if (!(await isDeployed(dir).catch(() => false))) {
        await checkBinary(written, config.contract.binary, report)
        config.warnings.push(...(await checkArguments(raw.binargs, paths.dir)))
      }
    }
    if (config.users.tls !== null) await checkCertificate(config.users.tls, report)
  }
  problems.throwIfAny()
  return config
}
