/** The subcommands of CLIENT for client-side caching. */

import type { ClientTrackingOptions } from '../connection/client-state.ts'
import { isProxyWithPeers, type RedisSession, type SessionCommandHandler } from '../connection/session.ts'
import { parseIntegerArgument } from '../resp/numbers.ts'
import { ReplyError, throwSyntaxError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import type { SubcommandTable } from './subcommands.ts'

/** The maximum number of prefixes of one connection. Each new prefix is compared with all others. */
const PREFIXES_MAX = 1000
/** The maximum size of all prefixes of one connection together. */
const PREFIX_BYTES_MAX = 4 * 1024 * 1024

/** A proxy appends this to the error for an unknown REDIRECT id, which may belong to another proxy. */
const PROXY_REDIRECT_HINT =
  ' at this node; open both connections at the same node, or use RESP3 without REDIRECT'

/**
 * Reads the options of CLIENT TRACKING ON.
 * @throws {ReplyError} an option is invalid, or conflicts with another one.
 */
function parseTrackingOptions(session: RedisSession, args: RespRequestArguments): ClientTrackingOptions {
  let redirect: number | null = null
  const prefixes: string[] = []
  const modes = new Set<string>()
  for (let i = 3; i < args.count; i++) {
    const option = args.upper(i)
    const value = i + 1 < args.count ? args.text(i + 1) : null
    if (option === 'REDIRECT' && value !== null && redirect === null) {
      redirect = parseIntegerArgument(args, i + 1)
      checkRedirectTarget(session, redirect)
      i++
    } else if (option === 'PREFIX' && value !== null) {
      prefixes.push(value)
      i++
    } else if (/^(BCAST|OPTIN|OPTOUT|NOLOOP)$/.test(option)) modes.add(option)
    else throwSyntaxError()
  }
  const broadcast = modes.has('BCAST')
  if (prefixes.length > 0 && !broadcast)
    throw new ReplyError('ERR PREFIX option requires BCAST mode to be enabled')
  const opt = parseOptMode(modes)
  if (opt !== null && broadcast) throw new ReplyError('ERR OPTIN and OPTOUT are not compatible with BCAST')
  const existing = session.tracking?.prefixes ?? []
  checkPrefixLimits([...existing, ...prefixes])
  checkNoOverlap(prefixes, existing)
  const merged = [...new Set([...existing, ...prefixes])].sort()
  return { redirect, broadcast, prefixes: merged, opt, noLoop: modes.has('NOLOOP') }
}

/** @throws {ReplyError} the same user has no connection with this id at this server. */
function checkRedirectTarget({ principal, listener }: RedisSession, id: number): void {
  for (const other of listener.sessions)
    if (other.id === id && other.principal?.name === principal?.name) return
  const hint = isProxyWithPeers(listener) ? PROXY_REDIRECT_HINT : ''
  throw new ReplyError(`ERR The client ID you want redirect to does not exist${hint}`)
}

function checkPrefixLimits(prefixes: readonly string[]): void {
  if (prefixes.length > PREFIXES_MAX)
    throw new ReplyError(`ERR a connection has at most ${PREFIXES_MAX} prefixes`)
  if (prefixes.reduce((sum, { length }) => sum + length, 0) > PREFIX_BYTES_MAX)
    throw new ReplyError(`ERR the prefixes of a connection have at most ${PREFIX_BYTES_MAX} bytes`)
}

function parseOptMode(modes: ReadonlySet<string>): ClientTrackingOptions['opt'] {
  if (modes.has('OPTIN') && modes.has('OPTOUT'))
    throw new ReplyError("ERR You can't specify both OPTIN mode and OPTOUT mode")
  if (modes.has('OPTIN')) return 'in'
  return modes.has('OPTOUT') ? 'out' : null
}

/** @throws {ReplyError} one of the prefixes is the beginning of another. */
function checkNoOverlap(provided: readonly string[], existing: readonly string[]): void {
  for (const [i, prefix] of provided.entries()) {
    // Tests whether one prefix begins with the other. This is many times faster than `startsWith`
    // for long prefixes.
    const overlaps = (other: string) => prefix.slice(0, other.length) === other.slice(0, prefix.length)
    const existingConflict = existing.find((other) => other !== prefix && overlaps(other))
    const conflict = existingConflict ?? provided.slice(i + 1).find(overlaps)
    if (conflict === undefined) continue
    const origin = existingConflict === undefined ? 'another provided' : 'an existing'
    throw new ReplyError(
      `ERR Prefix '${prefix}' overlaps with ${origin} prefix '${conflict}'. Prefixes for a single client must not overlap.`,
    )
  }
}

function setTracking(session: RedisSession, args: RespRequestArguments, reply: ReplyWriter): void {
  const onOrOff = args.upper(2)
  if (onOrOff === 'OFF') {
    session.caching = null
    session.listener.tracking.end(session)
    return reply.ok()
  }
  if (onOrOff !== 'ON') throwSyntaxError()
  const options = parseTrackingOptions(session, args)
  const old = session.tracking
  const suffix = 'before disabling tracking for this client, and then re-enabling it with a different mode.'
  if (old !== null && old.broadcast !== options.broadcast)
    throw new ReplyError(`ERR You can't switch BCAST mode on/off ${suffix}`)
  if (old !== null && old.opt !== null && options.opt !== null && old.opt !== options.opt)
    throw new ReplyError(`ERR You can't switch OPTIN/OPTOUT mode ${suffix}`)
  session.listener.tracking.begin(session, options)
  if (options.opt === null) session.caching = null
  reply.ok()
}

/**
 * Implements CLIENT TRACKING. With ON, it first waits until the change feed has begun. Otherwise the
 * client's first reads would have to be invalidated immediately.
 */
const setTrackingWhenReady: SessionCommandHandler = (session, args, reply, mayWait) => {
  const feedBegun = mayWait && args.upper(2) === 'ON' ? session.listener.changes.untilBegun() : null
  if (feedBegun === null) return setTracking(session, args, reply)
  return feedBegun.then(() => (later) => setTracking(session, args, later))
}

const setCaching: SessionCommandHandler = (session, args, reply) => {
  if (session.tracking === null)
    throw new ReplyError(
      'ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled',
    )
  const { opt } = session.tracking
  const choice = args.lower(2)
  if (choice !== 'yes' && choice !== 'no') throwSyntaxError()
  if (choice === 'yes' && opt !== 'in')
    throw new ReplyError('ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.')
  if (choice === 'no' && opt !== 'out')
    throw new ReplyError('ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.')
  session.caching = choice
  reply.ok()
}

/**
 * Returns the id of the connection that receives invalidations: -1 without tracking, 0 for this connection.
 */
export const invalidationRedirectClientId = ({ tracking }: RedisSession): number =>
  tracking === null ? -1 : (tracking.redirect ?? 0)

function trackingFlags({ tracking, caching, isRedirectBroken }: RedisSession): string[] {
  if (tracking === null) return ['off']
  const { broadcast, opt, noLoop } = tracking
  return [
    'on',
    ...(broadcast ? ['bcast'] : []),
    ...(opt === null ? [] : [`opt${opt}`]),
    ...(caching === null ? [] : [`caching-${caching}`]),
    ...(noLoop ? ['noloop'] : []),
    ...(isRedirectBroken ? ['broken_redirect'] : []),
  ]
}

const trackingInfo: SessionCommandHandler = (session, _, reply) => {
  const { broadcast = false, prefixes = [] } = session.tracking ?? {}
  reply.map(3)
  reply.text('flags')
  reply.textSet(trackingFlags(session))
  reply.pairs({
    redirect: invalidationRedirectClientId(session),
    prefixes: broadcast && prefixes.length === 0 ? [''] : prefixes,
  })
}

export const TRACKING_SUBCOMMANDS: SubcommandTable = {
  tracking: { arity: -3, serve: setTrackingWhenReady },
  caching: { arity: 3, serve: setCaching },
  trackinginfo: { arity: 2, serve: trackingInfo },
  getredir: { arity: 2, serve: (session, _, reply) => reply.integer(invalidationRedirectClientId(session)) },
}
