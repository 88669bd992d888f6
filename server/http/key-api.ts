/**
 * Serves keys over HTTP (docs/using/HTTP.md). The gateway does not log in as the caller, so each caller's
 * grants and quotas are checked here. A `GET` of one key tries this server's own replica first.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { badArgumentError } from '../../client/arguments.ts'
import { type Principal, sessionOwnerName, whyRoleMissing } from '../../protocol/access.ts'
import { StoreError } from '../../protocol/errors.ts'
import { ShortLivedMap } from '../../protocol/short-lived-map.ts'
import { askEventSourceToRetry } from '../../runtime/http/event-stream.ts'
import type { RequestTarget } from '../../runtime/http/guard.ts'
import { HEADERS_OF_ERRORS, type KeyRoutes } from '../../runtime/http/listener.ts'
import { errorToJson, httpStatusOfError } from '../../runtime/json-records.ts'
import { unidentifiedConnectionsMax } from '../../transport/descriptor-limits.ts'
import { noteReachedLimit } from '../../transport/reached-limits.ts'
import { MAIN_CONNECTION_SHARE, UserQuotas } from '../../transport/user-quotas.ts'
import { type KeyCall, type LocalReader, sendJson } from './call.ts'
import { streamChanges } from './change-stream.ts'
import { ETags } from './etags.ts'
import type { KeyCaller, KeyGateway } from './gateway.ts'
import { listKeys } from './listing.ts'
import { percentDecode } from './request.ts'
import { deleteKey, getKey, putKey } from './single-key.ts'

export interface KeyApiOptions {
  readonly gateway: KeyGateway
  /** Reads at this server's replicas. Default: the client makes every read. */
  readonly readLocally?: LocalReader
  /** See `KeyCall.awaitTurn`. Default: no request waits. */
  readonly awaitTurn?: KeyCall['awaitTurn']
  /**
   * Whether a stream of changes ends when the chains stop confirming it. A server needs no such reads, because
   * it knows when it is cut off. Default: false.
   */
  readonly confirmsStreams?: boolean
  /** Handlers of further paths, for GET. */
  readonly routes?: Handlers
  /** Called with an exception that is not a `StoreError`. Only its request fails. */
  readonly onFault: (error: unknown) => void
}

type Handlers = Readonly<Record<string, (call: KeyCall) => Promise<void>>>

/**
 * The most unanswered requests, the most streams, and the most bytes that they hold together. The streams stay
 * below the number of operations that their shared client may have outstanding.
 */
export const KEY_API_LIMITS = { requests: 1024, streams: 8192, bytes: 128 * 1024 * 1024 }
/** The quota ignores this many bytes of each call, so small calls succeed even when the quota is used up. */
const UNCOUNTED_BYTES = 16 * 1024
/** A server that stops waits this long for the requests that are under way. */
const STOP_GRACE_MS = 2_000

export class KeyApi implements KeyRoutes {
  readonly #options: KeyApiOptions
  // Each call needs a file descriptor, so a low descriptor limit lowers the next two quotas.
  readonly #requests = new UserQuotas(unidentifiedConnectionsMax(KEY_API_LIMITS.requests))
  readonly #streams = new UserQuotas(
    unidentifiedConnectionsMax(KEY_API_LIMITS.streams),
    MAIN_CONNECTION_SHARE,
  )
  readonly #bytes = new UserQuotas(KEY_API_LIMITS.bytes)
  /** The calls that are under way, with a way to end those that are streams. */
  readonly #running = new ShortLivedMap<Promise<void>, AbortController | null>()
  #isStopping = false

  constructor(options: KeyApiOptions) {
    this.#options = options
  }

  serves(path: string): boolean {
    const isBuiltIn = path === '/kv' || path.startsWith('/kv/') || path === '/changes'
    return isBuiltIn || Object.hasOwn(this.#options.routes ?? {}, path)
  }

  async answer(
    request: IncomingMessage,
    response: ServerResponse,
    target: RequestTarget,
    logIn: () => Promise<Principal>,
  ): Promise<void> {
    const whyEnding = () => (this.#isStopping ? 'this server is stopping' : target.whyEnding())
    const client = { principal: null as Principal | null, whyEnding }
    const caller = this.#options.gateway.open(client, target.path === '/changes')
    // Pipelined requests run one after the other. A response has no socket until the earlier ones end.
    if (response.socket === null) await new Promise((resolve) => response.once('socket', resolve))
    try {
      if (isFromOtherSite(request)) throw new StoreError('FORBIDDEN', 'a page of another site may not ask')
      const principal = await logIn()
      client.principal = principal
      const route = this.#options.routes?.[target.path]
      const handlers = route === undefined ? handlersOf(target.path) : { GET: route }
      const handle = handlers[request.method ?? '']
      if (handle === undefined) {
        const allow = Object.keys(handlers).join(', ')
        return sendJson(response, 405, errorToJson(badArgumentError(`use ${allow} here`)), { allow })
      }
      if (!request.socket.destroyed) await this.#run(handle, { request, response, target, principal, caller })
    } catch (error) {
      this.#sendError(response, caller, error)
    }
  }

  /** Runs a handler within the quotas of its caller, and releases its share when the answer has been sent. */
  async #run(
    handle: Handlers[string],
    parts: {
      request: IncomingMessage
      response: ServerResponse
      target: RequestTarget
      principal: Principal
      caller: KeyCaller
    },
  ): Promise<void> {
    const { request, response, target, principal, caller } = parts
    const owner = sessionOwnerName(principal)
    const isStream = handle === streamChanges
    const quota = isStream ? this.#streams : this.#requests
    if (!quota.take(owner)) {
      if (isStream) noteReachedLimit('streams', `the user ${principal.name}`)
      throw new StoreError(
        'OVERLOADED',
        `you have too many ${isStream ? 'streams' : 'requests'} at this server`,
      )
    }
    target.exemptFromLimit()

    let heldBytes = 0
    const counted = (bytes: number) => Math.max(0, bytes - UNCOUNTED_BYTES)
    const ending = new AbortController()
    const closed = new Promise<void>((resolve) => {
      const onEnded = () => {
        if (!response.writableFinished) ending.abort()
        resolve()
      }
      response.on('close', onEnded).on('error', onEnded)
    })
    const call: KeyCall = {
      request,
      response,
      query: target.query,
      readLocally: this.#options.readLocally,
      confirmsStream: this.#options.confirmsStreams ?? false,
      // Turns need not be in order. So a write whose caller has hung up could overtake that caller's next one.
      awaitTurn: () =>
        this.#options.awaitTurn?.()?.then(() => {
          if (ending.signal.aborted) throw new StoreError('ABORTED', 'the caller has hung up')
        }),
      signal: () => ending.signal,
      client: caller.client,
      write: caller.write,
      etags: ({ clusterId }) => new ETags(clusterId),
      demand: (role, prefix) => {
        const refusal = whyRoleMissing(principal, role, [prefix])
        if (refusal !== null) throw new StoreError('FORBIDDEN', refusal)
      },
      hold: (bytes) => {
        const more = counted(heldBytes + bytes) - counted(heldBytes)
        if (more > 0 && !this.#bytes.take(owner, more))
          throw new StoreError('OVERLOADED', 'your requests at this server hold too many bytes')
        heldBytes += bytes
      },
      release: () => {
        this.#bytes.release(owner, counted(heldBytes))
        heldBytes = 0
      },
    }

    const done = handle(call).catch((error: unknown) => this.#sendError(response, caller, error))
    this.#running.set(done, isStream ? ending : null)
    await done
    await closed
    this.#running.delete(done)
    call.release()
    quota.release(owner)
  }

  #sendError(response: ServerResponse, caller: KeyCaller, error: unknown): void {
    if (!(error instanceof StoreError)) this.#options.onFault(error)
    if (response.headersSent || !(error instanceof StoreError)) return void response.destroy()
    const reported = caller.explain(error)
    if (askEventSourceToRetry(response, reported)) return
    sendJson(response, httpStatusOfError(reported), errorToJson(reported), HEADERS_OF_ERRORS[reported.code])
  }

  /** Ends the streams, refuses new requests, and gives running requests `STOP_GRACE_MS` to finish. */
  async close(): Promise<void> {
    this.#isStopping = true
    this.endStreams()
    await Promise.race([Promise.all(this.#running.keys()), sleep(STOP_GRACE_MS, null, { ref: false })])
    await this.#options.gateway.close()
  }

  endStreams(): void {
    for (const stream of this.#running.values()) stream?.abort()
  }
}

function handlersOf(path: string): Handlers {
  if (path === '/changes') return { GET: streamChanges }
  // `/kv/` names the empty key, and lists nothing. Otherwise a script that requests `/kv/$KEY` with an empty
  // variable would mistake the listing for a value.
  if (path === '/kv') return { GET: listKeys, HEAD: listKeys }
  const key = percentDecode(path.slice('/kv/'.length))
  const get = (call: KeyCall) => getKey(call, key)
  return { GET: get, HEAD: get, PUT: (call) => putKey(call, key), DELETE: (call) => deleteKey(call, key) }
}

/**
 * Whether a browser sends this request for the page of another site. We send no CORS headers, so such a page
 * could neither write nor read an answer. But it could learn from the status or the response time whether
 * a key exists.
 */
function isFromOtherSite({ headers }: IncomingMessage): boolean {
  const { origin, host, 'sec-fetch-site': site } = headers
  if (site !== undefined) return site !== 'same-origin' && site !== 'none'
  return origin !== undefined && origin.replace(/^https?:\/\//, '') !== host
}
