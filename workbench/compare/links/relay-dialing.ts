/**
 * Leads the connections of a caller through the relay. A caller's `via` is the beginning of the paths of its
 * Unix sockets there. Servers announce their real addresses, so the address is replaced when it is dialled.
 */
import { existsSync } from 'node:fs'
import { Socket } from 'node:net'

export const relaySocketPath = (via: string, port: number): string => `${via}-${port}`

let isRedirecting = false

/**
 * Makes this process dial the relay for every port that the relay carries.
 *
 * @param via - the caller that this process is. With null, the process has several callers, and each of them
 * gives its `via` in place of the host.
 */
export function redirectDialsToRelay(via: string | null): void {
  if (isRedirecting) return
  isRedirecting = true
  const direct = Socket.prototype.connect
  Socket.prototype.connect = function connect(this: Socket, ...given: unknown[]) {
    // `net.connect` passes its arguments as one array.
    const [target] = given.flat() as [{ host?: string; port?: number } | undefined]
    const caller = target?.host?.startsWith('/') ? target.host : via
    if (caller !== null && target?.port !== undefined) {
      const path = relaySocketPath(caller, target.port)
      if (existsSync(path)) Object.assign(target, { path })
    }
    return Reflect.apply(direct, this, given)
  }
}
