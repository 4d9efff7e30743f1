/** What Compose makes of the operator's settings. Its `config` needs no engine. */
import { spawnSync } from 'node:child_process'
import { appendFile, cp, mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { makeTempDir } from '../../helpers/cluster.ts'
import { run } from '../../helpers/pack.ts'
import { installFromCondaForge, NEEDS_CONDA } from '../../helpers/sqlite-builds.ts'

interface Service {
  command: string[]
  environment: Record<string, string>
  volumes: { source: string }[]
}

async function checkOut() {
  const compose = join(await installFromCondaForge('docker-compose'), 'bin/docker-compose')
  const folder = await makeTempDir()
  await cp('cfg/container/validators', folder, { recursive: true })
  const readServices = async (): Promise<Service[]> => {
    // Compose prints a dollar sign as two.
    const text = (await run(folder, compose, 'config', '--format=json')).replaceAll('$$', '$')
    const services: Service[] = Object.values(JSON.parse(text).services)
    expect(services).toHaveLength(4)
    return services
  }
  return { folder, readServices }
}

/** Runs a service's command without the image's programs, and returns its complaints. */
function listWarnings({ command, environment }: Service): string {
  const script = `hp-container() { exit; }\n${command.at(-1)}`
  const env = { PATH: process.env.PATH, ...environment }
  return spawnSync('bash', ['--norc', '-ec', script], { env, encoding: 'utf8' }).stderr
}

describe("Compose's file for four validators", NEEDS_CONDA, () => {
  it('asks for setup.sh, and takes any path of a project', async () => {
    const { folder, readServices } = await checkOut()
    await expect(readServices()).rejects.toThrow('run setup.sh')
    const project = join(folder, 'Zoë\'s "new" $HOME #1 \\n')
    await mkdir(project)
    await run(folder, 'sh', 'setup.sh', project)
    for (const { volumes } of await readServices()) expect(volumes.at(-1)?.source).toBe(project)
  })

  it('gives the nodes the settings in nodes.env, and warns of one in .env', async () => {
    const { folder, readServices } = await checkOut()
    await run(folder, 'sh', 'setup.sh', folder)
    expect((await readServices()).map(listWarnings)).toEqual(['', '', '', ''])
    await appendFile(join(folder, '.env'), 'HP_P2P_CFG_HISTORY=30d\r\nHP_P2P_CFG_UPNP=auto\r\n')
    await writeFile(join(folder, 'nodes.env'), 'HP_P2P_CFG_LOGLEVEL=debug\r\n')
    for (const service of await readServices()) {
      expect(service.environment).toMatchObject({ HP_P2P_CFG_LOGLEVEL: 'debug', HP_P2P_CFG_UPNP: 'off' })
      expect(service.environment).not.toHaveProperty('HP_P2P_CFG_HISTORY')
      expect(listWarnings(service)).toMatch(/HP_P2P_CFG_HISTORY .* is ignored.*nodes\.env/)
    }
  })
})
