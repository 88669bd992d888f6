/** The events and effects that client caches add to those of the core. */

import type { Key } from '../../../protocol/ids.ts'

/** The client that sends a mirror's request, and whether the server allows it a delegation. */
export interface MirrorSender {
  readonly client: string
  readonly mayDelegate: boolean
}

/** A *recall* asks a client to return a delegation. This tells how long the replica has waited for that. */
export interface EndedRecall {
  readonly client: string
  readonly waitedMs: number
  readonly endedAtMs: number
  /** Whether the client has returned the delegation. If not, it has expired or has been replaced. */
  readonly isAnswered: boolean
}

declare module '../../events.ts' {
  interface ExtensionEventsByType {
    /** A client has returned a delegation, so it no longer answers reads of the key from its cache. */
    returned: { readonly type: 'returned'; readonly key: Key; readonly holder: CacheDelegationHolder }
  }
  interface ReplicaOutbox {
    /** Returns the share of a CPU core that this replica can get for its mirrors, up to 1. Default: 1. */
    cpuShareForMirrors?(): number
    /** Asks a client to stop answering reads of `key` from its cache. Absent if clients may not cache. */
    recall?(holder: CacheDelegationHolder, key: Key): void
    /** Tells the server at the end of an iteration that a recall is still unanswered. */
    onRecallsOpen?(): void
    /** Tells the server at the end of an iteration about a recall that has ended. */
    onRecallEnded?(recall: EndedRecall): void
  }
}
