/** Requests that wait for the next configuration: until then, nobody can tell who serves them. */

import type { Failure } from '../../protocol/commands.ts'
import type { Millis, RequestId } from '../../protocol/ids.ts'
import type { ClientRead, ClientRequest, DeferredEvent, Outbox } from '../events.ts'
import { onRead } from '../read-path.ts'
import type { Replica } from '../state.ts'
import { onWrite } from '../write-path.ts'

/** A request that waits for the next configuration. */
export interface ParkedRequest {
  readonly request: RequestId
  readonly since: Millis
  /** Sends the client to whoever the next configuration names. Nothing has happened here. */
  readonly answer: Failure
  /** Set if this replica may serve the request later: in the next epoch, or when it has yielded in vain. */
  readonly again?: ClientRequest
  /** Set if this replica may still answer this read, once `query` has been answered (`slot-reads.ts`). */
  readonly read?: ClientRead
  readonly query?: number
}

declare module '../state.ts' {
  interface Extensions {
    readonly parked: ParkedRequest[]
  }
}

export function park(replica: Replica, request: RequestId, answer: Failure): void {
  replica.parked.push({ request, since: replica.nowMs, answer })
}

/** Keeps a whole request, because this replica may serve it soon. */
export function parkEarly(replica: Replica, again: ClientRequest, answer: Failure): void {
  replica.parked.push({ request: again.request, since: replica.nowMs, answer, again })
}

/** Keeps a read of slots that were given up, until the new chain says that it has not written them. */
export function parkUnconfirmed(replica: Replica, read: ClientRead, answer: Failure): void {
  const query = replica.slots.queries + 1
  replica.parked.push({ request: read.request, since: replica.nowMs, answer, read, query })
}

/** Removes the requests that came early, in their order. The caller handles them anew. */
export const takeEarly = (replica: Replica): ClientRequest[] => take(replica, ({ again }) => again)

/** Removes the reads that had come when this query was sent. */
export const takeConfirmed = (replica: Replica, answered: number): ClientRead[] =>
  take(replica, ({ read, query = 0 }) => (query <= answered ? read : undefined))

function take<Taken>(replica: Replica, pick: (one: ParkedRequest) => Taken | undefined): Taken[] {
  const taken: Taken[] = []
  for (const one of replica.parked.splice(0)) {
    const picked = pick(one)
    if (picked === undefined) replica.parked.push(one)
    else taken.push(picked)
  }
  return taken
}

export function releaseParked(replica: Replica, out: Outbox): void {
  for (const { request, answer } of replica.parked.splice(0)) out.reply(request, answer)
}

/** Lets clients ask anew if the next configuration does not come. */
export function giveUpParked(replica: Replica, out: Outbox): void {
  const [oldest] = replica.parked
  if (oldest !== undefined && replica.nowMs - oldest.since >= replica.limits.stallMs / 2)
    releaseParked(replica, out)
}

/** Sends away the requests that this replica cannot serve in the new epoch either. */
export function releaseUnlessEarly(replica: Replica, out: Outbox): void {
  const released = take(replica, (one) => (one.again === undefined ? one : undefined))
  for (const { request, answer } of released) out.reply(request, answer)
}

/** Handles parked requests as if they arrived now. */
export function takeUp(replica: Replica, requests: readonly ClientRequest[], out: Outbox): void {
  for (const asked of requests)
    if (out.defer !== undefined) out.defer(eventOf(asked))
    else if ('options' in asked) onRead(replica, asked, out)
    else onWrite(replica, asked, out)
}

/** A parked read may be a cleared one. It begins again, so only the request itself is kept. */
const eventOf = (asked: ClientRequest): DeferredEvent =>
  'options' in asked
    ? { type: 'read', request: asked.request, command: asked.command, options: asked.options }
    : { ...asked, type: 'write' }
