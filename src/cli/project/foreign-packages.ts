/** Recognises a node_modules that was installed on another kind of machine, as when a container mounts a Mac's project. */
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import * as v from 'valibot'
import { tryParseJson } from '../../base/util/json.ts'

const NAMES = v.optional(v.union([v.string(), v.array(v.string())]))
const PACKAGE = v.object({ name: v.string(), os: NAMES, cpu: NAMES })
/** pnpm links indirect dependencies into the second. */
const FOLDERS = ['node_modules', 'node_modules/.pnpm/node_modules']

/** `os` and `cpu` of a package.json name what is allowed, or after a "!" what is not. */
function allows(field: string | string[] | undefined, own: string): boolean {
  const names = [field ?? []].flat()
  if (names.includes(`!${own}`)) return false
  return names.includes(own) || names.includes('any') || names.every((name) => name.startsWith('!'))
}

async function* listPackages(folder: string): AsyncGenerator<string> {
  for (const name of await readdir(folder).catch(() => [])) {
    if (name.startsWith('@')) yield* listPackages(join(folder, name))
    else yield join(folder, name)
  }
}

/** Names an installed package that cannot run on this machine, or returns null. */
export async function findForeignPackage(project: string): Promise<string | null> {
  for (const folder of FOLDERS) {
    for await (const place of listPackages(join(project, folder))) {
      const json = tryParseJson(await readFile(join(place, 'package.json'), 'utf8').catch(() => ''))
      if (v.is(PACKAGE, json) && !(allows(json.os, process.platform) && allows(json.cpu, process.arch)))
        return json.name
    }
  }
  return null
}
