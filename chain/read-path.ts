/**
 * Apportioned queries (CRAQ §2.3, ARCHITECTURE §3.3, §6). If its keys are clean, a strong read is answered
 * here, under a lease. If a key is dirty, a replica other than the tail asks the tail what has committed.
 * Without a lease, a barrier travels the chain like a write. If a key is past its time, the replica asks the
 * head (`expiry-reads.ts`).
 *
 * Reads that arrive while a question is in flight share the next one. To join the one in flight would not be
 * linearizable, because its answer may be older than they are.
 */

import { tailOf } from '../protocol/chain-config.ts'
import type { Failure, ReadCommand, Versioned } from '../protocol/commands.ts'
import type { Key, Seq, ServerId } from '../protocol/ids.ts'
import { invariant } from '../protocol/invariants.ts'
import { delegate } from './client-caches/delegations.ts'
import { failure } from './commands/refusals.ts'
import { learnCommit, recommit } from './commit.ts'
import type { ClearedRead, Holder, Outbox } from './events.ts'
import { awaitsVerdict, expiredOf, pageUpToExpired } from './expiry/expiry-reads.ts'
import { answerCall } from './programs/programs.ts'
import { type AllKeys, refuseUsed, UsedKeys } from './programs/undeclared-keys.ts'
import { pageOf, SKIPPED_MAX } from './scans/newest-page.ts'
import { type Answerable, areToCome, ownKeyCount, ownKeys, versionToRead } from './slots/slot-owner.ts'
import { isHead, isLeaseValid, isTail, type Replica, selfMember, type WaitingRead } from './state.ts'
import type { StoredItem } from './store/clean-store.ts'

/** Answers a read at once if this replica may. Otherwise the read waits for the next question. */
export function strongRead(replica: Replica, read: WaitingRead, out: Outbox): void {
  if (mayAnswerHere(replica, read.command)) return answerHere(replica, read, out)
  replica.waitingReads.push(read)
}

/**
 * Whether this replica may answer a strong read without asking the tail. Two more checks apply: `refuseRead`
 * has checked that the replica serves, and `versionToRead` will check that the slots may be read here.
 * What is dirty at the tail has not committed, so the tail's clean versions are the newest committed ones.
 */
export const mayAnswerHere = (replica: Replica, command: ReadCommand): boolean =>
  isLeaseValid(replica) && (isTail(replica) || !touchesDirty(replica, command))

export function answerHere(replica: Replica, read: Answerable, out: Outbox, holder?: Holder): void {
  replica.counters.localReads++
  answerClean(replica, read, out, holder)
}

function touchesDirty(replica: Replica, command: ReadCommand): boolean {
  if (!replica.log.hasDirtyKeys) return false
  if (command.type !== 'scan') {
    for (const key of command.keys) if (replica.log.isDirty(key)) return true
    return false
  }
  for (const key of replica.log.dirtyKeys()) if (key.startsWith(command.prefix)) return true
  return false
}

/**
 * Reads the clean store, which stands exactly at `commit`: an atomic snapshot of any number of keys.
 * If the slots of the keys have moved or are moving, `versionToRead` may refuse the read or let it wait.
 *
 * @param holder - the client that may go on to answer this read by itself. Absent: nobody may.
 */
export function answerClean(replica: Replica, read: Answerable, out: Outbox, holder?: Holder): void {
  const { request, command } = read
  const at = versionToRead(replica, read, out)
  if (at === null) return
  if (command.type === 'get') {
    const values = valuesOf(replica, command.keys, (key) => replica.store.get(key))
    if (values === null) return out.reply(request, tooLarge(replica))
    if (awaitsVerdict(replica, read, expiredOf(command.keys, values, replica.wallMs))) return
    const result = { type: 'values', values, committed: true, at } as const
    const delegation = holder === undefined ? null : delegate(replica, command, holder, values[0] ?? null)
    return out.reply(request, delegation === null ? result : { delegation, ...result })
  }
  if (command.type === 'call') {
    const used = new UsedKeys(command, replica.config)
    const expired: StoredItem[] = []
    const answer = answerCall(command, replica, at, used, (item) => expired.push(item))
    if (isDiscarded(replica, read, used.all, out) || awaitsVerdict(replica, read, expired)) return
    return out.reply(request, answer)
  }
  const { prefix, after, limit } = command
  const page = pageOf(replica.store, {
    prefix,
    after,
    limit,
    bytesMax: replica.limits.pageBytesMax,
    isOwn: ownKeys(replica),
    skippedMax: SKIPPED_MAX,
  })
  const { items, more } = pageUpToExpired(replica, read, page)
  if (awaitsVerdict(replica, read, items)) return
  const keyCount = prefix === '' ? ownKeyCount(replica) : null
  out.reply(request, {
    type: 'page',
    keys: items.map((item) => item.key),
    values: items,
    more,
    committed: true,
    at,
    ...(page.skippedTo !== undefined && { skippedTo: page.skippedTo }),
    ...(keyCount !== null && { keyCount }),
  })
}

/**
 * Checks the undeclared keys that a program has read. @returns whether its run is discarded: the read was
 * refused, or waits and will run again.
 */
function isDiscarded(replica: Replica, read: Answerable, all: AllKeys | null, out: Outbox): boolean {
  if (all === null) return false
  if (!read.isAsked && !mayAnswerHere(replica, all)) {
    const { request, command, options, verdictAtWallMs } = read
    replica.waitingReads.push({ request, command, options, since: replica.nowMs, verdictAtWallMs })
    return true
  }
  const refusal = refuseUsed(all, replica, areToCome(replica, all.keys))
  if (refusal !== null) out.reply(read.request, refusal)
  return refusal !== null || versionToRead(replica, read, out, all) === null
}

/** Returns null if the values are larger than one reply may be; the remaining keys are not looked up then. */
export function valuesOf(
  { limits }: Replica,
  keys: readonly Key[],
  read: (key: Key) => Versioned | null,
): (Versioned | null)[] | null {
  const values: (Versioned | null)[] = []
  let bytes = 0
  for (const key of keys) {
    const value = read(key)
    values.push(value)
    bytes += value?.value.length ?? 0
    if (bytes > limits.readBytesMax) return null
  }
  return values
}

export const tooLarge = ({ limits }: Replica): Failure =>
  failure(
    'TOO_LARGE',
    `get: the values of these keys have more than ${limits.readBytesMax} bytes together; read fewer at a time`,
  )

/** Sends the next question, if reads wait for one and none is in flight. Called when a turn ends. */
export function askNext(replica: Replica, out: Outbox): void {
  if (replica.question !== null || replica.waitingReads.length === 0 || replica.config === null) return
  const reads = replica.waitingReads
  replica.waitingReads = []
  const kind = isLeaseValid(replica) && !replica.barrierNext ? 'version' : 'barrier'
  replica.barrierNext = false
  const id = ++replica.questions
  replica.question = { id, kind, askedAt: replica.nowMs, reads }
  const { epoch } = replica.config
  if (kind === 'version') {
    replica.counters.versionQueries++
    replica.counters.versionQueryReads += reads.length
    const tail = tailOf(replica.config)
    if (isTail(replica)) return onVersionReply(replica, id, replica.log.commit.seq, out)
    if (tail !== null) out.send(tail.server, { type: 'version-query', epoch, query: id })
    return
  }
  replica.counters.barriers++
  replica.counters.barrierReads += reads.length
  const head = replica.config.members[0]
  if (isHead(replica)) onBarrier(replica, id, replica.self, out)
  else if (head !== undefined)
    out.send(head.server, { type: 'barrier', epoch, query: id, origin: replica.self })
}

/**
 * Answers as the tail, but only under its own lease and not while it is leaving (ARCHITECTURE §5, trap 2).
 */
export function onVersionQuery(replica: Replica, from: ServerId, query: number, out: Outbox): void {
  if (replica.config === null || !isTail(replica)) return
  recommit(replica, out)
  const commit = isSurelyMember(replica) ? replica.log.commit.seq : null
  out.send(from, { type: 'version-reply', epoch: replica.config.epoch, query, commit })
}

/** Whether the chain cannot have committed anything without this replica, so that others may rely on it. */
export const isSurelyMember = (replica: Replica): boolean =>
  replica.serving && isLeaseValid(replica) && selfMember(replica)?.leaving === false

export function onVersionReply(replica: Replica, query: number, commit: Seq | null, out: Outbox): void {
  const { question } = replica
  // the question was given up
  if (question === null || question.id !== query || question.kind !== 'version') return
  replica.question = null
  if (commit === null || !isLeaseValid(replica)) {
    // Ask again with a barrier, which relies on epochs and needs no lease (ARCHITECTURE §6).
    replica.barrierNext = true
    replica.waitingReads.unshift(...question.reads)
    return
  }
  answerAsked(replica, question.reads, { commit, proof: 'lease' }, out)
}

/**
 * Moves a barrier on: the head starts it, each member passes it on behind the entries it has sent, and the
 * tail answers.
 */
export function onBarrier(replica: Replica, query: number, origin: ServerId, out: Outbox): void {
  if (replica.config === null || selfMember(replica) === null) return
  // A tail that still waits for its handoff answers right after it (see `answerHeldBarriers`).
  if (!isTail(replica) || !replica.serving) {
    replica.barriers.set(origin, query)
    return
  }
  recommit(replica, out)
  const commit = replica.log.commit.seq
  if (origin === replica.self) return onBarrierReply(replica, query, commit, out)
  out.send(origin, { type: 'barrier-reply', epoch: replica.config.epoch, query, commit })
}

/** Passes barriers on behind this iteration's entries. Only the order of the link makes them barriers. */
export function passBarriers(replica: Replica, out: Outbox): void {
  if (replica.barriers.size === 0 || replica.config === null || replica.downstream === null) return
  for (const [origin, query] of replica.barriers) {
    out.send(replica.downstream.server, { type: 'barrier', epoch: replica.config.epoch, query, origin })
  }
  replica.barriers.clear()
}

/** Answers the barriers that waited until this new tail began to serve. */
export function answerHeldBarriers(replica: Replica, out: Outbox): void {
  const held = [...replica.barriers]
  replica.barriers.clear()
  for (const [origin, query] of held) onBarrier(replica, query, origin, out)
}

export function onBarrierReply(replica: Replica, query: number, commit: Seq, out: Outbox): void {
  const { question } = replica
  if (question === null || question.id !== query || question.kind !== 'barrier') return
  replica.question = null
  answerAsked(replica, question.reads, { commit, proof: 'barrier' }, out)
}

/**
 * Answers reads for which the tail has named a commit point after they began. The replica learns it as from
 * an ack, so the clean store stands at that point or a newer one. The newer one is safe to show, because the
 * tail committed it before it sent the ack.
 */
function answerAsked(
  replica: Replica,
  reads: readonly WaitingRead[],
  answer: { readonly commit: Seq; readonly proof: 'lease' | 'barrier' },
  out: Outbox,
): void {
  if (!isTail(replica)) learnCommit(replica, answer.commit, out)
  invariant(
    'ReadUnderLease',
    replica.serving && (answer.proof === 'barrier' || isLeaseValid(replica)),
    () => `${replica.chain} at ${replica.self}: answers ${reads.length} reads without a lease`,
  )
  if (selfMember(replica)?.leaving !== false) return failReads(replica, reads, 'is leaving the chain', out)
  for (const read of reads) answerLater(replica, { isAsked: true, ...read }, out)
}

/**
 * Answers a read that has waited, when its client has its turn. The clean store only moves on to newer
 * commits meanwhile, and each of those was the chain's newest at some moment after the read began.
 */
export function answerLater(replica: Replica, read: Answerable, out: Outbox): void {
  const { request, command, options, isAsked = false, isConfirmed = false, verdictAtWallMs } = read
  // Look up no values for a client that has gone or has too much to read.
  if (out.isWanted?.(request) === false) return
  if (out.defer === undefined || replica.config === null) return answerClean(replica, read, out)
  const { epoch } = replica.config
  const type = 'cleared-read'
  out.defer({ type, request, command, options, epoch, isAsked, isConfirmed, verdictAtWallMs })
}

/** Whether such a read may still be answered. If not, it begins again: the store may have been replaced. */
export const isStillCleared = (replica: Replica, { epoch }: ClearedRead): boolean =>
  replica.serving && replica.config?.epoch === epoch

/**
 * Forgets the question of an older epoch, whose answer would mean nothing. Its reads join the next question
 * (trap 4).
 */
export function forgetQuestion(replica: Replica): void {
  takeBackQuestion(replica)
  replica.barriers.clear()
}

export function takeBackQuestion(replica: Replica): void {
  if (replica.question !== null) replica.waitingReads.unshift(...replica.question.reads)
  replica.question = null
}

export function repeatQuestion(replica: Replica): void {
  const { question } = replica
  if (question === null || replica.nowMs - question.askedAt < replica.limits.retryMs) return
  takeBackQuestion(replica)
}

export function abandonReads(replica: Replica, reason: string, out: Outbox): void {
  forgetQuestion(replica)
  const reads = [...replica.waitingReads, ...replica.behindReads, ...replica.verdicts.takeAll()]
  replica.waitingReads = []
  replica.behindReads = []
  failReads(replica, reads, reason, out)
}

export function failReads(
  replica: Replica,
  reads: readonly WaitingRead[],
  reason: string,
  out: Outbox,
): void {
  const message = `${replica.self} ${reason}; ask another replica`
  for (const { request } of reads) out.reply(request, failure('NOT_SERVING', message))
}
