import { expect, test } from 'vitest'
import { describeChanges } from '../../../coordinator/process/audit.ts'
import { zookeeperListenerLimits } from '../../../coordinator/process/listener-limits.ts'
import type { CoordinatorMemberSettings } from '../../../coordinator/process/options.ts'
import {
  ZookeeperListener,
  type ZookeeperListenerServices,
} from '../../../coordinator/zookeeper/zookeeper-listener.ts'
import { OPERATOR_ANNOUNCEMENT } from '../../../protocol/access.ts'
import { aclDigestId } from '../../../protocol/zookeeper/digest.ts'
import type { ZkRequest } from '../../../protocol/zookeeper/ops.ts'
import {
  encodeConnectRequest,
  encodeRequest,
  encodeSessionRefusal,
} from '../../../protocol/zookeeper/packets.ts'

/** How many different passwords (digests) one address may try in a second. */
const LOGINS_PER_SECOND = 16
const CLUSTER_LOGIN = 'catenary:n4bQgYhMfWWaL-qgxVrQFaO_TxsrC4Is0V1sFbDwCgg'
const SUPERUSER_LOGIN = 'super:summer'
/** Every connection comes from this port, and by default from this host. */
const CLIENT = { host: '10.0.0.1', port: 5 }
const CLIENT_ADDRESS = `${CLIENT.host}:${CLIENT.port}`
/** The stored znodes. An audit line says how a write differs from them. */
const ZNODE_DATA: Record<string, string> = {
  '/catenary/cluster': '{"plainRedis":false,"protocolVersion":9}',
  '/catenary/nodes': '[{"number":1,"isRemoved":true},{"number":2}]',
}
const bytes = (text: string) => new TextEncoder().encode(text)
const auth = (scheme: string, text: string) =>
  ({ type: 'auth', authType: 0, scheme, auth: bytes(text) }) as const
/** A ticket is a login of a user of the cluster. The listener below takes every such user for an admin. */
const ADMIN_ANN = auth('ticket', 'ann:ticket')
const create = (path: string, data = '') =>
  ({ type: 'create', path, data: bytes(data), acl: [], flags: 0 }) as const
const set = (path: string, data: string) =>
  ({ type: 'setData', path, data: bytes(data), version: -1 }) as const

/**
 * Creates a listener on a clock that stands still until `advance` is called. A closed listener gives sessions
 * only to clients that have logged in. Each `send` uses a new connection. `seen` counts the logins that the
 * listener has let through and the sessions that it has granted. Audit lines are among its `warnings`.
 */
function newListener({ restrictsApplications = true, isServing = true }) {
  const noop = () => {}
  const timer = { cancel: noop }
  const seen = { logins: 0, sessions: 0, warnings: [] as string[] }
  let nowMs = 0
  let onInterval = noop

  const services: Partial<ZookeeperListenerServices> = {
    step: ({ type }) => {
      if (type === 'auth') seen.logins++
    },
    takesClients: () => true,
    isServing: () => isServing,
    isFull: () => false,
    sessionCount: () => 0,
    // The listener asks for a connection id only when it admits a client to a session.
    nextConnection: () => ++seen.sessions,
    znodeData: (path) => bytes(ZNODE_DATA[path] ?? ''),
    scheduleIterationEnd: noop,
  }
  const settings: Partial<CoordinatorMemberSettings> = {
    restrictsApplications,
    trusted: [{ scheme: 'digest', id: aclDigestId(CLUSTER_LOGIN) }],
    superDigest: aclDigestId(SUPERUSER_LOGIN),
    checkTicket: () => 'admin',
    describeChanges,
  }
  const every = (_: number, run: () => void) => {
    onInterval = run
    return timer
  }
  const loggedFields: unknown[] = []
  const warn = (...words: unknown[]) => {
    loggedFields.push(words[0])
    seen.warnings.push(String(words.at(-1)))
  }
  const listener = new ZookeeperListener({
    limits: zookeeperListenerLimits(settings as CoordinatorMemberSettings),
    environment: { timers: { nowMs: () => nowMs, after: () => timer, every }, atIterationEnd: noop },
    logger: { debug: noop, info: noop, warn, error: noop },
    services: services as ZookeeperListenerServices,
  })

  const send = (requests: readonly ZkRequest[], remoteAddress = CLIENT.host) => {
    const lastBytes: number[] = []
    const end = (rest: Uint8Array) => lastBytes.push(...rest)
    const actions = { write: noop, pause: noop, resume: noop, end, destroy: noop }
    const session = { lastZxidSeen: 0, timeoutMs: 4000, sessionId: 0n, password: new Uint8Array(16) }
    listener
      .accept({ remoteAddress, remotePort: CLIENT.port, isPaused: () => false, ...actions })
      ?.onData(
        Buffer.concat([
          encodeConnectRequest({ protocolVersion: 0, readOnly: false, ...session }),
          ...requests.map((request) => encodeRequest(1, request)),
        ]),
      )
    return lastBytes
  }
  const advance = (ms: number) => {
    nowMs += ms
    onInterval()
  }
  return { seen, send, advance, loggedFields }
}

test('an open listener accepts 16 distinct digests a second from an address, and delays the others', () => {
  const { seen, send, advance } = newListener({ restrictsApplications: false })
  send(Array.from({ length: LOGINS_PER_SECOND + 4 }, (_, i) => auth('digest', `ann:summer${i}`)))
  expect(seen.logins).toBe(LOGINS_PER_SECOND)

  // Neither a repeated digest nor one from another address is delayed.
  send([auth('digest', 'ann:summer3')])
  send([auth('digest', 'ann:winter')], '10.0.0.2')
  expect(seen.logins).toBe(LOGINS_PER_SECOND + 2)

  // The four delayed logins follow in the next second.
  advance(1000)
  expect(seen.logins).toBe(LOGINS_PER_SECOND + 2 + 4)
  expect(seen.warnings).toEqual([expect.stringContaining('login was delayed')])
})

test('a closed listener that is serving tells its refusal to a client that pings, and to no other', () => {
  const { send } = newListener({})
  const ping = { type: 'ping' } as const
  expect(send([auth('digest', 'ann:summer'), ping])).toEqual([...encodeSessionRefusal()])
  expect(send([auth('digest', CLUSTER_LOGIN), ping])).toEqual([])
  expect(send([create('/app')])).toEqual([])
  expect(newListener({ isServing: false }).send([ping])).toEqual([])
})

test('a login that was typed in place of its scheme is not logged', () => {
  const { send, loggedFields } = newListener({ restrictsApplications: false })
  send([auth('ann:secret', 'digest')])
  expect(loggedFields).toEqual([{ remote: expect.any(String), scheme: 'unknown' }])
})

test('a closed listener delays even the superuser’s right password once the limit is reached', () => {
  const { seen, send, advance } = newListener({ restrictsApplications: true })
  // Wrong guesses use up the logins of this second, so even the right password gets no session.
  for (let i = 0; i < LOGINS_PER_SECOND; i++) send([auth('digest', `super:winter${i}`)])
  send([auth('digest', SUPERUSER_LOGIN)])
  expect(seen.sessions).toBe(0)

  // The cluster's own login is not delayed.
  send([auth('digest', CLUSTER_LOGIN)])
  expect(seen.sessions).toBe(1)

  // The superuser gets a session in the next second.
  advance(1000)
  expect(seen.sessions).toBe(2)
})

// Each row has a write, and the phrase with which its audit line ends.
test.each<[ZkRequest, string]>([
  [
    set('/catenary/cluster', '{"protocolVersion":10}'),
    'change the settings: plainRedis from false to unset, protocolVersion from 9 to 10',
  ],
  [
    set('/catenary/nodes', '[{"number":1,"isRemoved":true},{"number":2,"isRemoved":true}]'),
    'remove the node "n2"',
  ],
  [create('/catenary/drain/n1'), 'drain the server "n1"'],
  [create('/catenary/chains/c0/reset', '{"to":"n1"}'), 'reset the chain "c0": {"to":"n1"}'],
  [create('/catenary/compact/n1:c0:'), 'compact the store "n1:c0"'],
  [{ type: 'delete', path: '/catenary/tokens/ab', version: -1 }, 'revoke the token "ab"'],
  [create('/catenary/unheard-of', 'x'), 'create "/catenary/unheard-of": x'],
  [
    { type: 'multi', ops: [create('/app', 'private'), create('/app/b')] },
    'create "/app", and to make 1 more changes of znodes',
  ],
  [
    { type: 'reconfig', joining: '', leaving: '2', newMembers: '', currentConfigId: -1 },
    'change the coordinators: remove "2"',
  ],
])(
  'writes of admins and of the command line are audited, but not those of the cluster’s processes: $1',
  (request, phrase) => {
    const { seen, send } = newListener({ restrictsApplications: true })
    const announcement = auth(OPERATOR_ANNOUNCEMENT.scheme, OPERATOR_ANNOUNCEMENT.auth)
    // A process of the cluster writes without an audit line.
    send([auth('digest', CLUSTER_LOGIN), request])
    // An admin gets a line for the request, but none for creating an empty parent znode.
    send([ADMIN_ANN, create('/catenary/drain'), request])
    // The command line uses the cluster's login too, but announces that an operator runs it.
    send([auth('digest', CLUSTER_LOGIN), announcement, request])
    expect(seen.warnings).toEqual([
      `the user ann at ${CLIENT_ADDRESS} asks to ${phrase}`,
      `the cluster’s own login at ${CLIENT_ADDRESS} asks to ${phrase}`,
    ])
  },
)

test('the announcement of an action is audited only if the client has logged in', () => {
  const { seen, send } = newListener({ restrictsApplications: false })
  // The command line announces an action that changes no znode by appending its name, here `restore`.
  const announcement = auth(OPERATOR_ANNOUNCEMENT.scheme, `${OPERATOR_ANNOUNCEMENT.auth}restore`)
  // Without a login, neither the announcement nor the write gets an audit line.
  send([announcement, create('/catenary/drain/n1')])
  send([ADMIN_ANN, announcement])
  expect(seen.warnings).toEqual([`the user ann at ${CLIENT_ADDRESS} runs "restore"`])
})
