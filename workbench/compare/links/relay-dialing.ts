/**
 * Routes outgoing connections through the relay. The relay has one Unix socket for each caller (a server or a
 * client) and target port. `via` is the path prefix of one caller's sockets. Servers announce their real
 * addresses, so this file patches `Socket.prototype.connect` to replace the address when it is dialled.
 */
import { existsSync } from 'node:fs'
import { Socket } from 'node:net'

export const relaySocketPath = (via: string, port: number): string => `${via}-${port}`

let isRedirecting = false

/**
 * Makes this process dial the relay for every port that the relay carries. Only the first call counts.
 *
 * @param via - this process's path prefix. With null, the process has several callers, and each of them
 * gives its `via` in place of the host.
 */
export function redirectDialsToRelay(via: string | null): void {
  if (isRedirecting) return
  isRedirecting = true
  const originalConnect = Socket.prototype.connect
  Socket.prototype.connect = function connect(this: Socket, ...args: unknown[]) {
    // `net.connect` passes its arguments as one array.
    const [target] = args.flat() as [{ host?: string; port?: number } | undefined]
    // A host that is an absolute path is the `via` of one of several callers.
    const callerVia = target?.host?.startsWith('/') ? target.host : via
    if (callerVia !== null && target?.port !== undefined) {
      const path = relaySocketPath(callerVia, target.port)
      if (existsSync(path)) Object.assign(target, { path })
    }
    return Reflect.apply(originalConnect, this, args)
  }
}
