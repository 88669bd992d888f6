/**
 * The types that a student's file must export, and those that it receives. docs/learning/labs describes them
 * in words. The skeleton files repeat these types, so that they need no import.
 */

export interface Config {
  readonly epoch: number
  /** The head comes first. */
  readonly members: readonly string[]
  /** Lab 3: the replica that is copying the tail's data and will be the next tail. */
  readonly joining: string | null
}

/** The effects that a student's replica can cause. A `request` is the id that `onPut` or `onGet` got. */
export interface Out {
  /** Sends a message over a FIFO link. The message is copied as JSON. */
  send(to: string, message: unknown): void
  /** Answers a client: `null` where a get found nothing. The answer to a put is ignored. */
  reply(request: number, value: string | null): void
  /** Lab 3: refuses a request, because another replica must be asked. */
  refuse(request: number): void
  /** Lab 3: the joining replica reports that it has copied all of the tail's data in this epoch. */
  caughtUp(epoch: number): void
}

export interface StudentKeyVersion {
  readonly key: string
  readonly value: string
  readonly clean: boolean
}

export interface StudentReplica {
  onConfig(config: Config): void
  onPut(request: number, key: string, value: string): void
  onGet(request: number, key: string): void
  onMessage(from: string, message: unknown): void
  /** Returns the request ids of the puts that the replica has stored, oldest first. */
  log(): readonly number[]
  /** Returns the stored versions, which the page of `catenary lab board` displays. They are not graded. */
  versions?(): readonly StudentKeyVersion[]
}

export type CreateReplica = (self: string, out: Out) => StudentReplica

export interface LogEntry {
  readonly term: number
  readonly command: string
}

/** Lab 4. Logs count from index 1, as in the paper; index 0 has term 0. */
export interface AppendEntries {
  readonly prevIndex: number
  readonly prevTerm: number
  readonly entries: readonly LogEntry[]
}

export interface AppendReply {
  readonly success: boolean
  /** Set on success: the last index up to which the follower's log is known to match the leader's. */
  readonly match?: number
  /**
   * Set on a refusal: the term of the follower's entry at `prevIndex` (null if there is no such entry), the
   * index where that term begins, and the length of the follower's log.
   */
  readonly conflict?: { readonly xTerm: number | null; readonly xIndex: number; readonly xLen: number }
}

/** Lab 4: a Raft leader backs up `nextIndex` until it finds where the follower's log agrees with its own. */
export interface StudentLogBackup {
  /** Called at the follower. @returns its new log, and its reply. */
  onAppendEntries(
    log: readonly LogEntry[],
    message: AppendEntries,
  ): { readonly log: readonly LogEntry[]; readonly reply: AppendReply }
  /** Called at the leader after a refusal. @returns the next index to try. */
  nextIndexAfter(log: readonly LogEntry[], nextIndex: number, reply: AppendReply): number
}

export const LAB_TITLES = ['chain replication', 'CRAQ reads', 'failures', 'Raft’s log backup'] as const
export type LabNumber = 1 | 2 | 3 | 4

/** The file cannot be graded. The message says what to change. */
export class NotGradableError extends Error {}
