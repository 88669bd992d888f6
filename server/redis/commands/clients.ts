/** CLIENT LIST and CLIENT KILL. At a proxy, they cover the clients of all servers. */
import type { RedisListenerServices, RedisSession, SessionCommandHandler } from '../connection/session.ts'
import { splitDatabaseKey } from '../keys/databases.ts'
import { type ListenerTask, serveEverywhere } from '../peers/listener-tasks.ts'
import type { WorkMeter } from '../programs/work-meter.ts'
import { parseInt64Argument, parseInt64OrNull } from '../resp/numbers.ts'
import { ReplyError, throwSyntaxError } from '../resp/reply-error.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import { invalidationRedirectClientId } from './tracking.ts'

/** A client is selected if it matches all fields that are given. */
interface ClientFilter {
  ids?: number[]
  /** The client's address, with its port. */
  remote?: string
  /** The address to which the client has connected. */
  local?: string
  user?: string
  /** A name that matches `CLIENT_TYPE`. Only `normal` and `pubsub` select any client. */
  type?: string
  /** The id of a client that is left out. */
  except?: number
}

const NO_CLIENT_ID = 0
const CLIENT_TYPE = /^(normal|master|replica|slave|pubsub)$/i
/** The units of work for testing a client against a filter, and for describing it. */
const COST_OF_TEST = 1 / 8
const COST_OF_LINE = 8

function selectClients(
  listener: RedisListenerServices,
  filter: ClientFilter,
  meter: WorkMeter,
): RedisSession[] {
  const { ids, remote, local, user, type, except } = filter
  const wanted = ids && new Set(ids)
  meter.spend(listener.connectionCount * COST_OF_TEST)
  return [...listener.sessions].filter(
    (client) =>
      client.id !== except &&
      (wanted?.has(client.id) ?? true) &&
      (remote === undefined || client.remote === remote) &&
      (local === undefined || client.localAddress === local) &&
      (user === undefined || client.principal?.name === user) &&
      (type === undefined || type === (client.isSubscribed ? 'pubsub' : 'normal')),
  )
}

const LIST_CLIENTS: ListenerTask<ClientFilter, string> = {
  name: 'list-clients',
  run: (listener, filter, meter) =>
    selectClients(listener, filter, meter)
      .map((client) => {
        meter.spend(COST_OF_LINE)
        return `${describeClient(client)}\n`
      })
      .join(''),
}

const KILL_CLIENTS: ListenerTask<ClientFilter, number> = {
  name: 'kill-clients',
  changesState: true,
  run(listener, filter, meter, asker) {
    const found = selectClients(listener, filter, meter)
    // A client that closes its own connection still gets the reply.
    for (const client of found) {
      if (client === asker) client.end()
      else client.kill()
    }
    return found.length
  },
}

export const CLIENT_TASKS = [LIST_CLIENTS, KILL_CLIENTS]

export const listClients: SessionCommandHandler = (session, args, reply, mayWait) => {
  const filter: ClientFilter = {}
  if (args.count > 2 && args.upper(2) === 'ID')
    filter.ids = Array.from({ length: args.count - 3 }, (_, i) => Number(parseInt64Argument(args, i + 3)))
  else if (args.count === 4 && args.upper(2) === 'TYPE') {
    if (!CLIENT_TYPE.test(args.text(3))) throw new ReplyError(`ERR Unknown client type '${args.text(3)}'`)
    filter.type = args.lower(3)
  } else if (args.count > 2) throwSyntaxError()
  return serveEverywhere(session, { task: LIST_CLIENTS, input: filter, mayWait }, reply, (lists, to) =>
    to.verbatim(lists.join('')),
  )
}

export const killClients: SessionCommandHandler = (session, args, reply, mayWait) => {
  // The old form is CLIENT KILL address. The new form takes pairs of options and values.
  const isOldForm = args.count === 3
  const filter: ClientFilter = isOldForm ? { remote: args.text(2) } : parseKillFilter(session, args)
  return serveEverywhere(session, { task: KILL_CLIENTS, input: filter, mayWait }, reply, (counts, to) => {
    const count = counts.reduce((sum, each) => sum + each, 0)
    if (!isOldForm) return to.integer(count)
    if (count === 0) throw new ReplyError('ERR No such client')
    to.ok()
  })
}

function parseKillFilter(session: RedisSession, args: RespRequestArguments): ClientFilter {
  if (args.count % 2 !== 0) throwSyntaxError()
  const filter: ClientFilter = { except: session.id }
  for (let i = 2; i + 1 < args.count; i += 2) {
    const option = args.upper(i)
    const value = args.text(i + 1)
    if (option === 'ID') {
      const id = parseInt64OrNull(value)
      if (id === null || id < 1n) throw new ReplyError('ERR client-id should be greater than 0')
      filter.ids = [Number(id)]
    } else if (option === 'ADDR') filter.remote = value
    else if (option === 'LADDR') filter.local = value
    else if (option === 'USER') filter.user = value
    else if (option === 'SKIPME' && /^(yes|no)$/i.test(value))
      filter.except = /^yes$/i.test(value) ? session.id : NO_CLIENT_ID
    else if (option === 'TYPE' && CLIENT_TYPE.test(value)) filter.type = value.toLowerCase()
    else throwSyntaxError()
  }
  return filter
}

/** Returns a client's line of CLIENT LIST. Fields that describe only Redis's internals are placeholders. */
export function describeClient(session: RedisSession): string {
  const now = session.listener.environment.timers.nowMs()
  const { channels, patterns, shardChannels } = session.subscriptions
  const fields: Record<string, string | number> = {
    id: session.id,
    addr: session.remote,
    laddr: session.localAddress,
    fd: session.id,
    name: session.name,
    age: Math.floor((now - session.openedMs) / 1000),
    idle: Math.floor((now - session.lastActiveMs) / 1000),
    flags: flagsOf(session),
    db: splitDatabaseKey(session.databasePrefix).database,
    sub: channels.size,
    psub: patterns.size,
    ssub: shardChannels.size,
    multi: session.multi.isOpen ? session.multi.requests.length : -1,
    qbuf: session.inputBytes,
    'qbuf-free': 0,
    'argv-mem': 0,
    'multi-mem': 0,
    rbs: 0,
    rbp: 0,
    obl: session.heldBytes,
    oll: 0,
    omem: session.heldBytes,
    'tot-mem': session.inputBytes + session.heldBytes,
    events: 'r',
    cmd: session.lastCommand,
    user: session.principal?.name ?? '(unauthenticated)',
    redir: invalidationRedirectClientId(session),
    resp: session.protocol,
  }
  return Object.entries(fields)
    .map(([name, value]) => `${name}=${value}`)
    .join(' ')
}

/** Returns Redis's letters: P if subscribed, x inside MULTI, r after READONLY, and N if none applies. */
function flagsOf(session: RedisSession): string {
  const flags = `${session.isSubscribed ? 'P' : ''}${session.multi.isOpen ? 'x' : ''}${session.readOnly ? 'r' : ''}`
  return flags === '' ? 'N' : flags
}
