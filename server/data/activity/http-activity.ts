import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Principal } from '../../../protocol/access.ts'
import { formatRemoteAddress } from '../../../protocol/address.ts'
import { effectiveStatus } from '../../../runtime/http/event-stream.ts'
import type { KeyRoutes } from '../../../runtime/http/listener.ts'
import { percentDecode } from '../../http/request.ts'
import type { ClientActivity } from './activity.ts'
import type { Caller } from './caller.ts'

/**
 * Whether a status counts as an error. An absent key (404) and an unmet condition (412) are normal results.
 */
const isErrorStatus = (status: number): boolean => status >= 400 && status !== 404 && status !== 412

/** Records the callers of a data server's http listener. A caller's name is its `User-Agent`. */
export class HttpActivity {
  readonly #activity: ClientActivity
  /**
   * The caller that last logged in on each socket. It can change, because users behind a proxy share sockets.
   */
  readonly #lastCallers = new WeakMap<Socket, Caller>()

  constructor(activity: ClientActivity) {
    this.#activity = activity
  }

  /** Notes the login of a request that is not about keys, such as one for `/metrics`. */
  onLogin(principal: Principal, request: IncomingMessage): void {
    this.#setCaller(request.socket, { ...callerWithoutLogin(request), principal })
  }

  /** Returns routes that answer as the given ones do, and record each request. */
  recording(routes: KeyRoutes): KeyRoutes {
    return {
      serves: (path) => routes.serves(path),
      answer: (request, response, target, logIn) => {
        const beganMs = this.#activity.nowMs()
        let caller = callerWithoutLogin(request)
        response.once('close', () => this.#onEnded(caller, response, { path: target.path, beganMs }))
        return routes.answer(request, response, target, async () => {
          const principal = await logIn()
          caller = { ...caller, principal }
          this.#setCaller(request.socket, caller)
          return principal
        })
      },
    }
  }

  #onEnded(
    caller: Caller,
    response: ServerResponse,
    { path, beganMs }: { path: string; beganMs: number },
  ): void {
    const { window, http } = this.#activity
    const { method = '' } = response.req
    const keys = caller.principal === null ? [] : keysInPath(path)
    window?.countRequest(caller, method === 'PUT' || method === 'DELETE' ? 'write' : 'read', keys)
    const status = effectiveStatus(response)
    if (isErrorStatus(status)) http.onError(caller, String(status))
    // The changefeed stays open until its caller closes it, so its duration is not a latency.
    if (path === '/changes') return
    http.onEnded(caller, {
      operation: method.toLowerCase(),
      key: keys[0],
      durationMs: this.#activity.nowMs() - beganMs,
    })
  }

  /** Keeps one open caller for each socket. A login of another user closes the previous caller. */
  #setCaller(socket: Socket, caller: Caller): void {
    const { connections } = this.#activity
    // The socket was closed during the login, so its `close` event may have passed already.
    if (socket.destroyed) return connections.onClosed(caller)
    const last = this.#lastCallers.get(socket)
    if (last?.principal === caller.principal) return
    if (last === undefined)
      socket.once('close', () => connections.onClosed(this.#lastCallers.get(socket) ?? caller))
    else connections.onClosed(last)
    this.#lastCallers.set(socket, caller)
    connections.onOpened(caller)
  }
}

const callerWithoutLogin = ({ socket, headers }: IncomingMessage): Caller => ({
  listenerName: 'http',
  remote: formatRemoteAddress(socket),
  name: headers['user-agent'] ?? '',
  principal: null,
})

/** Returns the key of a path `/kv/<key>` as a list of one. Any other path gives an empty list. */
function keysInPath(path: string): string[] {
  if (!path.startsWith('/kv/')) return []
  try {
    return [percentDecode(path.slice('/kv/'.length)).toString('latin1')]
  } catch {
    return [] // the request was refused for its malformed key
  }
}
