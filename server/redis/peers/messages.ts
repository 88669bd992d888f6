/** The messages between the Redis listeners of a cluster, other than what clients publish. */
import { decodePlainData, encodePlainData } from '../../../protocol/codec/plain-data.ts'
import type { SubscriptionKind } from '../connection/client-state.ts'

export type SubscriberCount = readonly [kind: SubscriptionKind, name: string, count: number]

/** The report that a proxy sends to the other sentinels (`sentinel.ts`). */
export interface SentinelReport {
  readonly type: 'sentinel'
  /** The time for which the sender has been ready, or null if it is not. */
  readonly readyMs: number | null
  /** The client hosts that have data connections to the sender, and for how long each has had any. */
  readonly addresses: readonly (readonly [host: string, ageMs: number])[]
  /** Whether the sender lacks the reports of others. */
  readonly wantsReport: boolean
}

export type ListenerMessage =
  | SentinelReport
  /** Asks to run the `ListenerTask` called `name`. The answer repeats `id`; the id 0 asks for no answer. */
  | { readonly type: 'request'; readonly id: number; readonly name: string; readonly input: unknown }
  /** `error` is the reply for the client if the request has failed. */
  | { readonly type: 'answer'; readonly id: number; readonly output?: unknown; readonly error?: string }
  /** The sender's current subscriber counts for some channels or patterns (`subscriber-counts.ts`). */
  | {
      readonly type: 'counts'
      readonly counts: readonly SubscriberCount[]
      /** The number of the sender's latest sweep. A sweep repeats all counts, in one or more messages. */
      readonly sweep: number
      /** True in a sweep's last message. The receiver then forgets the counts of earlier sweeps. */
      readonly endsSweep: boolean
    }

/** The first byte of a `ListenerMessage`. A published message begins with a smaller byte. */
const LISTENER_MESSAGE_TAG = 0x80

export const encodeListenerMessage = (message: ListenerMessage): Uint8Array =>
  Buffer.concat([Uint8Array.of(LISTENER_MESSAGE_TAG), encodePlainData(message)])

/**
 * Decodes a message of another server.
 * @returns null for a published message.
 */
export const decodeListenerMessage = (payload: Uint8Array): ListenerMessage | null =>
  payload[0] === LISTENER_MESSAGE_TAG ? (decodePlainData(payload.subarray(1)) as ListenerMessage) : null
