/** SLOWLOG shows the slow requests of all listeners of this server, each with its command and first key. */
import { hasRoleOnPrefix, isAdmin } from '../../../protocol/access.ts'
import type { SlowRequest } from '../../../protocol/activity.ts'
import { asKey } from '../../../protocol/ids.ts'
import type { RedisSession, SessionCommandHandler } from '../connection/session.ts'
import { parseInt64OrNull } from '../resp/numbers.ts'
import { ReplyError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import type { SubcommandTable } from './subcommands.ts'

/** SLOWLOG GET without a count lists this many requests. */
const DEFAULT_COUNT = 10n
/** The count with which SLOWLOG GET lists all requests. */
const COUNT_ALL = -1n

const get: SessionCommandHandler = (session, args, reply) => {
  if (args.count > 3)
    throw new ReplyError(
      `ERR unknown subcommand or wrong number of arguments for '${args.text(1)}'. Try SLOWLOG HELP.`,
    )
  const count = args.count === 3 ? parseInt64OrNull(args.text(2)) : DEFAULT_COUNT
  if (count === null || count < COUNT_ALL)
    throw new ReplyError('ERR count should be greater than or equal to -1')
  const shown = visibleRequests(session).slice(0, count === COUNT_ALL ? undefined : Number(count))
  reply.array(shown.length)
  for (const request of shown) writeSlowRequest(request, reply)
}

export const SLOWLOG: SubcommandTable = {
  get: { arity: -2, serve: get },
  len: { arity: 2, serve: (session, _, reply) => reply.integer(visibleRequests(session).length) },
  reset: {
    arity: 2,
    serve: ({ listener }, _, reply) => {
      listener.store.activity.forgetSlowRequests()
      reply.ok()
    },
  },
}

/** An admin sees all slow requests. Other users see their own, if they may read the key. */
function visibleRequests({ listener, principal }: RedisSession): readonly SlowRequest[] {
  if (principal === null) return []
  const { slowRequests } = listener.store.activity
  if (isAdmin(principal)) return slowRequests
  return slowRequests.filter(
    ({ client, key }) =>
      client.user === principal.name && (key === null || hasRoleOnPrefix(principal, 'read', asKey(key))),
  )
}

function writeSlowRequest(
  { id, endedAtWallMs, durationMs, client, operation, key }: SlowRequest,
  reply: ReplyWriter,
): void {
  reply.array(6)
  reply.integer(id)
  reply.integer(Math.floor(endedAtWallMs / 1000))
  reply.integer(Math.round(durationMs * 1000)) // microseconds
  reply.texts(key === null ? [operation] : [operation, key])
  reply.text(client.address)
  reply.text(client.name)
}
