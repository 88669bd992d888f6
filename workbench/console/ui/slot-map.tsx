import { countSlots, formatSlotRanges, SLOT_COUNT, type SlotRange } from '../../../protocol/slots.ts'
import type { LiveChainConfig } from '../snapshot.ts'

/**
 * Shows which chain owns which hash slots (groups of keys), and which slots are moving to another chain. If
 * there is only one chain, it owns them all.
 */
export function SlotMapView({ chains }: { readonly chains: readonly LiveChainConfig[] }) {
  if (chains.length < 2) return null
  return (
    <section aria-label="slots">
      <h3>Slots</h3>
      {chains.map(({ chain, slots, moving }) => (
        <p key={chain} class="live-slots">
          <span class="bar">
            {barSegments(slots, 'owned')}
            {barSegments(moving?.slots ?? [], 'moving')}
          </span>
          <span>
            <b>{chain}</b> owns{' '}
            {slots.length === 0 ? 'no slots' : `${formatSlotRanges(slots)} (${countSlots(slots)} in all)`}.
            {moving?.from === chain && ` Slots ${formatSlotRanges(moving.slots)} are moving to ${moving.to}.`}
          </span>
        </p>
      ))}
    </section>
  )
}

const cssPercent = (slotCount: number) => `${(100 * slotCount) / SLOT_COUNT}%`

const barSegments = (ranges: readonly SlotRange[], kind: 'owned' | 'moving') =>
  ranges.map(([first, last]) => (
    <i key={first} class={kind} style={{ left: cssPercent(first), width: cssPercent(last - first + 1) }} />
  ))
