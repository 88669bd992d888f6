/**
 * Tracks the delegations of mirrors, and the open notices of their prefixes. A *notice* tells the mirrors
 * that a key is being written. `mirrors.ts` has the protocol.
 *
 * Delegations and notices get their numbers from one counter. A delegation lists all notices that were open
 * when it was granted. So a write waits only for the delegations with a lower number than its notice. The
 * notice is *confirmed* when all of those have ended.
 */
import type { MirrorRequest } from '../../../protocol/commands.ts'
import type { Key, Millis, Seq } from '../../../protocol/ids.ts'
import type { CacheDelegationHolder } from '../../events.ts'
import { PrefixIndex } from '../changefeed/prefix-index.ts'
import type { RecallLog } from './recall-log.ts'

/**
 * The holder of a mirror's delegation: one request of one mirror of one client. A mirror numbers its requests
 * in `round`. With `returnsBelow`, a request returns the delegations of all lower rounds.
 */
export interface MirrorHolder extends MirrorRequest {
  readonly client: string
  readonly prefix: Key
}

interface DelegationTimes {
  /** From this time on, the delegation is outdated, and the mirror should get a new one. */
  readonly renewAtMs: number
  /** If the head has granted it while pacing: when it will send the next page at the latest. Otherwise 0. */
  readonly pacedUntilMs: number
  /** When the delegation expires. */
  readonly untilMs: number
  /**
   * The replica's wall clock minus its monotonic clock when it granted the delegation, plus a margin. At the
   * monotonic time `nowMs`, the mirror treats a key as expired if it expires before `nowMs + wallLeadMs`.
   */
  readonly wallLeadMs: number
}

interface Delegation {
  readonly times: DelegationTimes
  readonly holder: MirrorHolder
  /** The counter's value when the delegation was granted. */
  readonly number: number
  /**
   * From when on the holder has kept a write waiting, or null if no write waits. While the head paces, that is
   * when the page with the notice leaves, and so it may be in the future.
   */
  recalledAtMs: number | null
  /** The neighbours in the list of its prefix's delegations. */
  older: Delegation | null
  newer: Delegation | null
}

/** A prefix of which at least one mirror has a delegation. */
interface MirroredPrefix {
  readonly prefix: Key
  /** The ends of the list of delegations. A `Set` would search its deleted members for the first one. */
  oldest: Delegation | null
  newest: Delegation | null
  /** No delegation expires before this time. */
  earliestEndMs: number
  /** The delegations by the ids of their mirrors. Clients choose the ids, so two may use the same. */
  readonly byMirrorId: Map<number, Delegation[]>
  /** The id of the mirror that has each delegation, by `roundName`. A `returned` message names no id. */
  readonly mirrorIdByRound: Map<string, number>
  /** The delegations for which no write waits yet. */
  readonly unrecalled: Set<Delegation>
  /** The number of each open notice, by its key. */
  readonly notices: Map<Key, number>
  /** The keys of the notices that some delegation does not list, oldest first. */
  readonly unconfirmed: Set<Key>
  /**
   * The value of the counter when a notice last began or ended, or when all delegations were recalled. A
   * delegation with a lower number is outdated.
   */
  lastChangeNumber: number
  /** The delegations below this number must end soon, because more than the prefix's writes wait for them. */
  urgentBelow: number
}

/**
 * The number of a notice that waits for no delegation, because no mirror answers reads of its key. It is
 * below the number of every delegation.
 */
const CONFIRMED = 0
/** A mirror has two delegations at a time, and a few more if replies get lost. */
const DELEGATIONS_PER_MIRROR_MAX = 8

/** Identifies one request for a delegation among those of all clients. */
export const roundName = (client: string, round: number): string => `${round} ${client}`

export class MirrorTable {
  /** The number of delegations. */
  count = 0
  /** The number of mirrors that have a delegation. */
  mirrorCount = 0
  /** Whether some delegation has become urgent. The changefeed wakes its paced request, and clears this. */
  hasUrgentRecall = false
  /**
   * The prefixes whose delegations have become outdated, because a notice began or ended, or by `recallAll`.
   * The changefeed wakes the requests of their mirrors, and empties the set.
   */
  readonly changed = new Set<Key>()
  readonly #prefixes = new PrefixIndex<MirroredPrefix>()
  /** The prefixes that have open notices. */
  readonly #prefixesWithNotices = new Set<MirroredPrefix>()
  /** The entries that may not commit while their prefix has a delegation below `number`. */
  #waitingEntries: { readonly mirrored: MirroredPrefix; readonly number: number; readonly seq: Seq }[] = []
  readonly #recalls: RecallLog
  /** The last number that a delegation or a change of notices has got. */
  #counter = CONFIRMED

  constructor(recalls: RecallLog) {
    this.#recalls = recalls
  }

  /** Whether any mirror may still answer reads of this key. */
  has(key: Key): boolean {
    return this.count > 0 && this.#prefixes.matching(key).some((mirrored) => mayMirrorAnswer(mirrored, key))
  }

  /** The seq of the first entry that waits for a mirror, or infinity. */
  get firstWaitingSeq(): number {
    let first = Infinity
    for (const { seq } of this.#waitingEntries) first = Math.min(first, seq)
    return first
  }

  /** When the last delegation ends, or minus infinity. It looks at all delegations. */
  get latestEndMs(): number {
    let latestMs = -Infinity
    for (const { oldest } of this.#prefixes.values())
      for (let one = oldest; one !== null; one = one.newer) latestMs = Math.max(latestMs, one.times.untilMs)
    return latestMs
  }

  /** Returns the keys of the open notices of a prefix, or null if it has no delegation. */
  noticesOf(prefix: Key): Iterable<Key> | null {
    return this.#prefixes.get(prefix)?.notices.keys() ?? null
  }

  /**
   * Returns the state of the delegation that a mirror still uses, which is that of the round `returnsBelow`.
   * An `outdated` one must be replaced.
   */
  stateOf(holder: MirrorHolder, nowMs: Millis): 'none' | 'current' | 'outdated' {
    const mirrored = this.#prefixes.get(holder.prefix)
    const used = usedDelegation(mirrored, holder)
    if (mirrored === undefined || used === undefined) return 'none'
    return used.number > mirrored.lastChangeNumber && nowMs < used.times.renewAtMs ? 'current' : 'outdated'
  }

  /** Returns until when a pacing head may put off a mirror's page, or null if the mirror uses no delegation. */
  latestPageAtMs(holder: MirrorHolder): number | null {
    const mirrored = this.#prefixes.get(holder.prefix)
    const used = usedDelegation(mirrored, holder)
    if (mirrored === undefined || used === undefined) return null
    // Mutant: urgent-recall-is-paced
    const isUrgent = used.number < mirrored.urgentBelow
    return isUrgent ? -Infinity : Math.max(used.times.renewAtMs, used.times.pacedUntilMs)
  }

  /** Notes that a paced mirror gets its page only now. The mirror is not to blame for the wait until then. */
  countLatenessFrom(holder: MirrorHolder, nowMs: Millis): void {
    const used = usedDelegation(this.#prefixes.get(holder.prefix), holder)
    if (used !== undefined && used.recalledAtMs !== null) used.recalledAtMs = nowMs
  }

  /** Whether a mirror may get a delegation if at most `mirrorsMax` mirrors may have one. */
  isWithin(mirrorsMax: number, holder: MirrorHolder): boolean {
    if (this.mirrorCount !== mirrorsMax) return this.mirrorCount < mirrorsMax
    return delegationsOfMirror(this.#prefixes.get(holder.prefix), holder).length > 0
  }

  hasTooManyDelegations(holder: MirrorHolder): boolean {
    const own = delegationsOfMirror(this.#prefixes.get(holder.prefix), holder)
    return own.length >= DELEGATIONS_PER_MIRROR_MAX
  }

  /**
   * Records a new delegation.
   *
   * @param dirty - the keys that it lists as dirty. The first delegation of a prefix opens a notice for each.
   */
  add(holder: MirrorHolder, times: DelegationTimes, dirty: readonly Key[]): void {
    const mirrored = this.#prefixes.get(holder.prefix) ?? this.#addPrefix(holder.prefix, dirty)
    if (delegationsOfMirror(mirrored, holder).length === 0) this.mirrorCount++
    const older = mirrored.newest
    const number = ++this.#counter
    const delegation: Delegation = { holder, number, recalledAtMs: null, times, older, newer: null }
    if (older === null) mirrored.oldest = delegation
    else older.newer = delegation
    mirrored.newest = delegation
    mirrored.earliestEndMs = Math.min(mirrored.earliestEndMs, times.untilMs)
    mirrored.mirrorIdByRound.set(roundName(holder.client, holder.round), holder.id)
    mirrored.unrecalled.add(delegation)
    const withSameId = mirrored.byMirrorId.get(holder.id)
    if (withSameId === undefined) mirrored.byMirrorId.set(holder.id, [delegation])
    else withSameId.push(delegation)
    this.count++
  }

  #addPrefix(prefix: Key, dirty: readonly Key[]): MirroredPrefix {
    const mirrored = this.#prefixes.add(prefix, {
      prefix,
      oldest: null,
      newest: null,
      earliestEndMs: Infinity,
      byMirrorId: new Map(),
      mirrorIdByRound: new Map(),
      unrecalled: new Set(),
      notices: new Map(dirty.map((key) => [key, CONFIRMED])),
      unconfirmed: new Set(),
      lastChangeNumber: CONFIRMED,
      urgentBelow: CONFIRMED,
    })
    if (dirty.length > 0) this.#prefixesWithNotices.add(mirrored)
    return mirrored
  }

  /**
   * Opens a notice of a key in each mirrored prefix that matches the key, unless one is open already.
   *
   * @param write.expiredAtWallMs - if the write deletes an expired key, a time at which it had expired.
   * Otherwise it is 0.
   * @param write.isCollection - whether the key's committed version is a collection.
   * @param write.seq - the write's seq if it is in the log already. It then commits only after the notice is
   * confirmed.
   * @returns whether the write must wait for a mirror.
   */
  announce(
    key: Key,
    write: { readonly expiredAtWallMs: number; readonly seq: Seq | null; isCollection(): boolean },
    nowMs: Millis,
  ): boolean {
    let mustWait = false
    for (const mirrored of this.#prefixes.matching(key)) {
      const isExpiredAtMirrors =
        write.expiredAtWallMs !== 0 && hasPassedAtAllMirrors(mirrored, write.expiredAtWallMs, nowMs)
      if (!mirrored.notices.has(key))
        this.#openNotice(mirrored, key, isExpiredAtMirrors || write.isCollection(), nowMs)
      if (isExpiredAtMirrors || !mayMirrorAnswer(mirrored, key)) continue
      mustWait = true
      const number = mirrored.notices.get(key) ?? Infinity
      if (write.seq === null) continue
      this.#waitingEntries.push({ mirrored, number, seq: write.seq })
      this.#makeUrgent(mirrored, number) // all later entries wait for this one
    }
    return mustWait
  }

  #openNotice(mirrored: MirroredPrefix, key: Key, isConfirmed: boolean, nowMs: Millis): void {
    this.#noteChange(mirrored)
    this.#prefixesWithNotices.add(mirrored)
    // Mutant: mirror-write-not-held
    const number = isConfirmed ? CONFIRMED : mirrored.lastChangeNumber
    mirrored.notices.set(key, number)
    if (number === CONFIRMED) return
    mirrored.unconfirmed.add(key)
    for (const delegation of mirrored.unrecalled) {
      delegation.recalledAtMs = Math.max(nowMs, delegation.times.pacedUntilMs)
      this.#recalls.begin(nowMs)
    }
    mirrored.unrecalled.clear()
  }

  #noteChange(mirrored: MirroredPrefix): void {
    mirrored.lastChangeNumber = ++this.#counter
    this.changed.add(mirrored.prefix)
  }

  #makeUrgent(mirrored: MirroredPrefix, belowNumber: number): void {
    mirrored.urgentBelow = Math.max(mirrored.urgentBelow, belowNumber)
    this.hasUrgentRecall = true
  }

  /** Ends the notices of the keys that are no longer being written. */
  endNotices(isBeingWritten: (key: Key) => boolean): void {
    for (const mirrored of this.#prefixesWithNotices) {
      for (const key of mirrored.notices.keys()) {
        if (isBeingWritten(key)) continue
        mirrored.notices.delete(key)
        mirrored.unconfirmed.delete(key)
        this.#noteChange(mirrored)
      }
      if (mirrored.notices.size === 0) this.#prefixesWithNotices.delete(mirrored)
    }
  }

  /** Makes all delegations outdated and urgent. If `seq` is given, that entry commits only after they have ended. */
  recallAll(seq: Seq | null = null): void {
    for (const mirrored of this.#prefixes.values()) {
      this.#noteChange(mirrored)
      this.#makeUrgent(mirrored, mirrored.lastChangeNumber)
      if (seq !== null) this.#waitingEntries.push({ mirrored, number: mirrored.lastChangeNumber, seq })
    }
  }

  /** Removes the delegations that a request returns. @returns the keys whose notices are now confirmed. */
  removeReturned(holder: MirrorHolder, nowMs: Millis): Key[] {
    const mirrored = this.#prefixes.get(holder.prefix)
    const own = delegationsOfMirror(mirrored, holder)
    const returned = own.filter((delegation) => delegation.holder.round < holder.returnsBelow)
    return mirrored === undefined ? [] : this.#remove(mirrored, returned, nowMs, { isAnswered: true })
  }

  /**
   * Removes the delegations that a `returned` message names. For a mirror, its field `call` is the round.
   *
   * @returns the keys whose notices are now confirmed.
   */
  giveBack(prefix: Key, { client, call }: CacheDelegationHolder, nowMs: Millis): Key[] {
    const mirrored = this.#prefixes.get(prefix)
    const id = mirrored?.mirrorIdByRound.get(roundName(client, call))
    if (mirrored === undefined || id === undefined) return []
    const returned = delegationsOfMirror(mirrored, { client, id }).filter(
      ({ holder }) => holder.round === call,
    )
    return this.#remove(mirrored, returned, nowMs, { isAnswered: true })
  }

  expire(nowMs: Millis): void {
    for (const mirrored of this.#prefixes.values()) {
      if (nowMs < mirrored.earliestEndMs) continue
      const expired: Delegation[] = []
      mirrored.earliestEndMs = Infinity
      for (let one = mirrored.oldest; one !== null; one = one.newer) {
        if (one.times.untilMs <= nowMs) expired.push(one)
        else mirrored.earliestEndMs = Math.min(mirrored.earliestEndMs, one.times.untilMs)
      }
      this.#remove(mirrored, expired, nowMs, { isAnswered: false })
    }
  }

  /** Removes delegations of one prefix. @returns the keys whose notices are now confirmed. */
  #remove(
    mirrored: MirroredPrefix,
    ended: readonly Delegation[],
    nowMs: Millis,
    { isAnswered }: { isAnswered: boolean },
  ): Key[] {
    if (ended.length === 0) return []
    for (const delegation of ended) {
      const { holder, recalledAtMs } = delegation
      unlinkDelegation(mirrored, delegation)
      this.count--
      if (delegationsOfMirror(mirrored, holder).length === 0) this.mirrorCount--
      if (recalledAtMs === null) continue
      const waitedMs = Math.max(0, nowMs - recalledAtMs)
      this.#recalls.end({ client: holder.client, waitedMs, isAnswered }, nowMs)
    }
    if (mirrored.oldest === null) {
      this.#prefixes.delete(mirrored.prefix)
      this.#prefixesWithNotices.delete(mirrored)
    }
    if (this.#waitingEntries.length > 0)
      this.#waitingEntries = this.#waitingEntries.filter(
        (entry) => oldestNumber(entry.mirrored) < entry.number,
      )
    const confirmed: Key[] = []
    for (const key of mirrored.unconfirmed) {
      if (mayMirrorAnswer(mirrored, key)) break
      mirrored.unconfirmed.delete(key)
      confirmed.push(key)
    }
    return confirmed
  }
}

/** Removes a delegation from the list and the indexes of its prefix. */
function unlinkDelegation(mirrored: MirroredPrefix, delegation: Delegation): void {
  const { holder, older, newer } = delegation
  if (older === null) mirrored.oldest = newer
  else older.newer = newer
  if (newer === null) mirrored.newest = older
  else newer.older = older
  const others = mirrored.byMirrorId.get(holder.id)?.filter((other) => other !== delegation) ?? []
  if (others.length > 0) mirrored.byMirrorId.set(holder.id, others)
  else mirrored.byMirrorId.delete(holder.id)
  mirrored.mirrorIdByRound.delete(roundName(holder.client, holder.round))
  mirrored.unrecalled.delete(delegation)
}

const delegationsOfMirror = (
  mirrored: MirroredPrefix | undefined,
  { client, id }: Pick<MirrorHolder, 'client' | 'id'>,
): Delegation[] => mirrored?.byMirrorId.get(id)?.filter(({ holder }) => holder.client === client) ?? []

/** Returns the delegation that a mirror still uses while its request waits. */
const usedDelegation = (
  mirrored: MirroredPrefix | undefined,
  holder: MirrorHolder,
): Delegation | undefined =>
  holder.returnsBelow < holder.round
    ? delegationsOfMirror(mirrored, holder).find((one) => one.holder.round === holder.returnsBelow)
    : undefined

const oldestNumber = ({ oldest }: MirroredPrefix): number => oldest?.number ?? Infinity

/** Whether a mirror may answer reads of the key, because some delegation does not list it as dirty. */
const mayMirrorAnswer = (mirrored: MirroredPrefix, key: Key): boolean =>
  oldestNumber(mirrored) < (mirrored.notices.get(key) ?? Infinity)

/**
 * Whether all mirrors have stopped showing the keys that expire at `wallMs`. A mirror may still show them if
 * the head's wall clock has jumped forward since the head granted its delegation.
 */
// Mutant: mirror-trusts-the-wall-clock
function hasPassedAtAllMirrors({ oldest }: MirroredPrefix, wallMs: number, nowMs: Millis): boolean {
  for (let one = oldest; one !== null; one = one.newer)
    if (nowMs + one.times.wallLeadMs < wallMs) return false
  return true
}
