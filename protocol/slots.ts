import type { AnyKey } from './key-bytes.ts'

/**
 * Number of slots: the hash buckets into which keys are divided, and which are assigned to chains. As in
 * Redis Cluster, a key's slot comes from the CRC16 of the key, or of the text in its first `{tag}`.
 */
export const SLOT_COUNT = 16_384

/** Inclusive range of slots. */
export type SlotRange = readonly [first: number, last: number]

export const ALL_SLOTS: readonly SlotRange[] = [[0, SLOT_COUNT - 1]]

/** The CRC16 (XMODEM) of each byte. */
const CRC16 = Uint16Array.from({ length: 256 }, (_, byte) => {
  let crc = byte << 8
  for (let bit = 0; bit < 8; bit++) crc = (crc & 0x8000) === 0 ? crc << 1 : (crc << 1) ^ 0x1021
  return crc
})

/**
 * Returns the slot of a key. Keys that share a non-empty `{tag}` share a slot, and so a chain.
 *
 * @example
 * slotOfKey(asKey('{user:42}.name')) === slotOfKey(asKey('{user:42}.mail'))
 */
export function slotOfKey(key: AnyKey): number {
  const open = key.indexOf('{')
  const close = open < 0 ? -1 : key.indexOf('}', open)
  const hasTag = close > open + 1
  const end = hasTag ? close : key.length
  let crc = 0
  for (let i = hasTag ? open + 1 : 0; i < end; i++)
    crc = ((crc << 8) & 0xffff) ^ (CRC16[((crc >> 8) ^ key.charCodeAt(i)) & 0xff] as number)
  return crc % SLOT_COUNT
}

/** Cuts all slots into `count` ranges of nearly equal size. */
export function splitSlotsEvenly(count: number): SlotRange[] {
  return Array.from({ length: count }, (_, i) => [
    Math.floor((i * SLOT_COUNT) / count),
    Math.floor(((i + 1) * SLOT_COUNT) / count) - 1,
  ])
}

/** Returns the slots that are in both lists. */
export function intersectRanges(a: readonly SlotRange[], b: readonly SlotRange[]): SlotRange[] {
  const common = a.flatMap(([first, last]) =>
    b.map(([from, to]): SlotRange => [Math.max(first, from), Math.min(last, to)]),
  )
  return mergeRanges(common.filter(([first, last]) => first <= last))
}

/** Returns the slots of `ranges` that are not in `others`. */
export function subtractRanges(ranges: readonly SlotRange[], others: readonly SlotRange[]): SlotRange[] {
  let remaining = [...ranges]
  for (const [from, to] of others)
    remaining = remaining.flatMap(([first, last]) => {
      const below: SlotRange = [first, Math.min(last, from - 1)]
      const above: SlotRange = [Math.max(first, to + 1), last]
      return [below, above].filter(([start, end]) => start <= end)
    })
  return mergeRanges(remaining)
}

/** Sorts ranges, and joins those that are adjacent or overlap. */
export function mergeRanges(ranges: readonly SlotRange[]): SlotRange[] {
  const result: SlotRange[] = []
  for (const [first, last] of [...ranges].sort(([a], [b]) => a - b)) {
    const previous = result.at(-1)
    if (previous !== undefined && previous[1] + 1 >= first)
      result[result.length - 1] = [previous[0], Math.max(previous[1], last)]
    else result.push([first, last])
  }
  return result
}

/** Whether every slot of `wanted` is in `ranges`. */
export const rangesContainRanges = (ranges: readonly SlotRange[], wanted: readonly SlotRange[]): boolean =>
  subtractRanges(wanted, ranges).length === 0

export const countSlots = (ranges: readonly SlotRange[]): number =>
  ranges.reduce((count, [first, last]) => count + last - first + 1, 0)

/** Formats ranges for people: `0-99 200`. */
export const formatSlotRanges = (ranges: readonly SlotRange[]): string =>
  ranges.map(([first, last]) => (first === last ? `${first}` : `${first}-${last}`)).join(' ')

export const rangesContainSlot = (ranges: readonly SlotRange[], slot: number) =>
  ranges.some(([first, last]) => slot >= first && slot <= last)

/** Adds up `numbers[slot]` for every slot in `ranges`. */
export const sumOverSlots = (ranges: readonly SlotRange[], numbers: readonly number[]): number =>
  ranges.flatMap(([first, last]) => numbers.slice(first, last + 1)).reduce((sum, one) => sum + one, 0)
