/** Counts the connections of this process for its metrics. */

export type ListenerName = 'native' | 'peer' | 'zookeeper' | 'redis' | 'http'

export class ConnectionCounts {
  accepted = 0
  open = 0
  /** The open connections that have not finished their TLS handshake. */
  waiting = 0
  /** The number of refused connections, by reason. */
  readonly refused = {
    /** The connection exceeded a limit, such as the number of connections of its port, address or user. */
    limit: 0,
    /** Too many connections waited, and this was the oldest. */
    'queue-full': 0,
    /** The caller sent nothing. */
    silent: 0,
    /** The caller hung up while it waited for its handshake. */
    left: 0,
  }
}

const counts = new Map<ListenerName, ConnectionCounts>()

/** The counts of the listeners that this process has opened. */
export const connectionCountsByListener: ReadonlyMap<ListenerName, ConnectionCounts> = counts

export function connectionCountsOf(listener: ListenerName): ConnectionCounts {
  const found = counts.get(listener) ?? new ConnectionCounts()
  counts.set(listener, found)
  return found
}
