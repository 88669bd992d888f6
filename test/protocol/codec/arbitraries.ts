/** Arbitrary messages of each kind, for the codec's property tests. */

import type { Arbitrary } from 'fast-check'
import * as fc from 'fast-check'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { ClientToServerMessage, ServerToClientMessage } from '../../../protocol/client-messages.ts'
import type { ClusterMap } from '../../../protocol/cluster.ts'
import { EntryBatch } from '../../../protocol/codec/entry-batch.ts'
import type {
  Consistency,
  Expiry,
  Mutation,
  ReadResult,
  VersionedValue,
  WriteCommand,
  WriteCondition,
  WriteResult,
} from '../../../protocol/commands.ts'
import type { Entry, EntryOriginRequest, SessionTableChange } from '../../../protocol/entry.ts'
import { ERRORS, type ErrorCode, FAILURE_KINDS } from '../../../protocol/errors.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asKey,
  asMillis,
  asSeq,
  asServerId,
  asSessionId,
  asSessionRequestNumber,
  type LogPosition,
} from '../../../protocol/ids.ts'
import { MILLIS_MAX } from '../../../protocol/limits.ts'
import type { PeerMessage } from '../../../protocol/peer-messages.ts'
import { RowRun } from '../../../protocol/rows/row-run.ts'
import { SCRUB_TABLES } from '../../../protocol/scrub.ts'
import { SPACE_LEVELS } from '../../../protocol/space.ts'

/** Strips the literal types that fast-check infers, so that unions can be put together. */
const one = <T>(...options: Arbitrary<T>[]): Arbitrary<T> => fc.oneof(...options)
const kind = <Name extends string>(type: Name) => fc.constant(type)
const listOf = <T>(item: Arbitrary<T>) => fc.array(item, { maxLength: 4 })
const orNull = <T>(value: Arbitrary<T>) => fc.option(value, { nil: null, freq: 4 })

const count = fc.oneof(fc.nat(300), fc.maxSafeNat())
const positive = count.map((n) => Math.max(1, n))
const seq = count.map(asSeq)
const epoch = count.map(asEpoch)
const position: Arbitrary<LogPosition> = fc.record({ epoch, seq })
const feedPosition = fc.record({ stamp: count, version: count })
const incarnation = count.map(asIncarnation)
const session = positive.map(asSessionId)
const requestNumber = count.map(asSessionRequestNumber)
const millis = fc
  .oneof(
    fc.nat(),
    fc.constant(MILLIS_MAX),
    fc.double({ min: 0, max: 1e13, noNaN: true, noDefaultInfinity: true }),
  )
  .map((n) => asMillis(Math.abs(n)))
const text = fc.string({ unit: 'grapheme', maxLength: 80 })
const chain = fc.nat(40).map((n) => asChainId(`c${n}`))
const server = fc.nat(40).map((n) => asServerId(`n${n}`))
const bytes = fc.oneof(fc.uint8Array({ maxLength: 40 }), fc.uint8Array({ minLength: 200, maxLength: 400 }))
/**
 * Generates keys that may contain any byte. They are short, about 64 bytes or about 256 bytes long, because
 * the codec handles keys differently depending on their length.
 */
const key = fc
  .oneof(
    fc.uint8Array({ maxLength: 20 }),
    fc.uint8Array({ minLength: 60, maxLength: 70 }),
    fc.uint8Array({ minLength: 250, maxLength: 300 }),
  )
  .map((codes) => asKey(String.fromCharCode(...codes)))

const versioned: Arbitrary<VersionedValue> = fc.record({
  value: bytes,
  version: seq,
  expiresAtWallMs: millis,
})
const expiry: Arbitrary<Expiry> = one<Expiry>(
  fc.record({ type: kind('set'), atWallMs: millis }),
  fc.constant<Expiry>({ type: 'set', atWallMs: asMillis(0) }),
  fc.record({ type: kind('span'), ms: millis }),
  fc.record({ type: kind('keep') }),
)
const condition: Arbitrary<WriteCondition> = one<WriteCondition>(
  fc.record({ type: kind('absent') }),
  fc.record({ type: kind('present') }),
  fc.record({ type: kind('version'), version: seq }),
  fc.record({ type: kind('value'), value: bytes }),
)
const mutation: Arbitrary<Mutation> = one<Mutation>(
  fc.record({ type: kind('put'), key, value: bytes, expiry }),
  fc.record({ type: kind('delete'), key }),
)
const command: Arbitrary<WriteCommand> = one<WriteCommand>(
  fc.record({ type: kind('put'), key, value: bytes, expiry, condition: orNull(condition) }),
  fc.record({ type: kind('delete'), key, condition: orNull(condition) }),
  fc.record({ type: kind('append'), key, value: bytes }),
  fc.record({ type: kind('prepend'), key, value: bytes }),
  fc.record({ type: kind('increment'), key, by: fc.maxSafeInteger() }),
  fc.record({ type: kind('get-and-set'), key, value: orNull(bytes), expiry }),
  fc.record({ type: kind('expire'), key, atWallMs: millis }),
  fc.record({ type: kind('expire-in'), key, ms: millis }),
  fc.record({
    type: kind('transaction'),
    compares: listOf(fc.record({ key, condition })),
    reads: listOf(key),
    writes: listOf(mutation),
  }),
  fc.record({ type: kind('open-session') }),
  fc.record({ type: kind('settle') }),
)
const consistency: Arbitrary<Consistency> = one<Consistency>(
  fc.record({ type: kind('strong') }),
  fc.record({ type: kind('eventual') }),
  fc.record({ type: kind('bounded-age'), maxAgeMs: millis }),
  fc.record({ type: kind('bounded-versions'), maxVersions: count }),
)
const writeResult: Arbitrary<WriteResult> = one<WriteResult>(
  fc.record({ type: kind('written'), version: seq, number: orNull(fc.maxSafeInteger()) }),
  fc.record({ type: kind('unmatched'), current: orNull(versioned) }),
  fc.record({
    type: kind('refused'),
    code: fc.constantFrom('NOT_A_NUMBER', 'TOO_LARGE', 'WRONG_CHAIN', 'DISK_FULL'),
    message: text,
  }),
  fc.record({
    type: kind('read-back'),
    applied: fc.boolean(),
    version: seq,
    reads: listOf(orNull(versioned)),
  }),
)
const readResult: Arbitrary<ReadResult> = one<ReadResult>(
  fc.record({ type: kind('values'), values: listOf(orNull(versioned)), committed: fc.boolean(), at: seq }),
  fc
    .record({
      type: kind('page'),
      items: listOf(fc.tuple(key, versioned)),
      optional: fc.record({ keyCount: fc.nat(), skippedTo: key }, { requiredKeys: [] }),
      more: fc.boolean(),
      committed: fc.boolean(),
      at: seq,
    })
    .map(({ items, optional, ...page }) => ({
      ...page,
      ...optional,
      keys: items.map(([k]) => k),
      values: items.map(([, v]) => v),
    })),
)

const slots = listOf(fc.tuple(fc.nat(8000), fc.integer({ min: 8000, max: 16_383 })))
const config: Arbitrary<ChainConfig> = fc.record(
  {
    chain,
    epoch,
    members: fc.uniqueArray(
      fc.record({ server, incarnation, serving: fc.boolean(), leaving: fc.boolean() }),
      {
        selector: (member) => member.server,
        maxLength: 4,
      },
    ),
    joining: orNull(fc.record({ server: fc.constant(asServerId('joiner')), incarnation })),
    slots,
    moving: fc.record({ number: count, from: chain, to: chain, slots }),
    moved: fc.record({ number: count, with: chain }),
  },
  { requiredKeys: ['chain', 'epoch', 'members', 'joining', 'slots'] },
)
const address = fc.record({ host: text, port: fc.nat(65_535), zone: text })
const map: Arbitrary<ClusterMap> = fc.record({
  clusterId: text,
  chains: listOf(config),
  readers: fc.constantFrom('any', 'head', 'tail'),
  addresses: listOf(fc.tuple(server, address)).map((addresses) => Object.fromEntries(addresses)),
})

const call = count
const after = fc.array(requestNumber, { minLength: 1, maxLength: 3 })
const identity = fc.record(
  { session, requestNumber, answeredBelow: requestNumber, after },
  { requiredKeys: ['session', 'requestNumber', 'answeredBelow'] },
)
const options = fc.record({ consistency, atLeast: one(fc.constant(asSeq(0)), seq) })

export const clientMessage: Arbitrary<ClientToServerMessage> = one<ClientToServerMessage>(
  fc.record({ type: kind('write'), call, chain, identity: orNull(identity), command }),
  fc.record({
    type: kind('read'),
    call,
    chain,
    command: fc.record({ type: kind('get'), keys: listOf(key) }),
    options,
  }),
  fc.record({
    type: kind('read'),
    call,
    chain,
    command: fc.record(
      {
        type: kind('scan'),
        prefix: key,
        after: orNull(key),
        limit: count,
        lastMove: count,
        keysOnly: fc.constant(true as const),
      },
      { requiredKeys: ['type', 'prefix', 'after', 'limit', 'lastMove'] },
    ),
    options,
  }),
  fc.record({
    type: kind('changes'),
    call,
    chain,
    command: fc.record({
      type: kind('changes'),
      prefix: key,
      after: orNull(feedPosition),
      limit: count,
      waitMs: millis,
      lastMove: count,
    }),
  }),
  fc.record({
    type: kind('read'),
    call,
    chain,
    command: fc.record({ type: kind('get'), keys: fc.tuple(key) }),
    options: fc.constant({ consistency: { type: 'strong' }, atLeast: asSeq(0) }),
    delegate: fc.constant(true),
  }),
  fc.record({ type: kind('returned'), call, chain, key }),
  fc.record({ type: kind('listen'), call, chain, session, isOn: fc.boolean() }),
  fc.record({ type: kind('map-request'), call }),
  fc.record({ type: kind('status-request'), call }),
  fc.record({ type: kind('ticket-request'), call }),
)

const codes = Object.keys(ERRORS) as ErrorCode[]
const failure = fc.record(
  {
    type: kind('failure'),
    code: fc.constantFrom(...codes),
    message: text,
    kind: fc.constantFrom(...FAILURE_KINDS),
  },
  { requiredKeys: ['type', 'code', 'message'] },
)

const delegatedValue = fc.record({
  type: kind('values'),
  values: fc.tuple(orNull(versioned)),
  committed: fc.constant(true),
  at: seq,
  delegation: fc.record({ ms: count, recalls: count, keyMs: count }, { requiredKeys: ['ms', 'recalls'] }),
})

export const serverMessage: Arbitrary<ServerToClientMessage> = one<ServerToClientMessage>(
  fc.record({ type: kind('write-reply'), call, result: writeResult }),
  fc.record({ type: kind('read-reply'), call, result: readResult }),
  fc.record({
    type: kind('changes-reply'),
    call,
    result: fc.record(
      {
        type: kind('changes'),
        changes: listOf(fc.record({ key, epoch, seq, value: orNull(bytes), expiresAtWallMs: millis })),
        next: feedPosition,
        move: fc.record({ chain, upTo: orNull(seq) }),
      },
      { requiredKeys: ['type', 'changes', 'next'] },
    ),
  }),
  fc.record({ type: kind('failed'), call, failure, map: orNull(map) }),
  fc.record({ type: kind('map-reply'), call, map }),
  fc.record({ type: kind('status-reply'), call, json: text }),
  fc.record({ type: kind('recall'), call, chain, key }),
  fc.record({ type: kind('held'), call }),
  fc.record({ type: kind('early-answer'), call, requestNumber, at: seq, result: writeResult }),
  fc.record({ type: kind('read-reply'), call, result: delegatedValue }),
)

const origin: Arbitrary<EntryOriginRequest> = fc.record({
  session,
  requestNumber,
  answeredBelow: requestNumber,
  result: writeResult,
})
const sessionChange: Arbitrary<SessionTableChange> = one<SessionTableChange>(
  fc.record({ opens: fc.constant(true) }),
  fc.record({ opens: fc.constant(true), owner: text }),
  fc.record({ opens: fc.constant(true), owner: text, id: session }),
  fc.record({ expired: listOf(session) }),
  fc.record({ opens: fc.constant(true), expired: listOf(session) }),
)

const written = { key, value: orNull(bytes), expiresAtWallMs: millis }

export const entry: Arbitrary<Entry> = fc.record(
  {
    epoch,
    seq,
    origin: orNull(origin),
    writes: listOf(fc.record(written)),
    sessions: orNull(sessionChange),
    shift: fc.nat().map((n) => n + 1),
    copied: listOf(seq),
    events: bytes,
  },
  { requiredKeys: ['epoch', 'seq', 'origin', 'writes', 'sessions'] },
)
const movedUpTo = { upTo: orNull(position), after: orNull(key), hasAll: fc.boolean() }

const scrubTable = fc.constantFrom(...SCRUB_TABLES)
const scrubRow = fc.record({ number: count, key })
const scrubRange = fc.oneof(
  fc.record({ type: kind('rows'), table: scrubTable, after: orNull(scrubRow), limit: count }),
  fc.record({ type: kind('row'), table: scrubTable, row: scrubRow }),
)
const scrubCursor = fc.record({ table: scrubTable, after: orNull(scrubRow) })
const scrubProgress = fc.record({
  order: orNull(text),
  isRunning: fc.boolean(),
  cursor: orNull(scrubCursor),
  until: orNull(scrubCursor),
  gaps: fc.array(fc.record({ server, from: scrubCursor, to: orNull(scrubCursor) }), { maxLength: 2 }),
  rows: count,
  readers: fc.subarray([asServerId('n1'), asServerId('n2')]),
  beganAtWallMs: count,
  endedAtWallMs: count,
  differences: fc.array(fc.record({ table: scrubTable, row: scrubRow, text, wasUndecided: fc.boolean() }), {
    maxLength: 2,
  }),
})

const spaceLimit = fc.record({ server, level: fc.constantFrom(...SPACE_LEVELS), windowBytes: count })
const ackFields = {
  type: kind('ack'),
  epoch,
  attempt: count,
  commit: seq,
  received: seq,
  belowMs: count,
  readsPerSecond: count,
  echo: fc.oneof(millis, fc.constant(asMillis(-1))),
}

const transfer = fc.oneof(fc.constant(-1), count)
const keptRows = fc.record({ rightUpTo: orNull(key) })
const rowRun = listOf(fc.tuple(key, versioned)).map((pairs) =>
  RowRun.of(
    [...new Map(pairs)].sort(([a], [b]) => (a < b ? -1 : 1)).map(([k, value]) => ({ key: k, ...value })),
  ),
)
const chainMessage: Arbitrary<PeerMessage> = one<PeerMessage>(
  fc.record(
    {
      type: kind('link-request'),
      epoch,
      incarnation,
      attempt: count,
      last: position,
      commit: position,
      transfer,
      keptRows,
    },
    { requiredKeys: ['type', 'epoch', 'incarnation', 'attempt', 'last', 'commit', 'transfer'] },
  ),
  fc.record(
    {
      type: kind('link-accept'),
      epoch,
      incarnation,
      attempt: count,
      from: position,
      transfer,
      last: seq,
      lacksCommit: fc.constant(true as const),
      keptRows,
      scrub: scrubProgress,
    },
    { requiredKeys: ['type', 'epoch', 'incarnation', 'attempt', 'from', 'transfer', 'last'] },
  ),
  fc.record({
    type: kind('append'),
    epoch,
    attempt: count,
    previous: position,
    entries: listOf(entry).map(EntryBatch.of),
    upstreamDurable: seq,
    commit: seq,
    sentAt: millis,
    aboveMs: count,
  }),
  fc.record(ackFields),
  fc.record({ ...ackFields, space: fc.array(spaceLimit, { minLength: 1, maxLength: 3 }) }),
  fc.record(
    {
      type: kind('snapshot-page'),
      epoch,
      attempt: count,
      page: count,
      rows: rowRun,
      endsKeys: fc.boolean(),
      sessions: listOf(
        fc.record({ session, owner: text, lastSeq: seq, origins: listOf(fc.record({ seq, origin })) }),
      ),
      done: fc.boolean(),
      upTo: seq,
      rowCount: count,
      sessionCount: count,
      compared: fc.record({ kept: bytes, endsRange: fc.boolean() }),
    },
    {
      requiredKeys: [
        'type',
        'epoch',
        'attempt',
        'page',
        'rows',
        'endsKeys',
        'sessions',
        'done',
        'upTo',
        'rowCount',
        'sessionCount',
      ],
    },
  ),
  fc.record({
    type: kind('snapshot-range'),
    epoch,
    attempt: count,
    range: count,
    until: orNull(key),
    fingerprints: bytes,
  }),
  fc.record({ type: kind('snapshot-ack'), epoch, attempt: count, page: count }),
  fc.record({ type: kind('version-query'), epoch, query: count }),
  fc.record({ type: kind('version-reply'), epoch, query: count, commit: orNull(seq) }),
  fc.record({ type: kind('barrier'), epoch, query: count, origin: text }),
  fc.record({ type: kind('barrier-reply'), epoch, query: count, commit: seq }),
  fc.record({ type: kind('config'), epoch, config }),
  fc.record({ type: kind('config-request'), epoch }),
  fc.record({ type: kind('encoded'), payload: bytes }),
  fc.record({ type: kind('pubsub'), payload: bytes }),
  fc.record({ type: kind('probe'), sentAt: millis, wasQueued: fc.boolean(), isUnheard: fc.boolean() }),
  fc.record({ type: kind('probe-reply'), sentAt: millis, wasQueued: fc.boolean(), incarnation }),
  fc.record({ type: kind('work-sign'), server: fc.constant(asServerId('n1')), incarnation }),
  fc.record({ type: kind('slots-query'), epoch, move: count, query: count }),
  fc.record({ type: kind('expiry-query'), epoch, query: count, keys: fc.array(key, { maxLength: 4 }) }),
  fc.record({ type: kind('expiry-verdict'), epoch, query: count, wallMs: millis, upTo: seq }),
  fc.record({
    type: kind('scrub-request'),
    epoch,
    request: count,
    at: fc.record({ epoch, seq }),
    range: scrubRange,
    progress: scrubProgress,
  }),
  fc.record(
    {
      type: kind('scrub-reply'),
      epoch,
      request: count,
      summary: orNull(fc.record({ count, digest: count, last: orNull(scrubRow), version: count })),
      isBusy: fc.boolean(),
      withdraws: fc.record({ isOperatorDecision: fc.boolean() }),
    },
    { requiredKeys: ['type', 'epoch', 'request', 'summary', 'isBusy'] },
  ),
  fc.record({ type: kind('row-request'), epoch, row: fc.oneof(key, session) }),
  fc.record({
    type: kind('row-reply'),
    epoch,
    row: key,
    at: seq,
    copy: orNull(fc.record({ key, value: bytes, version: seq, expiresAtWallMs: millis })),
  }),
  fc.record({
    type: kind('row-reply'),
    epoch,
    row: session,
    at: seq,
    copy: orNull(
      fc.record({ session, owner: text, lastSeq: seq, origins: listOf(fc.record({ seq, origin })) }),
    ),
  }),
  fc.record({ type: kind('scrub-verdict'), epoch, reason: text }),
  fc.record({ type: kind('scrub-ended'), epoch, progress: scrubProgress }),
  fc.record({ type: kind('slots-unwritten'), epoch, query: count }),
  fc.record({
    type: kind('slots-request'),
    epoch,
    chain,
    request: count,
    move: count,
    ...movedUpTo,
    isChecked: fc.boolean(),
  }),
  fc.record({
    type: kind('slots-page'),
    epoch,
    askedIn: epoch,
    request: count,
    ...movedUpTo,
    isLast: fc.boolean(),
    version: seq,
    rowCount: orNull(count),
    items: listOf(fc.record({ ...written, version: seq })),
  }),
)

export const chainItem = fc.record({ chain, message: chainMessage })
