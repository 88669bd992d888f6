/** The messages between the Redis listeners of a cluster, other than what clients publish. */
import type { SubscriptionKind } from '../connection/client-state.ts'

export type SubscriberCount = readonly [kind: SubscriptionKind, name: string, count: number]

export type ListenerMessage =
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

/** Such a message is a JSON object. A published one begins with a smaller byte. */
const FIRST_BYTE = '{'.charCodeAt(0)

export const encodeListenerMessage = (message: ListenerMessage): Uint8Array =>
  Buffer.from(JSON.stringify(message))

/** Decodes a message of another server, which has logged in as one. @returns null for a published message. */
export const decodeListenerMessage = (payload: Uint8Array): ListenerMessage | null =>
  payload[0] === FIRST_BYTE ? JSON.parse(new TextDecoder().decode(payload)) : null
