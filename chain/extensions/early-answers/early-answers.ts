/**
 * In chain replication, the tail answers the client (Chain Replication §3). That saves the time in which the
 * ack travels back to the head. Here the head still answers every write, and a client may also *listen* at
 * one other member. That member sends an *early answer* when it commits an entry of the client's session,
 * because the entry holds the result. The client takes the first answer.
 *
 * An early answer needs no lease. It says only that the entry has committed, which stays true when this
 * member is removed. Nothing waits for an early answer, so it may be lost or left out at any time.
 */

import type { EarlyAnswer } from '../../../protocol/client-messages.ts'
import { bytesOfWriteResult, entryVersion } from '../../../protocol/entry.ts'
import { asSeq, NO_SEQ, type Seq, type SessionId } from '../../../protocol/ids.ts'
import type { ReplicaEvent, ReplicaOutbox } from '../../events.ts'
import { isHead, type Replica } from '../../state.ts'

interface EarlyAnswersState {
  /**
   * The client that listens to each session, and the number of its `listen` call. Each early answer carries
   * that number.
   */
  readonly bySession: Map<SessionId, { readonly client: string; readonly call: number }>
  /** The entries up to this seq have been answered, or were committed before anybody listened. */
  answeredUpTo: Seq
}

export type ListenEvent = Extract<ReplicaEvent, { type: 'listen' }>

declare module '../../events.ts' {
  interface ExtensionEventsByType {
    /** A client starts or stops listening for the commits of its session's writes. */
    listen: {
      readonly type: 'listen'
      readonly session: SessionId
      /** The user who asks, as `sessionOwnerName` returns it. */
      readonly owner: string
      readonly client: string
      /** The number of the client's `listen` call. */
      readonly call: number
      /** True to start listening, and false to stop. */
      readonly isOn: boolean
    }
  }
  interface ReplicaOutbox {
    /** Tells a client that listens here that one of its writes has committed. The head answers it, too. */
    answerEarly?(client: string, answer: EarlyAnswer): void
  }
}

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    readonly earlyAnswers: EarlyAnswersState
  }
}

export const newEarlyAnswersState = (): EarlyAnswersState => ({ bySession: new Map(), answeredUpTo: NO_SEQ })

/** A larger result is sent only by the head, because a second copy would take more time than it saves. */
const RESULT_BYTES_MAX = 4096

const NO_SESSIONS: readonly SessionId[] = []

/** The new successor of a lone member stays silent, because the chain does not count it as a copy yet. */
const mayAnswerEarly = (replica: Replica): boolean =>
  replica.serving && !isHead(replica) && replica.config?.lone === undefined

/**
 * Begins or ends the early answers of a session. There is no reply, so a user cannot discover the sessions of
 * other users. The client listens only after the head has answered the opening of the session. The ack passed
 * this member before it reached the head, so the session is already in the store.
 */
export function onListen(replica: Replica, { session, owner, client, call, isOn }: ListenEvent): void {
  const { config, earlyAnswers, store, log, limits } = replica
  const { bySession } = earlyAnswers
  if (config === null || !mayAnswerEarly(replica)) return
  // Mutant: listens-to-others
  if (store.results(session)?.owner !== owner) return
  if (bySession.size === 0) earlyAnswers.answeredUpTo = log.commit.seq
  bySession.delete(session)
  if (isOn && bySession.size < limits.sessionsMax) bySession.set(session, { client, call })
}

/**
 * Sends early answers for the entries that have committed since the last call, except for refused writes and
 * large results. It also forgets expired sessions, and all sessions if this member may no longer answer.
 */
export function sendEarlyAnswers(replica: Replica, out: ReplicaOutbox): void {
  const { earlyAnswers, log } = replica
  const { bySession } = earlyAnswers
  if (bySession.size === 0) return
  if (!mayAnswerEarly(replica)) return bySession.clear()
  // Mutant: answers-on-arrival
  const upTo = log.commit.seq
  for (let seq = Math.max(earlyAnswers.answeredUpTo, log.base.seq) + 1; seq <= upTo; seq++) {
    const entry = log.headerAt(asSeq(seq))
    for (const session of entry?.sessions?.expired ?? NO_SESSIONS) bySession.delete(session)
    if (entry === null || entry.origin === null) continue
    const { session, requestNumber, result } = entry.origin
    const recipient = bySession.get(session)
    if (recipient === undefined || result.type === 'refused') continue
    if (bytesOfWriteResult(result) > RESULT_BYTES_MAX) continue
    const { client, call } = recipient
    const answer: EarlyAnswer = { type: 'early-answer', call, requestNumber, at: entryVersion(entry), result }
    out.answerEarly?.(client, answer)
  }
  earlyAnswers.answeredUpTo = upTo
}

/** Forgets a client that has disconnected. */
export function endEarlyAnswersTo({ earlyAnswers: { bySession } }: Replica, client: string): void {
  for (const [session, recipient] of bySession) if (recipient.client === client) bySession.delete(session)
}
