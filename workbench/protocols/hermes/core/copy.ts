/**
 * How a new member gets the store (Hermes §3.4, the *shadow replica*). It acknowledges writes like any
 * member, but serves no client. Meanwhile it copies the store of a serving member, one page at a time. A key
 * that is written during the copy arrives twice, and the higher tag wins.
 */
import { markKeyInvalid } from './follower.ts'
import type { StoreCopyPage, StoreCopyRequest } from './messages.ts'
import {
  type HermesOutbox,
  type HermesPeer,
  type HermesState,
  isCurrentPhaseSyncedToDisk,
  isServing,
} from './state.ts'

/** Begins to copy into an empty store. */
export function beginStoreCopy(state: HermesState): void {
  // The store may hold a write from an earlier membership that never reached the other members. They have
  // gone on without that write, but its tag may be higher than the tags of their later writes.
  // Mutant: hermes-joiner-keeps-store
  state.registers.clear()
  state.phase = 'copying'
  state.copy = { after: null, openRequest: null }
}

/** Asks for the next page once the last one is synced, or again if the request or its answer was lost. */
export function requestStoreCopyPage(state: HermesState, out: HermesOutbox): void {
  const { config, copy } = state
  if (state.phase !== 'copying' || config === null || !isCurrentPhaseSyncedToDisk(state)) return
  if (copy.openRequest !== null) {
    const { source, afterProbe, atMs } = copy.openRequest
    if (source.echoed <= afterProbe || state.nowMs - atMs < state.limits.retryMs) return
  }
  const serving = config.members.filter((member) => member.serving)
  const chosen = serving.findLast(({ leaving }) => !leaving) ?? serving.at(-1)
  const source = state.peers.find(({ server }) => server === chosen?.server)
  if (source === undefined || !source.hasReachedEpoch) return
  copy.openRequest = { source, atMs: state.nowMs, afterProbe: state.lastProbe }
  out.send(source.server, { type: 'copy-request', epoch: config.epoch, after: copy.after })
}

export function onCopyRequest(
  state: HermesState,
  peer: HermesPeer,
  { epoch, after }: StoreCopyRequest,
  out: HermesOutbox,
): void {
  if (!isServing(state)) return // the new member asks again
  const page = state.registers.page(after, state.limits.snapshotPageBytes)
  const items = page.items.map(({ key, register }) => {
    // Mutant: hermes-copy-validates
    const isValid = state.keys.get(key)?.isValid ?? true
    return { key, register, isValid }
  })
  out.send(peer.server, { type: 'copy-page', epoch, after, items, next: page.next })
}

export function onCopyPage(
  state: HermesState,
  { epoch, after, items, next }: StoreCopyPage,
  out: HermesOutbox,
): void {
  const { copy, registers } = state
  if (state.phase !== 'copying' || after !== copy.after) return
  for (const { key, register, isValid } of items) {
    if (!registers.put(key, register)) continue
    // A key that an INV has made invalid here stays so. A replay validates it.
    if (!isValid || state.keys.has(key)) markKeyInvalid(state, key, register, out)
  }
  state.copy = { after: next, openRequest: null }
  if (next === null) {
    state.phase = 'copied'
    registers.setMemberEpoch(epoch)
    out.note('has copied the store')
  }
  state.phaseSyncPoint = registers.syncPoint
}
