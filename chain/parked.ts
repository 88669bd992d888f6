/** Requests that wait for the next configuration: until then, nobody can tell who serves them. */
import type { Failure } from '../protocol/commands.ts'
import type { RequestId } from '../protocol/ids.ts'
import type { ClientRequest, Outbox } from './events.ts'
import type { Replica } from './state.ts'

export function park(replica: Replica, request: RequestId, answer: Failure): void {
  replica.parked.push({ request, since: replica.nowMs, answer })
}

/** Keeps a request that came before the configuration by which this replica serves it. */
export function parkEarly(replica: Replica, again: ClientRequest, answer: Failure): void {
  replica.parked.push({ request: again.request, since: replica.nowMs, answer, again })
}

/** Removes the requests that came early, in their order. The caller handles them anew. */
export function takeEarly(replica: Replica): ClientRequest[] {
  const parked = replica.parked.splice(0)
  for (const one of parked) if (one.again === undefined) replica.parked.push(one)
  return parked.flatMap(({ again }) => again ?? [])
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
