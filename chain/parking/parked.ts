/** Requests that wait for the next configuration: until then, nobody can tell who serves them. */
import type { Failure } from '../../protocol/commands.ts'
import type { RequestId } from '../../protocol/ids.ts'
import type { ClientRead, ClientRequest, Outbox } from '../events.ts'
import type { ParkedRequest, Replica } from '../state.ts'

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
