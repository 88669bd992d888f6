/** Processes of a cluster as their http listeners show them, without the processes. */

import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { replicaFields, servingMembers, statusOfCoordinator, statusOfServer } from '../support/statuses.ts'

interface FakeProcess {
  readonly address: string
  status: unknown
  metrics: string
  /** Takes requests and answers none. */
  hangs: boolean
  kill(): Promise<void>
}

export async function fakeProcess(status: unknown, metrics = ''): Promise<FakeProcess> {
  const server: Server = createServer((request, response) => {
    if (fake.hangs) return
    response.end(request.url === '/metrics' ? fake.metrics : JSON.stringify(fake.status))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const fake: FakeProcess = {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    status,
    metrics,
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
    configurations: [{ ...chain, slots: [[0, 16_383]] }],
  })
}

const MANAGER = {
  session: 'connected',
  leads: true,
  cluster: null,
  waiting: [],
  misplaced: [],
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

const name = 'catenary_request_seconds'

/** `fast` requests of at most 1 ms and `slow` ones of at most 10 ms. */
export const requestMetrics = (operation: string, fast: number, slow: number) =>
  [
    `# TYPE ${name} histogram`,
    `${name}_bucket{le="0.001",listener="native",operation="${operation}",consistency="strong"} ${fast}`,
    `${name}_bucket{le="0.01",listener="native",operation="${operation}",consistency="strong"} ${fast + slow}`,
    `${name}_bucket{le="+Inf",listener="native",operation="${operation}",consistency="strong"} ${fast + slow}`,
    `${name}_sum{listener="native",operation="${operation}",consistency="strong"} 1`,
    `${name}_count{listener="native",operation="${operation}",consistency="strong"} ${fast + slow}`,
  ].join('\n')
