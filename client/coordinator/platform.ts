import type { Timers } from '../../protocol/timers.ts'
import type { Address } from '../../protocol/transport.ts'

/** Events of a link. They come from the event loop, never from inside `dial`, `write` or `destroy`. */
export interface LinkEvents {
  /** The link is open: from now on `write` reaches the member. */
  onConnect(): void
  /** Delivers bytes in order, divided anywhere. */
  onData(chunk: Uint8Array): void
  /** The link has ended, or could not be opened. This is the last event. */
  onClose(reason: string): void
}

/** One stream of bytes to one member. */
export interface Link {
  write(bytes: Uint8Array): void
  /** Ends the link at once. Unsent bytes may be lost. Idempotent. */
  destroy(): void
}

/** The surroundings of a session: sockets and the clock of Node.js, or the simulator's. */
export interface SessionPlatform {
  readonly timers: Timers
  /** Returns a random number from 0 to below 1. */
  random(): number
  /** Returns a text that no other call returns, in any process. It can be part of a znode's name. */
  uniqueId(): string
  dial(address: Address, events: LinkEvents): Link
  /** Called with an error that is a bug of ours, or of a callback. It must end the process. */
  readonly onBug: (error: unknown) => void
}
