import { readFileSync } from 'node:fs'
import { freemem, totalmem } from 'node:os'
import { residentBytes } from './resident-bytes.ts'

/** Returns the memory of the machine, or the limit of the process's control group if that is less. */
export const totalMemoryBytes = (): number =>
  Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY)

/**
 * Returns the memory that programs can still get. `process.availableMemory` alone would not do: in a control
 * group it counts the page cache as used, and the files of a store soon fill that.
 */
export function availableMemoryBytes(): number {
  const totalBytes = totalMemoryBytes()
  if (totalBytes === totalmem()) return freemem()
  const cacheBytes = groupCacheBytes()
  const inGroup = cacheBytes === null ? totalBytes - residentBytes() : process.availableMemory() + cacheBytes
  return Math.min(freemem(), inGroup)
}

/** Returns the page cache of this process's control group, of version 1 or 2, or null if it cannot be read. */
function groupCacheBytes(): number | null {
  const groups = readOrEmpty('/proc/self/cgroup')
  const pathOfVersion1 = /:memory:(.*)/.exec(groups)?.[1]
  const root = pathOfVersion1 === undefined ? '/sys/fs/cgroup' : '/sys/fs/cgroup/memory'
  const path = pathOfVersion1 ?? /^0::(.*)/m.exec(groups)?.[1] ?? ''
  // A container may see its own group at the root, and yet be told the path that the host sees.
  const stat = readOrEmpty(`${root}${path}/memory.stat`) || readOrEmpty(`${root}/memory.stat`)
  const sizes = [...stat.matchAll(/^(?:in)?active_file (\d+)/gm)].map((match) => Number(match[1]))
  return sizes.length === 0 ? null : sizes.reduce((sum, bytes) => sum + bytes)
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}
