/** Fake http listeners that answer like the processes of a cluster. */

import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { LATENCY_BUCKET_BOUNDS_MS } from '../../../protocol/status.ts'
import { replicaFields, servingMembers, statusOfCoordinator, statusOfServer } from '../../support/statuses.ts'

interface FakeProcess {
  readonly address: string
  status: unknown
  /** If true, the listener accepts requests but never answers. */
  hangs: boolean
  kill(): Promise<void>
}

export async function fakeProcess(status: unknown): Promise<FakeProcess> {
  const server: Server = createServer((_, response) => {
    if (fake.hangs) return
    response.end(JSON.stringify(fake.status))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const fake: FakeProcess = {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    status,
    hangs: false,
    kill: () =>
      new Promise((resolve) => {
        server.close(() => resolve())
        server.closeAllConnections()
      }),
  }
  return fake
}

export function serverStatus(server: string, options: { epoch?: number; members?: readonly string[] } = {}) {
  const { epoch = 3, members = ['n1', 'n2', 'n3'] } = options
  const role = server === members[0] ? 'head' : server === members.at(-1) ? 'tail' : 'middle'
  const chain = { chain: 'c0', epoch, members: servingMembers(...members) }
  return statusOfServer(server, {
    replicas: [replicaFields({ ...chain, role, last: 9, durable: 9, commit: 8, dirty: 1, keys: 4 })],
    requests: [requestTimes('get', 10, 0)],
    configurations: [{ ...chain, slots: [[0, 16_383]] }],
  })
}

const MANAGER = {
  session: 'connected',
  leads: true,
  cluster: null,
  waiting: [],
  misplaced: [],
  demoted: [],
  lastChange: null,
  changes: 0,
}

export const coordinatorStatus = (member: string, role = 'leader', term = 2) =>
  statusOfCoordinator(member, {
    role,
    term,
    leader: role === 'leader' ? member : null,
    manager: { ...MANAGER, name: member },
  })

/**
 * Builds the latency histogram that a server reports. `fast` is the number of requests that took 1 ms, and
 * `slow` the number that took 10 ms.
 */
export const requestTimes = (operation: string, fast: number, slow: number) => ({
  listener: 'native',
  operation,
  consistency: 'strong',
  count: fast + slow,
  sumMs: fast + 10 * slow,
  atMost: LATENCY_BUCKET_BOUNDS_MS.map((boundMs) => (boundMs < 1 ? 0 : boundMs < 10 ? fast : fast + slow)),
})
