/**
 * Redis lists. Each list item is stored under a separate key that contains its number, and the numbers are
 * consecutive. The list's own key stores the number of the first item. So a push at either end does not
 * rewrite other items, and any index takes one lookup.
 */
import { MEMBERS, numberText } from '../protocol/collections.ts'
import type { Collection } from './collection.ts'

export type End = 'left' | 'right'

/**
 * List items are stored under consecutive numbers, and a new list starts at this number. It leaves room to
 * grow in both directions.
 */
const MIDDLE = 2 ** 52

const idAt = (list: Collection, index: number): string => numberText(list.detail + index)

/** Returns the item at a zero-based index, or null if there is none. */
export const itemAt = (list: Collection, index: number): Uint8Array | null =>
  index < 0 || index >= list.size ? null : list.part(MEMBERS.list, idAt(list, index))

/** Writes the item at an index, which is either an existing one or was just added at an end. */
export const setItem = (list: Collection, index: number, value: Uint8Array): void =>
  list.putPart(MEMBERS.list, idAt(list, index), value)

export function push(list: Collection, end: End, value: Uint8Array): void {
  if (list.size === 0) list.detail = MIDDLE
  if (end === 'left') list.detail--
  list.size++
  setItem(list, end === 'left' ? 0 : list.size - 1, value)
}

/** Removes the item at one end. @returns the item, or null if the list is empty. */
export function take(list: Collection, end: End): Uint8Array | null {
  const item = itemAt(list, end === 'left' ? 0 : list.size - 1)
  if (item !== null) dropItems(list, end, 1)
  return item
}

/** Deletes items at an end. */
export function dropItems(list: Collection, end: End, count: number): void {
  const from = end === 'left' ? 0 : list.size - count
  for (let i = from; i < from + count; i++) list.deletePart(MEMBERS.list, idAt(list, i))
  list.size -= count
  if (end === 'left') list.detail += count
}

/** Yields the items from index `from` up to, but excluding, index `to`. */
export function* itemsFrom(list: Collection, from: number, to: number): Generator<Uint8Array, void> {
  if (from >= to) return
  let at = from
  for (const { value } of list.parts(MEMBERS.list, idAt(list, from))) {
    yield value
    if (++at >= to) return
  }
}

export const itemsBetween = (list: Collection, from: number, to: number): readonly Uint8Array[] => [
  ...itemsFrom(list, from, to),
]

/**
 * Replaces the items from index `from` up to, but excluding, index `to`. List items are stored under
 * consecutive numbers, so it also renumbers the items before or after the range, whichever side is shorter.
 */
export function replaceItems(
  list: Collection,
  { from, to }: { readonly from: number; readonly to: number },
  items: readonly Uint8Array[],
): void {
  const isLeft = to < list.size - from
  const moved = isLeft ? itemsBetween(list, 0, from) : itemsBetween(list, to, list.size)
  dropItems(list, isLeft ? 'left' : 'right', isLeft ? to : list.size - from)
  if (isLeft) for (const item of [...moved, ...items].reverse()) push(list, 'left', item)
  else for (const item of [...items, ...moved]) push(list, 'right', item)
}
