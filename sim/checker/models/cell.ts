import type { KvExpect, KvVersioned } from '../operations.ts'
import { UNSEEN } from './seen-values.ts'

/**
 * The state of one key. `version` is the seq of its newest write or delete. If no answer has revealed that
 * seq, `isExact` is false and `version` is a lower bound, until a read returns the version.
 */
export interface Cell {
  readonly value: string | null
  readonly version: number
  readonly isExact: boolean
}

export const cellPrint = ({ value, version, isExact }: Cell): string =>
  `${version}${isExact ? '=' : '<'}${value === null ? '' : `:${value}`}`

/** Returns the cell after a reply has returned `shown` for it, or null if that reply is impossible. */
export function seen(cell: Cell, shown: KvVersioned | null): Cell | null {
  if (shown === null || cell.value === null) return shown === null && cell.value === null ? cell : null
  if (shown.value !== cell.value) return null
  return shown.version === undefined ? cell : atVersion(cell, shown.version)
}

/** Returns the cell with this exact version, or null if the cell cannot have that version. */
function atVersion(cell: Cell, version: number): Cell | null {
  if (cell.isExact) return cell.version === version ? cell : null
  return version >= cell.version ? { ...cell, version, isExact: true } : null
}

/**
 * Returns the cell after a write. Versions of a key only grow, because they are positions in its chain's log.
 *
 * @param version - undefined if it is unknown.
 * @returns null if the version is impossible.
 */
export function written(cell: Cell, value: string | null, version: number | undefined): Cell | null {
  if (version === undefined) return { value, version: cell.version + 1, isExact: false }
  return version > cell.version ? { value, version, isExact: true } : null
}

/** Returns the cell after a write in a history without versions. Cells with the same value are then equal. */
export const writtenUnversioned = (value: string | null): Cell => ({ value, version: 0, isExact: false })

/** Returns the cell after it has met a write's condition, or null if it cannot meet it. */
export function met(cell: Cell, expect: KvExpect): Cell | null {
  if ('version' in expect) return cell.value === null ? null : atVersion(cell, expect.version)
  return cell.value === expect.value ? cell : null
}

/** Whether the cell can fail to meet the expectation. */
export function canMiss(cell: Cell, expect: KvExpect): boolean {
  if ('version' in expect) return cell.value === null || !cell.isExact || cell.version !== expect.version
  return cell.value !== expect.value
}

export function cellWords({ value, version, isExact }: Cell): string {
  if (value === null) return 'absent'
  const known = version === 0 ? '' : isExact ? ` (version ${version})` : ` (version ${version} or later)`
  return `${value === UNSEEN ? 'a value that no answer shows' : JSON.stringify(value)}${known}`
}
