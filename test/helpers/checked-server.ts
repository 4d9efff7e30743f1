import { expect } from 'vitest'
import type { SettingsReport } from '../../src/cli/debug/check/adapters/find-settings.ts'
import { prepareAdapted } from './adapted.ts'
import { callCli } from './call-cli.ts'
import { Cluster } from './cluster.ts'
import type { Tree } from './trees.ts'

/** A server whose `handle` gets the method with the target, the body and the cookie, and returns the response's body. */
export const serverOf = (start: string, handle: string, listen = 'server.listen(3000)') => `
const fs = require('fs')
const load = (path) => (fs.existsSync(path) ? fs.readFileSync(path, 'utf8') : '')
${start}
const server = require('http').createServer(async (request, response) => {
  let body = ''
  for await (const chunk of request) body += chunk
  const line = request.method + ' ' + request.url
  const { cookie } = request.headers
  try {
    response.end(String(await (async () => { ${handle} })()))
  } catch (error) {
    response.statusCode = 500
    response.end(error.message)
  }
})
${listen}`

export async function makeProject(sample: string[], app: string, json: object = {}, files: Tree = {}): Promise<string> {
  const keys = { adapter: 'http', binary: 'node', binargs: ['bin/app.js'], sample, ...json }
  return (await prepareAdapted(keys, { 'bin/app.js': app, ...files })).project
}

export async function check(project: string, ...more: string[]): Promise<SettingsReport> {
  const { code, stdout } = await callCli(['check', project, '--rounds', '1', '--json', ...more])
  const report = JSON.parse(stdout) as SettingsReport
  expect(code).toBe(report.ok ? 0 : 1)
  return report
}

export async function startNetwork(project: string) {
  const config = { binsettings: ['adapter=http', 'resident=true'], exectimeout: 300_000 }
  const cluster = await Cluster.start({ contract: project, nodes: 1, config })
  const call = (path: string, init: RequestInit = {}) =>
    fetch(cluster.node(0).userUrl.replace('ws', 'http') + path, init)
  return { cluster, call }
}

/** Spares a check the starts of the defaults, and its trials of quicker options. */
export const KEPT = { adapteroptions: { shutdown: false, keepreader: false } }
