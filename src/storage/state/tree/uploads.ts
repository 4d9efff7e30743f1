/** Recognises the files in which the contract libraries store uploads (protocols/files.md). */

import { type DirNode, type FileNode, findNode } from './tree.ts'

export const UPLOADS_DIR = 'hp-files'
const UPLOAD_PATH = /^(hp-files\/[0-9a-f]{2}\/[0-9a-f]{32})\.(?:json|\d+)$/
export const FULL_PART_BYTES = 1024 * 1024

export const isUploadPath = (path: string): boolean => UPLOAD_PATH.test(path)

/** True for a file that the libraries never write again: a full part of an upload, or any file of a complete one. */
export function isFinalUpload(tree: DirNode, path: string, { size }: FileNode): boolean {
  const stem = UPLOAD_PATH.exec(path)?.[1]
  if (stem === undefined || size > FULL_PART_BYTES) return false
  return size === FULL_PART_BYTES || findNode(tree, `${stem}.json`) !== undefined
}
