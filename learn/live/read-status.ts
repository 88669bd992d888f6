/**
 * Makes sense of what a process says of itself. It may be another program that has the port now: nothing is
 * believed.
 */
import { addressIn, addressText } from '../../protocol/address.ts'
import { isSlotRange } from '../../protocol/chain-config.ts'
import type { LiveChain, LiveCoordinator, LiveReplica, LiveServer } from './snapshot.ts'

type Fields = Readonly<Record<string, unknown>>

/** A server with its replicas, and all chains as it knows them. */
export interface ServerAnswer {
  readonly type: 'server'
  readonly server: Omit<LiveServer, 'rates'>
  readonly chains: readonly LiveChain[]
  /** The address of its port for clients; null if it has none, as over nats. */
  readonly clientAddress: string | null
  readonly httpAddress: string | null
}

export interface CoordinatorAnswer {
  readonly type: 'coordinator'
  readonly coordinator: LiveCoordinator
  /** The client addresses of all coordinators. */
  readonly ensemble: readonly string[]
}

/** @returns null where it is the status of neither a data server nor a coordinator. */
export function readStatus(status: unknown, address: string): ServerAnswer | CoordinatorAnswer | null {
  const fields = fieldsOf(status)
  const answer = { address, answers: true, error: null }
  if (typeof fields['server'] === 'string' && Array.isArray(fields['replicas'])) {
    const { replicas, configurations, httpPort } = fields
    const { host, port } = fieldsOf(fields['address'])
    const server = { ...like(SERVER, status), ...answer, name: textOf(fields['server']) }
    return {
      type: 'server',
      server: { ...server, replicas: replicas.map(readReplica) },
      chains: listOf(configurations).map(readChain),
      clientAddress: addressOf(host, port),
      httpAddress: addressOf(host, httpPort),
    }
  }
  if (typeof fields['member'] !== 'string') return null
  const { member, leader, votedFor, recentTerms, manager } = fields
  return {
    type: 'coordinator',
    ensemble: listOf(fields['ensemble']).map(textOf),
    coordinator: {
      ...like(COORDINATOR, status),
      ...answer,
      name: textOf(member),
      leader: textOrNull(leader),
      votedFor: textOrNull(votedFor),
      recentTerms: listOf(recentTerms)
        .slice(-TERMS_MAX)
        .map((each) => like(TERM, each)),
      manager:
        manager === null
          ? null
          : { ...like(MANAGER, manager), lastChange: textOrNull(fieldsOf(manager)['lastChange']) },
    },
  }
}

function readReplica(replica: unknown): LiveReplica {
  const { counters, successor } = fieldsOf(replica)
  return {
    ...like(REPLICA, replica),
    ...like(COUNTERS, counters),
    successor: fieldsOf(successor)['server'] === undefined ? null : like(SUCCESSOR, successor),
  }
}

function readChain(config: unknown): LiveChain {
  const { members, joining, moving, removed } = fieldsOf(config)
  return {
    ...like(CHAIN, config),
    members: listOf(members).map((member) => like(MEMBER, member)),
    joining: textOrNull(fieldsOf(joining)['server']),
    slots: slotsOf(config),
    removed: removed === true,
    moving: moving === undefined ? null : { ...like(MOVE, moving), slots: slotsOf(moving) },
  }
}

const slotsOf = (value: unknown) => listOf(fieldsOf(value)['slots']).filter(isSlotRange)

function addressOf(host: unknown, port: unknown): string | null {
  if (typeof host !== 'string' || typeof port !== 'number') return null
  const address = addressText({ host, port })
  return addressIn(address) !== null && URL.canParse(`http://${address}`) ? address : null
}

// What stands in the place of a field that is missing, or of another type.

const UNKNOWN = '?'
const CHAIN = { chain: UNKNOWN, epoch: 0 }
const MOVE = { from: UNKNOWN, to: UNKNOWN }
const MEMBER = { server: UNKNOWN, serving: false, leaving: false }
const SUCCESSOR = { server: UNKNOWN, lag: 0, hopMs: 0 }
const COUNTERS = { versionQueries: 0 }
const REPLICA = {
  ...CHAIN,
  role: UNKNOWN,
  serving: false,
  leaving: false,
  receivingSnapshot: false,
  last: 0,
  durable: 0,
  commit: 0,
  dirty: 0,
  keys: 0,
  waitingReads: 0,
}
const SERVER = { incarnation: 0, leaseMs: 0, storage: UNKNOWN, pendingRequests: 0, residentBytes: 0 }
const TERM = { index: 0, term: 0 }
const MANAGER = { leads: false }
const COORDINATOR = {
  role: UNKNOWN,
  term: 0,
  commit: 0,
  applied: 0,
  lastIndex: 0,
  sessions: 0,
  znodes: 0,
  watches: 0,
}

const TERMS_MAX = 20
const TEXT_MAX = 300

/** Takes the fields of the sample from a value, each only if it has the sample's type. */
function like<Sample extends Fields>(sample: Sample, value: unknown): Sample {
  const fields = fieldsOf(value)
  const taken = Object.entries(sample).map(([name, usual]) => {
    const found = fields[name]
    if (typeof found !== typeof usual || Number.isNaN(found)) return [name, usual]
    return [name, typeof found === 'string' ? textOf(found) : found]
  })
  return Object.fromEntries(taken) as Sample
}

const fieldsOf = (value: unknown): Fields =>
  typeof value === 'object' && value !== null ? (value as Fields) : {}
const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : [])
const textOrNull = (value: unknown): string | null => (typeof value === 'string' ? textOf(value) : null)
const textOf = (value: unknown): string => (typeof value === 'string' ? value.slice(0, TEXT_MAX) : UNKNOWN)
