/** The paths beside the code that contract.json names as `data`. `bin/X` is kept as `X` in the state. */
import * as fs from 'node:fs'
import { basename, dirname } from 'node:path'

/** In this folder of bin/, a program brings what its build has left at the paths of its data. */
export const FIRST_DATA = 'hp-first-data'
/** This file of the state lists the paths that have got their first content, so that deleted data does not come back. */
const RECORD = '.hp-first-data'
/** A program lists only files, so this one stands for a folder that has none. */
export const FOLDER_MARK = '.hp-folder'
export const DATA_PATHS_MAX = 64

/** A path below bin/, with a slash at the end if it is a folder. */
export function isDataPath(path: string): boolean {
  const [top, ...names] = path.replace(/\/$/, '').split('/')
  const isName = (name: string) => /^[^\p{Cc}\\]+$/u.test(name) && name !== '.' && name !== '..'
  return top === 'bin' && names.length > 0 && names.every(isName) && !/^\.?hp-/.test(names[0] ?? '')
}

/** The path as it is spelled both below bin/ and below the state. */
export const innerPathOf = (path: string): string => path.slice('bin/'.length).replace(/\/$/, '')

export const isThere = (path: string): boolean => fs.lstatSync(path, { throwIfNoEntry: false }) !== undefined

function readRecord(stateDir: string): string[] {
  const path = `${stateDir}/${RECORD}`
  return isThere(path) ? fs.readFileSync(path, 'utf8').split('\n') : []
}

/** Returns where the program's first content for a path lies, if the state has yet to get it. */
export function findFirstContent(inner: string, bin: string, stateDir: string): string | null {
  const first = `${bin}/${FIRST_DATA}/${inner}`
  const isDue = isThere(first) && !isThere(`${stateDir}/${inner}`) && !readRecord(stateDir).includes(inner)
  return isDue ? first : null
}

/** Gives the state what it lacks of a data path. The result depends only on the program and the state. */
export function provideData(path: string, bin: string, stateDir: string): void {
  const inner = innerPathOf(path)
  const place = `${stateDir}/${inner}`
  const first = findFirstContent(inner, bin, stateDir)
  const filter = (from: string) => basename(from) !== FOLDER_MARK
  if (first !== null) fs.cpSync(first, place, { recursive: true, verbatimSymlinks: true, filter })
  fs.mkdirSync(path.endsWith('/') ? place : dirname(place), { recursive: true })
  if (isThere(place) && !readRecord(stateDir).includes(inner)) fs.appendFileSync(`${stateDir}/${RECORD}`, `${inner}\n`)
}
