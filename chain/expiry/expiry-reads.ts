/**
 * Strong reads of keys that are past their time (ARCHITECTURE §3.3). A replica must not show such a key, and
 * it must not hide it either:
 * 1. The clock of n3 is ahead. It hides k, which expires at 10:00.
 * 2. The clock of the head shows 9:59. It prolongs k, and n3 shows k again, which no client has put.
 *
 * So the replica asks the head, as it asks the tail for a dirty key. The head deletes the keys that have
 * expired by its own clock, ahead of all others, and names its time and the end of its log. When that has
 * committed here, the read is repeated. Clocks only decide whether a read waits: every answer is a committed
 * state, so reads stay linearizable however wrong the clocks are.
 */
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import { isExpired, type Versioned } from '../../protocol/commands.ts'
import { asMillis, type Key, type Millis, type ServerId } from '../../protocol/ids.ts'
import { Budget } from '../background/budget.ts'
import type { Answerable, Outbox, ReplicaEvent } from '../events.ts'
import { endsItsWork } from '../leaving/leaving.ts'
import { park } from '../parking/parked.ts'
import { notHere, ownKeys } from '../slots/slot-owner.ts'
import { isHead, type Replica } from '../state.ts'
import type { StoredItem } from '../store/clean-store.ts'
import { appendAtHead } from '../write-path.ts'
import { expiredAmong } from './expiry.ts'

type ExpiryQuery = Extract<ChainMessage, { type: 'expiry-query' }>
type ExpiryVerdict = Extract<ChainMessage, { type: 'expiry-verdict' }>
type ReadEvent = Extract<ReplicaEvent, { type: 'read' }>

interface Page {
  readonly items: readonly StoredItem[]
  readonly more: boolean
}

const NONE: readonly StoredItem[] = []

/** Returns the time by which a read tells expired keys. It stands still after a verdict, so the read ends. */
const timeOf = ({ wallMs }: Replica, { verdictAtWallMs = wallMs }: Answerable): Millis =>
  asMillis(Math.min(wallMs, verdictAtWallMs))

/** Pairs the values that are past their time with their keys. It allocates nothing if there are none. */
export function expiredOf(
  keys: readonly Key[],
  values: readonly (Versioned | null)[],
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
 * Holds a read back if any of the items that it has seen is past its time.
 *
 * @returns whether the read was taken. Its answer must be discarded then.
 */
export function awaitsVerdict(replica: Replica, read: Answerable, seen: readonly StoredItem[]): boolean {
  // The rest is a function of its own, because its closures allocate memory as soon as it is called.
  return seen.length > 0 && holdsBackForExpired(replica, read, seen)
}

function holdsBackForExpired(replica: Replica, read: Answerable, seen: readonly StoredItem[]): boolean {
  const wallMs = timeOf(replica, read)
  const expired = seen.filter((item) => isExpired(item, wallMs))
  // Rule: expired-key-shown
  if (expired.length === 0) return false
  const { request, command, options, verdictAtWallMs } = read
  const isOwn = verdictAtWallMs === undefined ? null : ownKeys(replica)
  if (isOwn !== null && !expired.every(({ key }) => isOwn(key))) {
    // Nobody may write slots that were given up, so only their next owner can delete the key.
    park(replica, request, notHere(replica))
    return true
  }
  replica.expiry.verdicts.add({
    read: { request, command, options, since: replica.nowMs, verdictAtWallMs },
    found: expired.map(({ key, value }) => ({ key, bytes: key.length + value.length })),
  })
  return true
}

/**
 * Ends the page of a scan before its first expired key, if the scan has had a verdict and shows something
 * then. Otherwise it would wait for one expired key after another that moves up into the page.
 */
export function pageUpToExpired(replica: Replica, read: Answerable, page: Page): Page {
  if (read.verdictAtWallMs === undefined) return page
  const first = page.items.findIndex((item) => isExpired(item, timeOf(replica, read)))
  return first > 0 ? { items: page.items.slice(0, first), more: true } : page
}

/**
 * Repeats the reads whose verdict has committed, and asks for the next one. Called when an iteration of the
 * event loop ends.
 *
 * @param repeat - takes a read as if it arrived now.
 */
export function tendVerdicts(
  replica: Replica,
  out: Outbox,
  repeat: (replica: Replica, read: ReadEvent, out: Outbox) => void,
): void {
  const { log } = replica
  const { verdicts } = replica.expiry
  if (verdicts.count === 0) return
  const repeatDecided = () => {
    for (const { read, wallMs } of verdicts.takeDecided(log.commit.seq)) {
      const { request, command, options } = read
      if (out.isWanted?.(request) === false) continue
      const verdictAtWallMs = asMillis(Math.min(read.verdictAtWallMs ?? wallMs, wallMs))
      const again = { type: 'read', request, command, options, verdictAtWallMs } as const
      if (out.defer === undefined) repeat(replica, again, out)
      else out.defer(again)
    }
  }
  repeatDecided()
  ask(replica, out)
  repeatDecided() // a head has answered itself, and may have had nothing to delete
}

function ask(replica: Replica, out: Outbox): void {
  const { config, limits, nowMs } = replica
  const { verdicts } = replica.expiry
  const head = config?.members[0]
  const open = verdicts.query(new Budget(limits))
  if (config === null || head === undefined || open === null) return
  const query = { type: 'expiry-query', epoch: config.epoch, query: open.id, keys: open.keys } as const
  if (isHead(replica)) {
    const verdict = verdictOn(replica, query, out)
    if (verdict !== null) verdicts.decide(verdict)
  } else if (open.sentAt === null || nowMs - open.sentAt >= limits.retryMs) {
    open.sentAt = nowMs
    out.send(head.server, query)
  }
}

export function onExpiryQuery(replica: Replica, from: ServerId, query: ExpiryQuery, out: Outbox): void {
  const verdict = isHead(replica) ? verdictOn(replica, query, out) : null
  if (verdict !== null) out.send(from, verdict)
}

/**
 * Deletes those of the keys that have expired, as the head. Null: it may not write now, because another replica
 * is about to become the head. The query is repeated, here or at the next head.
 */
function verdictOn(replica: Replica, { epoch, query, keys }: ExpiryQuery, out: Outbox): ExpiryVerdict | null {
  if (!replica.serving) return null
  const writes = expiredAmong(replica, new Set(keys), new Budget(replica.limits))
  if (writes.length > 0) {
    if (endsItsWork(replica)) return null
    appendAtHead(replica, { origin: null, writes, sessions: null }, out)
  }
  return { type: 'expiry-verdict', epoch, query, wallMs: replica.wallMs, upTo: replica.log.last }
}

/** Lets go of reads whose clients have gone, so that they do not fill the queue while the head is dead. */
export function forgetUnwantedReads({ expiry: { verdicts } }: Replica, out: Outbox): void {
  if (verdicts.count > 0) verdicts.keepWanted(({ request }) => out.isWanted?.(request) !== false)
}
