/** The messages between the Redis listeners of a cluster, other than what clients publish. */
import { decodePlainData, encodePlainData } from '../../../protocol/codec/plain-data.ts'
import type { SubscriptionKind } from '../connection/client-state.ts'

export type SubscriberCount = readonly [kind: SubscriptionKind, name: string, count: number]

/** The report that a proxy sends to the other sentinels (`sentinel.ts`). */
export interface SentinelReport {
  readonly type: 'sentinel'
  /** The time for which the sender has been ready, or null if it is not. */
  readonly readyMs: number | null
  /** The addresses that have data connections at the sender, and for how long they have had some. */
  readonly addresses: readonly (readonly [host: string, ageMs: number])[]
  /** Whether the sender lacks the reports of others. */
  readonly wantsReport: boolean
}

export type ListenerMessage =
  | SentinelReport
  /** `id` is repeated in the answer. 0 asks for none. */
  | { readonly type: 'request'; readonly id: number; readonly name: string; readonly input: unknown }
  /** `error` is the reply for the client if the request has failed. */
  | { readonly type: 'answer'; readonly id: number; readonly output?: unknown; readonly error?: string }
  /** The sender's present counts for some names (`subscriber-counts.ts`). */
  | {
      readonly type: 'counts'
      readonly counts: readonly SubscriberCount[]
      readonly sweep: number
      readonly endsSweep: boolean
    }

/** The first byte of such a message. A published one begins with a smaller byte. */
const MARK = 0x80

export const encodeListenerMessage = (message: ListenerMessage): Uint8Array =>
  Buffer.concat([Uint8Array.of(MARK), encodePlainData(message)])

/**
 * Decodes a message of another server.
 * @returns null for a published message.
 */
export const decodeListenerMessage = (payload: Uint8Array): ListenerMessage | null =>
  payload[0] === MARK ? (decodePlainData(payload.subarray(1)) as ListenerMessage) : null
