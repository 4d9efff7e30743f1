import type { Page } from './name-map.ts'
import type { DirNode, TreeNode } from './tree.ts'

interface TreeSize {
  /** Files and symlinks. */
  files: number
  bytes: number
}

/** A page never changes, and successive states share their untouched pages. */
const measured = new WeakMap<Page<TreeNode>, TreeSize>()

/** Counts a tree's files and bytes. Only pages that no earlier call has seen are walked. */
export function measureTree(dir: DirNode): TreeSize {
  return sum(dir.children.pages.map(measurePage))
}

function measurePage(page: Page<TreeNode>): TreeSize {
  return measured.getOrInsertComputed(page, () => sum(page.values.map(measureNode)))
}

export function measureNode(node: TreeNode): TreeSize {
  return node.kind === 'dir' ? measureTree(node) : { files: 1, bytes: node.kind === 'file' ? node.size : 0 }
}

function sum(sizes: TreeSize[]): TreeSize {
  const total = { files: 0, bytes: 0 }
  for (const { files, bytes } of sizes) {
    total.files += files
    total.bytes += bytes
  }
  return total
}

interface LargestFile {
  /** Empty if no file has content. */
  path: string
  bytes: number
}

const NO_FILE: LargestFile = { path: '', bytes: 0 }
const largest = new WeakMap<Page<TreeNode>, LargestFile>()
const larger = (a: LargestFile, b: LargestFile): LargestFile => (b.bytes > a.bytes ? b : a)

/** Like `measureTree`, this walks only pages that no earlier call has seen. */
export function findLargestFile(dir: DirNode): LargestFile {
  return dir.children.pages.map(findLargestInPage).reduce(larger, NO_FILE)
}

function findLargestInPage(page: Page<TreeNode>): LargestFile {
  const ofEntry = (node: TreeNode, at: number): LargestFile => {
    const name = page.names[at] as string
    if (node.kind !== 'dir') return node.kind === 'file' ? { path: name, bytes: node.size } : NO_FILE
    const { path, bytes } = findLargestFile(node)
    return { path: `${name}/${path}`, bytes }
  }
  return largest.getOrInsertComputed(page, () => page.values.map(ofEntry).reduce(larger, NO_FILE))
}
