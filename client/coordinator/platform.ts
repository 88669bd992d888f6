import type { Timers } from '../../protocol/timers.ts'
import type { Address } from '../../protocol/transport.ts'

/** Events of a socket. They come from the event loop, never from inside `dial`, `write` or `destroy`. */
export interface CoordinatorSocketEvents {
  /** The connection is open: from now on `write` reaches the coordinator. */
  onConnect(): void
  /** Delivers bytes in order. Chunks may be split at any position. */
  onData(chunk: Uint8Array): void
  /**
   * The connection has ended, or could not be opened. This is the last event. `isRefusal` is true if the
   * cause is the TLS configuration, so that a retry would fail too.
   */
  onClose(reason: string, isRefusal?: boolean): void
}

/** A byte stream to one coordinator: a socket, or its simulated counterpart. */
export interface CoordinatorSocket {
  write(bytes: Uint8Array): void
  /**
   * Called while long work blocks the event loop. The socket must still send what was written, and it may
   * send this ping in addition.
   */
  keepAlive?(ping: Uint8Array): void
  /** Ends the connection at once. Unsent bytes may be lost. Idempotent. */
  destroy(): void
}

/** Uses the data of a znode to tell a process's own ensemble from a foreign one at the same address. */
export interface EnsembleCheck {
  readonly path: string
  /**
   * Returns why the ensemble must not be used, or null if it may.
   *
   * @param data - null if the znode is missing, or if we may not read it.
   * @param isForbidden - whether its ACL forbids us to read it.
   */
  refusalOf(data: Uint8Array | null, address: Address, isForbidden: boolean): string | null
}

/** The environment of a session: sockets and clock, from Node.js or from the simulator. */
export interface SessionPlatform {
  readonly timers: Timers
  /** Returns a random number from 0 to below 1. */
  random(): number
  /**
   * Returns a string that is unique across all calls and processes. It is valid as part of a znode's name.
   */
  uniqueId(): string
  dial(address: Address, events: CoordinatorSocketEvents): CoordinatorSocket
  /**
   * If given, each new session reads the check's znode before it sends or reports anything else. A foreign
   * coordinator is skipped like a dead one.
   */
  readonly ensembleCheck?: EnsembleCheck
  /**
   * Whether calls fail with `AUTH_FAILED` if the client is refused before its first session. Otherwise a
   * refusal is a connection loss, which the cluster's own processes wait out.
   */
  readonly reportsRefusals?: boolean
  /** Called with an error that is a bug of ours, or of a callback. It must end the process. */
  readonly onBug: (error: unknown) => void
}
