/**
 * Strong reads of keys whose expiry time has passed by this replica's clock (docs/internals/chain.md). The
 * replica must not return such a key, but it must not hide the key by itself either:
 * 1. The clock of n3 is ahead. It hides k, which expires at 10:00.
 * 2. The head's clock shows 9:59. It extends the time to live of k, and n3 returns k again although no client
 *    has put it.
 *
 * So the replica asks the head, as it asks the tail about a dirty key. The head at once deletes those keys
 * that have expired by its own clock, and replies with a *verdict*: its time and its last seq. When that seq
 * has committed here, the read is repeated. Clocks only decide whether a read waits. Every answer is a
 * committed state, so reads stay linearizable however wrong the clocks are.
 */

import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import { isExpired, type VersionedValue } from '../../../protocol/commands.ts'
import { asMillis, type Key, type Millis, type ServerId } from '../../../protocol/ids.ts'
import type { CleanStoreRead, ReplicaEvent, ReplicaOutbox } from '../../events.ts'
import { isStoreDistrusted, orIfDamaged, runUnlessDamaged } from '../../recovery/damage.ts'
import { isHead, type Replica } from '../../state.ts'
import type { StoredItem } from '../../store/clean-store.ts'
import { appendAtHead } from '../../write-path.ts'
import { BackgroundStepBudget } from '../background/budget.ts'
import { isDrainingWrites } from '../leaving/leaving.ts'
import { parkRead } from '../slots/parked-reads.ts'
import { ownedKeyFilter } from '../slots/slot-owner.ts'
import { deletionsForExpiredKeys } from './expiry.ts'

type ExpiryQuery = Extract<ChainMessage, { type: 'expiry-query' }>
type ExpiryVerdict = Extract<ChainMessage, { type: 'expiry-verdict' }>
type ReadEvent = Extract<ReplicaEvent, { type: 'read' }>

interface ScanPage {
  readonly items: readonly StoredItem[]
  readonly more: boolean
}

const NONE: readonly StoredItem[] = []

/**
 * Returns the time that decides which keys count as expired for this read. That is normally the replica's
 * wall clock. But if the read has already asked the head about expired keys, it is at most the time of the
 * head's verdict. Otherwise more keys could expire during each round trip, and the read could wait forever.
 */
const expiryCutoffWallMs = ({ wallMs }: Replica, { verdictAtWallMs = wallMs }: CleanStoreRead): Millis =>
  asMillis(Math.min(wallMs, verdictAtWallMs))

/** Returns the expired values with their keys. It allocates nothing if there are none. */
export function findExpiredItems(
  keys: readonly Key[],
  values: readonly (VersionedValue | null)[],
  wallMs: Millis,
): readonly StoredItem[] {
  let items: StoredItem[] | null = null
  for (let i = 0; i < values.length; i++) {
    const found = values[i] ?? null
    if (found === null || !isExpired(found, wallMs)) continue
    items ??= []
    items.push({ key: keys[i] as Key, ...found })
  }
  return items ?? NONE
}

/**
 * Makes a read wait if any item that it has seen has expired by this replica's clock. Only the head may
 * decide that a key has expired, so the read waits for the head's verdict. If the key is moving to another
 * chain, a repeated read waits for the next configuration instead.
 *
 * @returns whether the read waits. The caller must then discard its answer.
 */
export function holdReadIfKeyExpired(
  replica: Replica,
  read: CleanStoreRead,
  items: readonly StoredItem[],
): boolean {
  // The rare case of expired keys is in a separate function. It has closures, which would allocate memory at
  // every call if they were written here.
  return items.length > 0 && holdReadOfExpiredItems(replica, read, items)
}

function holdReadOfExpiredItems(
  replica: Replica,
  read: CleanStoreRead,
  items: readonly StoredItem[],
): boolean {
  const wallMs = expiryCutoffWallMs(replica, read)
  const expired = items.filter((item) => isExpired(item, wallMs))
  // Mutant: expired-key-shown
  if (expired.length === 0) return false
  const { request, command, options, verdictAtWallMs } = read
  // The owner of the keys matters only for a repeated read, whose keys the head has not deleted.
  const isOwn = verdictAtWallMs === undefined ? null : ownedKeyFilter(replica)
  if (isOwn !== null && !expired.every(({ key }) => isOwn(key))) {
    // An expired key is in a slot that is moving to another chain, so only that chain can delete it. Hold the
    // read until the next configuration, and then redirect the client.
    parkRead(replica, read, { type: 'outgoing-slots' })
    return true
  }
  replica.expiry.readsAwaitingVerdict.add({
    read: { request, command, options, since: replica.nowMs, verdictAtWallMs },
    expired: expired.map(({ key, value }) => ({ key, bytes: key.length + value.length })),
  })
  return true
}

/**
 * Shortens the page of a scan that has already waited once for the head to delete expired keys. The page then
 * ends before its first expired key, unless that would leave it empty. Without this, each round of deletions
 * could pull further expired keys into the page, and the scan would wait again and again.
 */
export function cutPageAtExpiredKey(replica: Replica, read: CleanStoreRead, page: ScanPage): ScanPage {
  if (read.verdictAtWallMs === undefined) return page
  const first = page.items.findIndex((item) => isExpired(item, expiryCutoffWallMs(replica, read)))
  return first > 0 ? { items: page.items.slice(0, first), more: true } : page
}

/**
 * Continues the reads that have found expired keys and wait for the head to delete them. A read is repeated
 * once those deletions have committed. The head is then asked about the keys of the next reads. Called at the
 * end of each event loop iteration.
 *
 * @param repeat - handles a read as if it had just arrived.
 */
export function advanceReadsOfExpiredKeys(
  replica: Replica,
  out: ReplicaOutbox,
  repeat: (replica: Replica, read: ReadEvent, out: ReplicaOutbox) => void,
): void {
  const { log } = replica
  const { readsAwaitingVerdict } = replica.expiry
  if (readsAwaitingVerdict.count === 0) return
  const repeatDecided = () => {
    for (const { read, wallMs } of readsAwaitingVerdict.takeDecided(log.commit.seq)) {
      const { request, command, options } = read
      if (out.isWanted?.(request) === false) continue
      const verdictAtWallMs = asMillis(Math.min(read.verdictAtWallMs ?? wallMs, wallMs))
      const event = { type: 'read', request, command, options, verdictAtWallMs } as const
      if (out.defer === undefined) repeat(replica, event, out)
      else out.defer(event)
    }
  }
  repeatDecided()
  runUnlessDamaged(replica, out, askHeadAboutExpiredKeys)
  repeatDecided() // the head may just have answered its own query
}

function askHeadAboutExpiredKeys(replica: Replica, out: ReplicaOutbox): void {
  const { config, limits, nowMs } = replica
  const { readsAwaitingVerdict } = replica.expiry
  const head = config?.members[0]
  const pending = readsAwaitingVerdict.query(new BackgroundStepBudget(limits))
  if (config === null || head === undefined || pending === null) return
  const query = { type: 'expiry-query', epoch: config.epoch, query: pending.id, keys: pending.keys } as const
  if (isHead(replica)) {
    const verdict = deleteExpiredKeysForQuery(replica, query, out)
    if (verdict !== null) readsAwaitingVerdict.decide(verdict)
  } else if (pending.sentAt === null || nowMs - pending.sentAt >= limits.retryMs) {
    pending.sentAt = nowMs
    out.send(head.server, query)
  }
}

export function onExpiryQuery(
  replica: Replica,
  from: ServerId,
  query: ExpiryQuery,
  out: ReplicaOutbox,
): void {
  if (!isHead(replica) || isStoreDistrusted(replica)) return
  const verdict = orIfDamaged(() => deleteExpiredKeysForQuery(replica, query, out), null)
  if (verdict !== null) out.send(from, verdict)
}

/**
 * At the head, answers a replica that asks whether keys have expired. It deletes those that have, and returns
 * the *verdict*: the head's time and its last seq. Returns null if this head does not serve, or if it must
 * delete keys but accepts no more writes. The replica then asks again, here or at the next head.
 */
function deleteExpiredKeysForQuery(
  replica: Replica,
  { epoch, query, keys }: ExpiryQuery,
  out: ReplicaOutbox,
): ExpiryVerdict | null {
  if (!replica.serving) return null
  const writes = deletionsForExpiredKeys(replica, new Set(keys), new BackgroundStepBudget(replica.limits))
  if (writes.length > 0) {
    if (isDrainingWrites(replica)) return null
    appendAtHead(replica, { origin: null, writes, sessions: null }, out)
  }
  return { type: 'expiry-verdict', epoch, query, wallMs: replica.wallMs, upTo: replica.log.last }
}

/** Drops the reads of disconnected clients, so that they do not fill the queue while the head is down. */
export function dropReadsOfDisconnectedClients(
  { expiry: { readsAwaitingVerdict } }: Replica,
  out: ReplicaOutbox,
): void {
  if (readsAwaitingVerdict.count > 0)
    readsAwaitingVerdict.keepWanted(({ request }) => out.isWanted?.(request) !== false)
}
