/**
 * Tests what a replica does in each role, for one typical event of each type. Many messages are replies that
 * the replica has not asked for, or are meant for another role, so they have no effect. The scenarios in
 * test/chain/scenarios show the whole exchanges. `describeEffect` explains the notation of the tables.
 */

import { inspect } from 'node:util'
import { describe, expect, test } from 'vitest'
import type { ReplicaEvent } from '../../chain/events.ts'
import { NO_SNAPSHOT } from '../../chain/recovery/snapshot-state.ts'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import { predecessorOf, successorOf } from '../../protocol/chain-config.ts'
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import { EntryPacker } from '../../protocol/codec/entry-batch.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asKey,
  asMillis,
  asSeq,
  asServerId,
  asSessionId,
  type ServerId,
} from '../../protocol/ids.ts'
import { NO_ROWS } from '../../protocol/rows/row-run.ts'
import { type ChainServer, ChainWorld, type Effect } from '../support/chain-world.ts'
import { announceConfig, deliverMessages, publishChange, settle } from './settle-world.ts'

/**
 * The roles of a replica. A new role, event or message does not compile until the tables below cover it.
 *
 * An `outsider` is in no configuration. A `joiner` copies the data and is not a member yet. A `waiting`
 * member does not serve yet. `only` is a chain's single member. A `retired` member has lost its coordinator
 * session.
 */
type Role = 'outsider' | 'joiner' | 'waiting' | 'head' | 'middle' | 'tail' | 'only' | 'retired'
/** An event and a message both have the type `config`, so the tables call the message `config-message`. */
type MessageType = Exclude<ChainMessage['type'], 'config'> | 'config-message'
type EventType = Exclude<ReplicaEvent['type'], 'message' | 'flush'> | MessageType
/**
 * The effects that a replica must produce for one event and the `flush` event after it, as text. `-` means no
 * effects.
 */
type Expected = string

interface ServerInWorld {
  readonly world: ChainWorld
  readonly server: ChainServer
}

const SERVER_OF_ROLE: Record<Role, string> = {
  outsider: 'n4',
  joiner: 'n4',
  waiting: 'n4',
  head: 'n1',
  middle: 'n2',
  tail: 'n3',
  only: 'n1',
  retired: 'n2',
}

/**
 * Creates the servers n1 to n4, and returns the one that has the given role. The chain is n1, n2 and n3, or
 * n1 alone for the role `only`. These servers have committed entry 1, and hold entry 2 as dirty. Both entries
 * write the key `a`, and the head still owes the client its answer for entry 2.
 */
function serverInRole(role: Role): ServerInWorld {
  const isOnly = role === 'only'
  const world = new ChainWorld({ seed: 1, servers: 4, members: isOnly ? 1 : 3 })
  const server = (name: string) => world.server(asServerId(name))
  const put = (value: number) => {
    const command = {
      type: 'put',
      key: asKey('a'),
      value: Uint8Array.of(value),
      expiry: { type: 'keep' },
      condition: null,
    } as const
    server('n1').iterate([
      { type: 'write', request: world.nextRequest(), owner: NON_USER_SESSION_OWNER, identity: null, command },
    ])
  }
  announceConfig(world)
  put(1)
  settle(world)
  if (role === 'joiner' || role === 'waiting') {
    publishChange(world, { joining: { server: asServerId('n4'), incarnation: asIncarnation(1) } })
    announceConfig(world)
  }
  if (role === 'waiting') {
    const member = { server: asServerId('n4'), incarnation: asIncarnation(1), serving: false, leaving: false }
    publishChange(world, { joining: null, members: [...world.config.members, member] })
    world.tellConfig(server('n4'))
  }
  put(2)
  // No disk write completes, so entry 2 travels down the chain but stays dirty.
  for (let hop = 0; hop < 5; hop++) deliverMessages(world)

  if (role === 'retired') {
    world.expireLease(server('n2'))
    world.expireSession(server('n2'))
    world.tellSessionLost(server('n2'))
  }
  return { world, server: server(SERVER_OF_ROLE[role]) }
}

/** Creates a server in the given role, and a typical event of the given type that it has not received yet. */
function serverBeforeEvent(role: Role, type: EventType): ServerInWorld & { readonly event: ReplicaEvent } {
  const subject = serverInRole(role)
  // The ack commits entry 2, and a replica may learn of a commit only after the entry is on its own disk.
  if (type === 'ack') {
    subject.world.sync(subject.server)
    subject.world.tellSynced(subject.server)
  }
  if (type === 'append') appendEntryUpstream(subject)
  return { ...subject, event: eventOf(type, subject) }
}

/** Gives entry 3 to the members before the server, because no replica may be ahead of its predecessor. */
function appendEntryUpstream({ world, server }: ServerInWorld): void {
  for (const [index, member] of world.servers.slice(0, world.servers.indexOf(server)).entries())
    member.iterate([eventOf(index === 0 ? 'write' : 'append', { world, server: member })])
}

/** A query number for which no replica waits. */
const UNUSED_QUERY = 7

const SLOT_MESSAGE_FIELDS = {
  request: 1,
  upTo: null,
  after: null,
  hasAll: false,
  isChecked: false,
  rowCount: null,
} as const

const SCRUB_PROGRESS = {
  order: null,
  isRunning: false,
  cursor: null,
  rows: 0,
  beganAtWallMs: 1,
  endedAtWallMs: 2,
  differences: [],
}

/**
 * Builds a typical event of this type for the server. If the server has no predecessor, n1 sends the
 * predecessor's messages. If it has no successor, n4 sends the successor's.
 */
function eventOf(type: EventType, { world, server }: ServerInWorld): ReplicaEvent {
  const { replica } = server
  if (replica === null || replica.config === null) throw new Error('the replica has no configuration')
  const { config, log } = replica
  const epoch = config.epoch
  const predecessor = predecessorOf(config, server.id)?.server ?? replica.upstream?.server ?? asServerId('n1')
  const successor = successorOf(config, server.id)?.server ?? config.joining?.server ?? asServerId('n4')
  const upstreamAttempt = replica.upstream?.attempt ?? 1
  const downstreamAttempt = replica.downstream?.attempt ?? 1
  const message = (from: ServerId, content: ChainMessage): ReplicaEvent => ({
    type: 'message',
    from,
    message: content,
  })
  const nextConfig = { ...config, epoch: asEpoch(epoch + 1) }
  const request = world.nextRequest()
  switch (type) {
    case 'clock':
      return { type, nowMs: asMillis(world.nowMs), wallMs: asMillis(1) }
    case 'tick':
    case 'store-flushed':
    case 'session-lost':
      return { type }
    case 'log-read':
      return { type, batches: [] }
    case 'write': {
      const command = { type: 'delete', key: asKey('a'), condition: null } as const
      return { type, request, owner: NON_USER_SESSION_OWNER, identity: null, command }
    }
    case 'read':
    case 'cleared-read': {
      const options = { consistency: { type: 'strong' }, atLeast: asSeq(0) } as const
      const read = { request, command: { type: 'get', keys: [asKey('a')] }, options } as const
      return type === 'read' ? { type, ...read } : { type, ...read, epoch, isConfirmed: false }
    }
    case 'released-write':
      return { type, request }
    case 'returned':
      return { type, key: asKey('a'), holder: { client: 'ann', call: 1 } }
    case 'listen':
      return {
        type,
        session: asSessionId(1),
        owner: NON_USER_SESSION_OWNER,
        client: 'ann',
        call: 1,
        isOn: true,
      }
    case 'changes': {
      const command = { type, prefix: asKey(''), after: null, limit: 1, waitMs: asMillis(0) } as const
      return { type, request, command }
    }
    case 'durable':
      return { type, position: log.lastPosition, rewrites: replica.rewrites }
    case 'config':
      return { type, config: nextConfig }
    case 'config-message':
      return message(predecessor, { type: 'config', epoch: nextConfig.epoch, config: nextConfig })
    case 'lease':
      return { type, untilMs: asMillis(0) }
    case 'incarnation':
      return { type, incarnation: asIncarnation(9) }
    case 'peer-down':
      return { type, server: predecessor }
    case 'space':
      return { type, limit: null }
    case 'damaged-row':
      return { type, row: asKey('a'), reason: 'a bit has flipped' }
    case 'damaged':
    case 'storage-failed':
      return { type, reason: 'full' }
    case 'link-request': {
      const last = { epoch: asEpoch(1), seq: asSeq(1) }
      const incarnation = asIncarnation(1)
      return message(successor, {
        type,
        epoch,
        incarnation,
        attempt: downstreamAttempt + 1,
        last,
        commit: last,
        transfer: NO_SNAPSHOT,
      })
    }
    case 'link-accept': {
      const link = { attempt: upstreamAttempt, from: log.lastPosition, transfer: NO_SNAPSHOT, last: log.last }
      return message(predecessor, { type, epoch, incarnation: asIncarnation(1), ...link })
    }
    case 'append': {
      // The append carries the head's next entry. If the head has none, it carries an invented one.
      const headLog = world.servers[0]?.replica?.log ?? log
      const entry = { epoch, seq: asSeq(log.last + 1), origin: null, writes: [], sessions: null }
      const entries =
        headLog.last > log.last ? headLog.batchAfter(log.last, entry.seq) : new EntryPacker().encode(entry)
      const progress = { upstreamDurable: log.last, commit: log.commit.seq, sentAt: asMillis(0), aboveMs: 0 }
      return message(predecessor, {
        type,
        epoch,
        attempt: upstreamAttempt,
        previous: log.lastPosition,
        entries,
        ...progress,
      })
    }
    case 'ack':
      return message(successor, {
        type,
        epoch,
        attempt: downstreamAttempt,
        commit: log.last,
        received: log.last,
        echo: asMillis(0),
        belowMs: 0,
        readsPerSecond: 0,
      })
    case 'snapshot-page': {
      const page = {
        page: 0,
        rows: NO_ROWS,
        endsKeys: false,
        sessions: [],
        done: true,
        upTo: log.commit.seq,
        rowCount: 0,
        sessionCount: 0,
      }
      return message(predecessor, { type, epoch, attempt: upstreamAttempt, ...page })
    }
    case 'snapshot-range':
      return message(successor, {
        type,
        epoch,
        attempt: downstreamAttempt,
        range: 0,
        until: null,
        fingerprints: new Uint8Array(0),
      })
    case 'snapshot-ack':
      return message(successor, { type, epoch, attempt: downstreamAttempt, page: 0 })
    case 'version-query':
      return message(asServerId('n1'), { type, epoch, query: UNUSED_QUERY })
    case 'version-reply':
      return message(asServerId('n3'), { type, epoch, query: UNUSED_QUERY, commit: asSeq(1) })
    case 'barrier':
      return message(predecessor, { type, epoch, query: UNUSED_QUERY, origin: 'n2' })
    case 'barrier-reply':
      return message(asServerId('n3'), { type, epoch, query: UNUSED_QUERY, commit: asSeq(1) })
    case 'expiry-query':
      return message(asServerId('n3'), { type, epoch, query: UNUSED_QUERY, keys: [asKey('a')] })
    case 'expiry-verdict':
      return message(asServerId('n1'), {
        type,
        epoch,
        query: UNUSED_QUERY,
        wallMs: asMillis(1),
        upTo: asSeq(1),
      })
    case 'scrub-request': {
      const range = { type: 'rows', table: 'items', after: null, limit: 1 } as const
      return message(predecessor, {
        type,
        epoch,
        request: 1,
        at: { epoch, seq: asSeq(9) },
        range,
        progress: SCRUB_PROGRESS,
      })
    }
    case 'scrub-reply':
      return message(asServerId('n3'), { type, epoch, request: 1, summary: null, isBusy: false })
    case 'scrub-verdict':
      return message(asServerId('n1'), { type, epoch, reason: 'outvoted' })
    case 'row-request':
      return message(asServerId('n1'), { type, epoch, row: asKey('a') })
    case 'row-reply':
      return message(asServerId('n1'), { type, epoch, row: asKey('a'), at: asSeq(1), copy: null })
    case 'scrub-ended':
      return message(asServerId('n1'), { type, epoch, progress: SCRUB_PROGRESS })
    case 'config-request':
      return message(predecessor, { type, epoch: asEpoch(0) })
    // The next messages belong to a move of slots between two chains. In this test, no such move is in
    // progress.
    case 'slots-request':
      return message(predecessor, { type, epoch, ...SLOT_MESSAGE_FIELDS, chain: asChainId('c1'), move: 1 })
    case 'slots-query':
      return message(predecessor, { type, epoch, move: 1, query: 1 })
    case 'slots-unwritten':
      return message(predecessor, { type, epoch, query: 1 })
    case 'slots-page':
      return message(predecessor, {
        type,
        epoch,
        askedIn: epoch,
        ...SLOT_MESSAGE_FIELDS,
        items: [],
        isLast: true,
        version: asSeq(1),
      })
  }
}

/**
 * Describes an effect in the notation of the tables: `append:n2` is a message and its receiver,
 * `persist:entries` is a log record, `answer:values` is a reply to a client, and `report:member` is a report
 * to the manager. `row` reports the state of one damaged row, and `damage` reports a damaged store. A
 * `damaged-row` event gives `row row`: the row is reported as damaged, and then as repaired, because the
 * store of this test can still read it.
 */
function describeEffect(effect: Effect): string {
  switch (effect.type) {
    case 'persist':
      return `persist:${effect.record.type}`
    case 'send':
      return `${effect.message.type}:${effect.to}`
    case 'reply':
      return `answer:${effect.result.type === 'failure' ? effect.result.code : effect.result.type}`
    case 'report':
      return `report:${effect.report.state}`
    case 'recall':
      return `recall:${effect.key}`
    case 'early-answer':
    case 'flush-store':
    case 'read-log':
    case 'row':
    case 'damage':
      return effect.type
  }
}

/** Delivers one event, and returns its effects in the notation of the tables. */
function effectsOf(event: ReplicaEvent, { world, server }: ServerInWorld): Expected {
  const effects: string[] = []
  world.onEffect = (_, effect) => effects.push(describeEffect(effect))
  server.iterate([event])
  return effects.length === 0 ? '-' : effects.join(' ')
}

/** The effects at an outsider. A retired member has left its chain, and answers in the same way. */
const OUTSIDE: Record<EventType, Expected> = {
  clock: '-',
  tick: '-',
  read: 'answer:NOT_SERVING',
  'cleared-read': 'answer:NOT_SERVING',
  changes: 'answer:NOT_SERVING',
  write: 'answer:NOT_HEAD',
  durable: '-',
  'store-flushed': '-',
  'log-read': '-',
  returned: '-',
  listen: '-',
  'released-write': '-',
  config: '-',
  lease: '-',
  'session-lost': '-',
  incarnation: '-',
  'peer-down': '-',
  'storage-failed': '-',
  damaged: '-',
  'damaged-row': 'row row',
  space: '-',
  'link-request': '-',
  'link-accept': '-',
  append: '-',
  ack: '-',
  'snapshot-page': '-',
  'snapshot-range': '-',
  'snapshot-ack': '-',
  'version-query': '-',
  'version-reply': '-',
  barrier: '-',
  'barrier-reply': '-',
  'config-message': 'config-request:n1',
  'config-request': 'config:n1',
  'slots-request': '-',
  'slots-page': '-',
  'slots-query': '-',
  'slots-unwritten': '-',
  'expiry-query': '-',
  'expiry-verdict': '-',
  'scrub-request': '-',
  'scrub-reply': '-',
  'scrub-verdict': '-',
  'scrub-ended': '-',
  'row-request': '-',
  'row-reply': '-',
}

const TABLE: Record<Role, Record<EventType, Expected>> = {
  outsider: OUTSIDE,
  joiner: {
    clock: '-',
    tick: '-',
    read: 'answer:NOT_SERVING',
    'cleared-read': 'answer:NOT_SERVING',
    changes: 'answer:NOT_SERVING',
    write: 'answer:NOT_HEAD',
    durable: '-',
    'store-flushed': '-',
    'log-read': '-',
    returned: '-',
    listen: '-',
    'released-write': '-',
    config: 'link-request:n3 report:member',
    lease: '-',
    'session-lost': '-',
    incarnation: '-',
    'peer-down': 'link-request:n3',
    'storage-failed': '-',
    damaged: 'link-request:n3 report:member',
    'damaged-row': 'row row',
    space: '-',
    'link-request': '-',
    'link-accept': '-',
    append: 'persist:entries',
    ack: '-',
    'snapshot-page': '-',
    'snapshot-range': '-',
    'snapshot-ack': '-',
    'version-query': '-',
    'version-reply': '-',
    barrier: '-',
    'barrier-reply': '-',
    'config-message': 'link-request:n3 config-request:n3 link-request:n3 report:member',
    'config-request': 'config:n3',
    'slots-request': '-',
    'slots-page': '-',
    'slots-query': '-',
    'slots-unwritten': '-',
    'expiry-query': '-',
    'expiry-verdict': '-',
    'scrub-request': '-',
    'scrub-reply': '-',
    'scrub-verdict': 'damage link-request:n3 report:member',
    'scrub-ended': '-',
    'row-request': '-',
    'row-reply': '-',
  },
  waiting: {
    clock: '-',
    tick: '-',
    read: 'answer:NOT_SERVING',
    'cleared-read': 'answer:NOT_SERVING',
    changes: 'answer:NOT_SERVING',
    write: 'answer:NOT_HEAD',
    durable: '-',
    'store-flushed': '-',
    'log-read': '-',
    returned: '-',
    listen: '-',
    'released-write': '-',
    config: 'link-request:n3 report:member',
    lease: '-',
    'session-lost': '-',
    incarnation: '-',
    'peer-down': '-',
    'storage-failed': '-',
    damaged: 'link-request:n3 report:member',
    'damaged-row': 'row row',
    space: '-',
    'link-request': '-',
    'link-accept': 'ack:n3',
    append: '-',
    ack: '-',
    'snapshot-page': '-',
    'snapshot-range': '-',
    'snapshot-ack': '-',
    'version-query': 'version-reply:n1',
    'version-reply': '-',
    barrier: '-',
    'barrier-reply': '-',
    'config-message': 'link-request:n3 config-request:n3 link-request:n3 report:member',
    'config-request': 'config:n3',
    'slots-request': '-',
    'slots-page': '-',
    'slots-query': '-',
    'slots-unwritten': '-',
    'expiry-query': '-',
    'expiry-verdict': '-',
    'scrub-request': '-',
    'scrub-reply': '-',
    'scrub-verdict': 'damage link-request:n3 report:member',
    'scrub-ended': '-',
    'row-request': '-',
    'row-reply': '-',
  },
  head: {
    clock: '-',
    tick: '-',
    read: 'version-query:n3',
    'cleared-read': 'answer:values',
    changes: 'version-query:n3',
    write: 'persist:entries append:n2',
    durable: 'append:n2',
    'store-flushed': '-',
    'log-read': '-',
    returned: '-',
    listen: '-',
    'released-write': '-',
    config: 'report:member',
    lease: '-',
    'session-lost': 'answer:CONNECTION_LOST',
    incarnation: 'answer:CONNECTION_LOST',
    'peer-down': '-',
    'storage-failed': 'answer:CONNECTION_LOST',
    damaged: 'report:member',
    'damaged-row': 'row row',
    space: '-',
    'link-request': 'link-accept:n2 append:n2',
    'link-accept': '-',
    append: '-',
    ack: 'answer:written persist:commit',
    'snapshot-page': '-',
    'snapshot-range': '-',
    'snapshot-ack': '-',
    'version-query': '-',
    'version-reply': '-',
    barrier: 'barrier:n2',
    'barrier-reply': '-',
    'config-message': 'config-request:n1 report:member',
    'config-request': 'config:n1',
    'slots-request': '-',
    'slots-page': '-',
    'slots-query': '-',
    'slots-unwritten': '-',
    'expiry-query': 'expiry-verdict:n3',
    'expiry-verdict': '-',
    'scrub-request': 'scrub-request:n2',
    'scrub-reply': '-',
    'scrub-verdict': 'damage report:member',
    'scrub-ended': '-',
    'row-request': 'row-reply:n1',
    'row-reply': '-',
  },
  middle: {
    clock: '-',
    tick: '-',
    read: 'version-query:n3',
    'cleared-read': 'answer:values',
    changes: 'version-query:n3',
    write: 'answer:NOT_HEAD',
    durable: '-',
    'store-flushed': '-',
    'log-read': '-',
    returned: '-',
    listen: '-',
    'released-write': '-',
    config: 'report:member',
    lease: '-',
    'session-lost': '-',
    incarnation: '-',
    'peer-down': 'link-request:n1',
    'storage-failed': '-',
    damaged: 'report:member',
    'damaged-row': 'row row',
    space: '-',
    'link-request': 'link-accept:n3 append:n3',
    'link-accept': '-',
    append: 'persist:entries append:n3',
    ack: 'persist:commit ack:n1',
    'snapshot-page': '-',
    'snapshot-range': '-',
    'snapshot-ack': '-',
    'version-query': '-',
    'version-reply': '-',
    barrier: 'barrier:n3',
    'barrier-reply': '-',
    'config-message': 'config-request:n1 ack:n1 report:member',
    'config-request': 'config:n1',
    'slots-request': '-',
    'slots-page': '-',
    'slots-query': '-',
    'slots-unwritten': '-',
    'expiry-query': '-',
    'expiry-verdict': '-',
    'scrub-request': 'scrub-request:n3',
    'scrub-reply': '-',
    'scrub-verdict': 'damage report:member',
    'scrub-ended': '-',
    'row-request': 'row-reply:n1',
    'row-reply': '-',
  },
  tail: {
    clock: '-',
    tick: '-',
    read: 'answer:values',
    'cleared-read': 'answer:values',
    changes: 'answer:changes',
    write: 'answer:NOT_HEAD',
    durable: '-',
    'store-flushed': '-',
    'log-read': '-',
    returned: '-',
    listen: '-',
    'released-write': '-',
    config: 'report:member',
    lease: '-',
    'session-lost': '-',
    incarnation: '-',
    'peer-down': 'link-request:n2',
    'storage-failed': '-',
    damaged: 'report:member',
    'damaged-row': 'row row',
    space: '-',
    'link-request': '-',
    'link-accept': '-',
    append: 'persist:entries',
    ack: '-',
    'snapshot-page': '-',
    'snapshot-range': '-',
    'snapshot-ack': '-',
    'version-query': 'version-reply:n1',
    'version-reply': '-',
    barrier: 'barrier-reply:n2',
    'barrier-reply': '-',
    'config-message': 'config-request:n2 ack:n2 report:member',
    'config-request': 'config:n2',
    'slots-request': '-',
    'slots-page': '-',
    'slots-query': '-',
    'slots-unwritten': '-',
    'expiry-query': '-',
    'expiry-verdict': '-',
    'scrub-request': '-',
    'scrub-reply': '-',
    'scrub-verdict': 'damage report:member',
    'scrub-ended': '-',
    'row-request': 'row-reply:n1',
    'row-reply': '-',
  },
  only: {
    clock: '-',
    tick: '-',
    read: 'answer:values',
    'cleared-read': 'answer:values',
    changes: 'answer:changes',
    write: 'persist:entries',
    durable: 'answer:written persist:commit',
    'store-flushed': '-',
    'log-read': '-',
    returned: '-',
    listen: '-',
    'released-write': '-',
    config: 'report:member',
    lease: '-',
    'session-lost': 'answer:CONNECTION_LOST',
    incarnation: 'answer:CONNECTION_LOST',
    'peer-down': '-',
    'storage-failed': 'answer:CONNECTION_LOST',
    damaged: 'report:member',
    'damaged-row': 'row row',
    space: '-',
    'link-request': '-',
    'link-accept': '-',
    append: '-',
    ack: '-',
    'snapshot-page': '-',
    'snapshot-range': '-',
    'snapshot-ack': '-',
    'version-query': 'version-reply:n1',
    'version-reply': '-',
    barrier: 'barrier-reply:n2',
    'barrier-reply': '-',
    'config-message': 'config-request:n1 report:member',
    'config-request': 'config:n1',
    'slots-request': '-',
    'slots-page': '-',
    'slots-query': '-',
    'slots-unwritten': '-',
    'expiry-query': 'expiry-verdict:n3',
    'expiry-verdict': '-',
    'scrub-request': '-',
    'scrub-reply': '-',
    'scrub-verdict': 'damage report:member',
    'scrub-ended': '-',
    'row-request': 'row-reply:n1',
    'row-reply': '-',
  },
  retired: OUTSIDE,
}

describe('every role answers every event', () => {
  for (const [role, row] of Object.entries(TABLE) as [Role, Record<EventType, Expected>][]) {
    test(role, () => {
      const actual: Partial<Record<EventType, Expected>> = {}
      for (const type of Object.keys(row) as EventType[]) {
        const subject = serverBeforeEvent(role, type)
        actual[type] = effectsOf(subject.event, subject)
      }
      expect(actual).toEqual(row)
    })
  }
})

/** The epoch fence checks all messages except `config-message`, and `slots-*`, which pass between chains. */
const FENCED_MESSAGES: readonly MessageType[] = [
  'link-request',
  'link-accept',
  'append',
  'ack',
  'snapshot-page',
  'snapshot-range',
  'snapshot-ack',
  'version-query',
  'version-reply',
  'barrier',
  'barrier-reply',
  'config-request',
  'expiry-query',
  'expiry-verdict',
  'scrub-request',
  'scrub-reply',
  'scrub-verdict',
  'scrub-ended',
  'row-request',
  'row-reply',
]

describe('EpochFence: a message of an older epoch changes nothing, and is answered with the newer configuration', () => {
  test.each(['head', 'middle', 'tail', 'joiner', 'waiting'] as const)('%s', (role) => {
    for (const type of FENCED_MESSAGES) {
      const subject = serverBeforeEvent(role, type)
      const { event } = subject
      if (event.type !== 'message') throw new Error(`${type} is not a message`)
      const stale = { ...event, message: { ...event.message, epoch: asEpoch(0) } as ChainMessage }
      const before = stateOf(subject.server)

      expect(effectsOf(stale, subject), type).toBe(`config:${event.from}`)
      expect(stateOf(subject.server), type).toEqual(before)
    }
  })
})

/**
 * Prints the whole state of a replica, including the values of accessors. It leaves out `hooks`, which holds
 * only functions, the rows of the store, and private fields that no accessor shows.
 */
function stateOf({ replica }: ChainServer): string {
  if (replica === null) throw new Error('the server is down')
  const { hooks: _hooks, store, ...rest } = replica
  const state = { ...rest, store: { meta: store.meta, rowCount: store.rowCount } }
  return inspect(state, { depth: null, showHidden: true, getters: true })
}
