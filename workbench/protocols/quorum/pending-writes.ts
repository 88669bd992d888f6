/**
 * The clients' writes that a leader has proposed and not applied yet. A repeat of such a write waits for the
 * same entry, as at a chain's head, and is not replicated again.
 */
import type { RequestId, SessionId } from '../../../protocol/ids.ts'
import { ShortLivedMap } from '../../../protocol/short-lived-map.ts'
import type { QuorumCommand } from './commands.ts'

export interface PendingWrite {
  /** The command before it was encoded, so that the leader need not decode it. */
  readonly decoded: QuorumCommand
  /** The requests that have repeated the command, or null if there are none. */
  repeats: RequestId[] | null
}

export class PendingWrites {
  readonly #sessions = new ShortLivedMap<SessionId, Map<number, PendingWrite>>()

  /** Returns the pending write that this command repeats, or null. */
  originalOf(command: QuorumCommand): PendingWrite | null {
    if (command.type !== 'write' || command.identity === null) return null
    const original = this.#sessions.get(command.identity.session)?.get(command.identity.requestNumber)
    return original?.decoded.type === 'write' && original.decoded.owner === command.owner ? original : null
  }

  add(write: PendingWrite): void {
    const { decoded } = write
    if (decoded.type !== 'write' || decoded.identity === null) return
    const { session, requestNumber } = decoded.identity
    const writes = this.#sessions.get(session)
    if (writes === undefined) this.#sessions.set(session, new Map([[requestNumber, write]]))
    else writes.set(requestNumber, write)
  }

  delete({ decoded }: PendingWrite): void {
    if (decoded.type !== 'write' || decoded.identity === null) return
    const { session, requestNumber } = decoded.identity
    const writes = this.#sessions.get(session)
    if (writes?.delete(requestNumber) && writes.size === 0) this.#sessions.delete(session)
  }
}
