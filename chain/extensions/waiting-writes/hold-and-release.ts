/** Holds, releases and cancels writes, whatever they wait for. All gates use these functions. */
import { NO_EPOCH, type RequestId } from '../../../protocol/ids.ts'
import { newFailure } from '../../commands/validation.ts'
import type { ClientWrite, ReplicaOutbox } from '../../events.ts'
import type { Replica } from '../../state.ts'
import { onWrite } from '../../write-path.ts'
import { KIND_OF_REASON, type WaitingWrite, type WaitKind, type WaitReason } from './queue.ts'

declare module '../../events.ts' {
  interface ExtensionEventsByType {
    /** The scheduler brings back a write that the head has released. */
    'released-write': { readonly type: 'released-write'; readonly request: RequestId }
  }
  interface ReplicaOutbox {
    /** Tells a client that its write waits because of a conflict, so that it can send its other writes. */
    onWriteHeld?(request: RequestId): void
  }
}

/**
 * The bounds of the queue, as shares of `dirtyEntriesMax` and `dirtyBytesMax`. Each kind has its own, so that
 * the writes which wait for a dead caching client do not use up the room that a change of the head needs.
 * `awaited` names the cause in the error message.
 */
const BOUNDS: Record<WaitKind, { countShare: number; bytesShare: number; awaited: string }> = {
  configuration: { countShare: 1, bytesShare: 1, awaited: 'the next configuration' },
  space: { countShare: 1 / 4, bytesShare: 1 / 4, awaited: 'room on a disk' },
  // This count is below a server's limit on a user's waiting requests, so that user can still write.
  conflict: { countShare: 1 / 8, bytesShare: 1, awaited: 'caching clients or for large writes' },
}

/** Holds a write. @returns null if it was refused instead, because too many writes wait. */
export function holdWrite(
  replica: Replica,
  write: ClientWrite,
  reason: WaitReason,
  out: ReplicaOutbox,
): WaitingWrite | null {
  const { waitingWrites, limits, chain, config, nowMs } = replica
  const kind = KIND_OF_REASON[reason]
  const released = waitingWrites.get(write.request)
  if (released?.kind === 'conflict' && kind !== 'configuration') {
    // Keep the write in the queue, so that its keys get no delegations and later writes stay behind it. That is
    // not needed in a wait for a configuration, which happens once, and usually ends at another head.
    waitingWrites.holdAgain(released, reason)
    return released
  }
  if (released !== undefined) waitingWrites.delete(released)

  const { count, bytes } = waitingWrites.usage(kind)
  const { countShare, bytesShare, awaited } = BOUNDS[kind]
  if (count >= countShare * limits.dirtyEntriesMax || bytes >= bytesShare * limits.dirtyBytesMax) {
    const message = `${chain}: ${count} writes wait for ${awaited}; try again later`
    out.reply(write.request, newFailure('OVERLOADED', message))
    return null
  }
  if (kind === 'conflict') out.onWriteHeld?.(write.request)
  return waitingWrites.add(write, reason, nowMs, config?.epoch ?? NO_EPOCH, released?.position)
}

/** Releases writes in order. One event may release thousands, so they come back through the scheduler. */
export function releaseWrites(replica: Replica, writes: readonly WaitingWrite[], out: ReplicaOutbox): void {
  const held = writes.filter(({ isReleased }) => !isReleased)
  // Mark all writes before the first one runs, so that no gate holds that one behind the others.
  for (const waiting of held) replica.waitingWrites.markReleased(waiting)
  for (const { write } of held) {
    if (out.defer === undefined) resumeWrite(replica, write.request, out)
    else out.defer({ type: 'released-write', request: write.request })
  }
}

/** Handles a waiting write as if it had just arrived, and then releases the writes that waited for it. */
export function resumeWrite(replica: Replica, request: RequestId, out: ReplicaOutbox): void {
  const { waitingWrites } = replica
  const waiting = waitingWrites.get(request)
  if (waiting === undefined) return // it was cancelled
  waitingWrites.markReleased(waiting)
  // Refuse a write that its client has given up. It could otherwise overwrite that client's next write.
  // Mutant: abandoned-write-overtakes
  const isGivenUp = waitingWrites.isGivenUp(waiting)
  if (isGivenUp) out.reply(request, newFailure('OUT_OF_ORDER', 'the client gave up on this write'))
  else onWrite(replica, waiting.write, out)
  if (!waiting.isReleased) return // `onWrite` has held it again
  waitingWrites.delete(waiting)
  const ready = [...waiting.later].filter(({ earlier }) => earlier.size === 0)
  releaseWrites(replica, ready, out)
}

/** Drops the writes whose clients no longer wait for a reply. */
export function cancelUnwantedWrites({ waitingWrites }: Replica, out: ReplicaOutbox): void {
  for (const waiting of waitingWrites.all)
    if (out.isWanted?.(waiting.write.request) === false) waitingWrites.delete(waiting)
}
