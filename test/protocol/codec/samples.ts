/** One message of each kind, and of each short form, with its added fields. `version-12.json` has their bytes. */

import { EntryBatch } from '../../../protocol/codec/entry-batch.ts'
import { RowRun } from '../../../protocol/rows/row-run.ts'

// The numbers differ, so that two fields cannot change places unnoticed.
const [call, chain, epoch, key, value] = [1, 'c0', 2, 'k\xff', Uint8Array.of(118, 0)]
const [attempt, query, request, incarnation, wallMs] = [3, 4, 5, 6, 1_800_000_000_000]
const [seq, version, session] = [300, 1_800_000_000_000_104, 2 ** 52 + 7]
const position = { epoch: 8, seq: 290 }
const feedPosition = { stamp: 9, version }
const stored = { value, version, expiresAtWallMs: wallMs }
const written = { type: 'written', version, number: null }
const identity = { session, requestNumber: 11, answeredBelow: 10 }
const origin = { ...identity, result: written }
const strong = { consistency: { type: 'strong' }, atLeast: 0 }
const program = { type: 'call', keys: [key], payload: value }
const put = { type: 'put', key, value, expiry: { type: 'set', atWallMs: 0 }, condition: null }
const members = [{ server: 'n1', incarnation, serving: true, leaving: false }]
const config = { chain, epoch, members, joining: null, slots: [[0, 16_383]] }
const addresses = { n1: { host: '10.0.0.1', port: 7001, zone: 'a' } }
const map = { clusterId: 'id', chains: [config], readers: 'any', addresses }

const read = (command, options, more = {}) => ({ type: 'read', call, chain, command, options, ...more })
const write = (command, more = {}) => ({ type: 'write', call, chain, identity, command, ...more })

const FROM_CLIENT = {
  'strong-get': read({ type: 'get', keys: [key] }, strong),
  'delegated-get': read({ type: 'get', keys: [key] }, strong, { delegate: true }),
  get: read({ type: 'get', keys: [key, 'b'] }, { consistency: { type: 'eventual' }, atLeast: seq }),
  'bounded-get': read(
    { type: 'get', keys: [key] },
    { consistency: { type: 'bounded-age', maxAgeMs: 50 }, atLeast: 0 },
  ),
  scan: read(
    { type: 'scan', prefix: 'k', after: key, limit: 12, lastMove: 13 },
    { consistency: { type: 'bounded-versions', maxVersions: 14 }, atLeast: seq },
  ),
  'scan of keys': read(
    { type: 'scan', prefix: 'k', after: key, limit: 12, lastMove: 0, keysOnly: true },
    strong,
  ),
  'read-only call': read(program, strong, { delegate: true }),
  'plain-put': write(put, { author: 'ada' }),
  put: write(
    { ...put, expiry: { type: 'span', ms: 50 }, condition: { type: 'version', version } },
    { identity: { ...identity, after: [9] } },
  ),
  delete: write({ type: 'delete', key, condition: { type: 'value', value } }),
  append: write({ type: 'append', key, value }),
  prepend: write({ type: 'prepend', key, value }),
  increment: write({ type: 'increment', key, by: -12 }),
  'get-and-set': write({ type: 'get-and-set', key, value, expiry: { type: 'keep' } }),
  expire: write({ type: 'expire', key, atWallMs: wallMs }),
  'expire-in': write({ type: 'expire-in', key, ms: 50 }),
  transaction: write({
    type: 'transaction',
    compares: ['absent', 'present'].map((type) => ({ key, condition: { type } })),
    reads: ['b'],
    writes: [
      { type: 'put', key, value, expiry: { type: 'set', atWallMs: wallMs } },
      { type: 'delete', key: 'c' },
    ],
  }),
  call: write(program),
  'open-session': write({ type: 'open-session' }, { identity: null }),
  settle: write({ type: 'settle' }),
  changes: {
    type: 'changes',
    call,
    chain,
    command: {
      type: 'changes',
      prefix: 'k',
      after: feedPosition,
      limit: 12,
      waitMs: 50,
      lastMove: 13,
      withEvents: true,
      mirror: { id: 14, round: 15, returnsBelow: 16 },
      seen: [feedPosition],
      withHistory: true,
    },
  },
  returned: { type: 'returned', call, chain, key },
  listen: { type: 'listen', call, chain, session, isOn: true },
  'map-request': { type: 'map-request', call },
  'status-request': { type: 'status-request', call },
  'ticket-request': { type: 'ticket-request', call },
}

const reply = (type, result) => ({ type, call, result })
const oneValue = { type: 'values', values: [stored], committed: true, at: seq }
const changes = {
  type: 'changes',
  next: feedPosition,
  changes: [{ key, epoch: 9, seq: version, value, expiresAtWallMs: wallMs }],
}

const TO_CLIENT = {
  value: reply('read-reply', { ...oneValue, cleanAt: 'n1' }),
  'delegated-value': reply('read-reply', { ...oneValue, delegation: { ms: 50, recalls: 12, keyMs: 13 } }),
  values: reply('read-reply', { ...oneValue, values: [stored, null], committed: false }),
  page: reply('read-reply', {
    ...oneValue,
    type: 'page',
    keys: [key],
    more: false,
    keyCount: 12,
    skippedTo: 'z',
    stamp: 9,
  }),
  written: reply('write-reply', written),
  number: reply('write-reply', { ...written, number: session }),
  unmatched: reply('write-reply', { type: 'unmatched', current: stored }),
  refused: reply('write-reply', { type: 'refused', code: 'NOT_A_NUMBER', message: 'no' }),
  'read-back': reply('write-reply', { type: 'read-back', applied: true, version, reads: [stored, null] }),
  changes: reply('changes-reply', {
    ...changes,
    mirror: { wallMs, delegation: { ms: 50, dirty: [key] } },
    paceMs: 12,
  }),
  'changes-moved': reply('changes-reply', { ...changes, move: { chain: 'c1', upTo: version } }),
  failed: { type: 'failed', call, failure: { type: 'failure', code: 'NOT_HEAD', message: 'no' }, map },
  'map-reply': { type: 'map-reply', call, map },
  'status-reply': { type: 'status-reply', call, json: '{}' },
  recall: { type: 'recall', call, chain, key },
  held: { type: 'held', call },
  'early-answer': { type: 'early-answer', call, requestNumber: 11, at: seq, result: written },
}

const entry = { epoch, seq, origin, writes: [{ key, value, expiresAtWallMs: wallMs }], sessions: null }
const entries = EntryBatch.of([
  entry,
  {
    ...entry,
    seq: seq + 1,
    origin: null,
    sessions: { opens: true, owner: 'app', id: session },
    shift: 12,
    copied: [version],
    events: value,
    history: value,
  },
])
const row = { number: 12, key }
const progress = {
  order: 'now',
  isRunning: true,
  cursor: { table: 'items', after: row },
  until: null,
  gaps: [],
  rows: 13,
  readers: ['n1'],
  beganAtWallMs: wallMs,
  endedAtWallMs: 0,
  differences: [],
}
const savedSession = { session, owner: 'app', lastSeq: seq, origins: [{ seq: 299, origin }] }
const link = { epoch, incarnation, attempt, transfer: -1, keptRows: { rightUpTo: key } }
const copied = { upTo: position, after: key, hasAll: false }

const BETWEEN_SERVERS = [
  {
    type: 'append',
    epoch,
    attempt,
    previous: position,
    entries,
    upstreamDurable: seq,
    commit: 280,
    sentAt: 0.5,
    aboveMs: 12,
  },
  {
    type: 'ack',
    epoch,
    attempt,
    commit: 280,
    received: seq,
    belowMs: 12,
    readsPerSecond: 13,
    echo: 0.5,
    space: [{ server: 'n1', level: 'full', windowBytes: 14 }],
  },
  { type: 'version-query', epoch, query },
  { type: 'version-reply', epoch, query, commit: seq },
  { type: 'barrier', epoch, query, origin: 'n1' },
  { type: 'barrier-reply', epoch, query, commit: seq },
  { type: 'link-request', ...link, last: { epoch, seq }, commit: position },
  { type: 'link-accept', ...link, from: position, last: seq, lacksCommit: true, scrub: progress },
  { type: 'snapshot-range', epoch, attempt, range: 12, until: key, fingerprints: value },
  {
    type: 'snapshot-page',
    epoch,
    attempt,
    page: 12,
    rows: RowRun.of([{ key, ...stored }]),
    endsKeys: true,
    sessions: [savedSession],
    done: false,
    upTo: seq,
    rowCount: 13,
    sessionCount: 14,
    compared: { kept: value, endsRange: true },
  },
  { type: 'snapshot-ack', epoch, attempt, page: 12 },
  { type: 'config', epoch, config },
  { type: 'config-request', epoch },
  { type: 'encoded', payload: value },
  { type: 'pubsub', payload: value },
  { type: 'slots-request', epoch, chain: 'c1', request, move: 12, ...copied, isChecked: true },
  {
    type: 'slots-page',
    epoch,
    askedIn: 12,
    request,
    ...copied,
    isLast: true,
    version,
    rowCount: 13,
    items: [{ key, ...stored }],
  },
  { type: 'slots-query', epoch, move: 12, query },
  { type: 'slots-unwritten', epoch, query },
  { type: 'expiry-query', epoch, query, keys: [key] },
  { type: 'expiry-verdict', epoch, query, upTo: seq, wallMs },
  {
    type: 'scrub-request',
    epoch,
    request,
    at: position,
    range: { type: 'row', table: 'items', row },
    progress,
  },
  {
    type: 'scrub-reply',
    epoch,
    request,
    isBusy: false,
    summary: { count: 13, digest: 14, last: row, version },
    withdraws: { isOperatorDecision: true },
  },
  { type: 'scrub-verdict', epoch, reason: 'no' },
  { type: 'scrub-ended', epoch, progress },
  { type: 'row-request', epoch, row: session },
  { type: 'row-reply', epoch, row: key, at: seq, copy: { key, ...stored } },
  { type: 'probe', sentAt: 0.5, wasQueued: true, isUnheard: false },
  { type: 'probe-reply', sentAt: 0.5, wasQueued: true, incarnation, clock: { wallMs, trustedMs: 12 } },
  { type: 'work-sign', server: 'n1', incarnation, isResponsive: true },
]

const [term, round, lastIndex, lastTerm] = [7, 12, 300, 6]
const membership = {
  index: 13,
  members: [{ id: 'a', voter: true, address: '10.0.0.1:2881', directory: 'd' }],
}

const BETWEEN_COORDINATORS = [
  { type: 'forward', command: value },
  { type: 'rejected', connection: 12 },
  { type: 'heard', sessions: [2n ** 60n] },
  { type: 'address', address: '10.0.0.1:2881' },
]

const OF_RAFT = [
  { type: 'pre-vote-request', term, lastIndex, lastTerm },
  { type: 'pre-vote-reply', term, forTerm: 6, granted: true },
  { type: 'vote-request', term, lastIndex, lastTerm, transfer: true },
  { type: 'vote-reply', term, granted: true },
  {
    type: 'append-entries',
    term,
    round,
    prevIndex: 299,
    prevTerm: 6,
    commit: 280,
    entries: [{ term, index: 300, command: value }],
  },
  {
    type: 'append-reply',
    term,
    round,
    outcome: { type: 'conflict', prevIndex: 299, xTerm: 5, xIndex: 280, xLen: 310 },
  },
  {
    type: 'snapshot-chunk',
    term,
    round,
    serial: 14,
    meta: { lastIndex, lastTerm },
    membership,
    offset: 15,
    bytes: value,
    done: true,
  },
  { type: 'snapshot-reply', term, round, serial: 14, lastIndex, installed: false, nextOffset: 15 },
  { type: 'read-index-request', term, incarnation, batch: 12 },
  { type: 'read-index-reply', term, incarnation, batch: 12, index: 300 },
  { type: 'timeout-now', term },
]

const byType = (messages, wrap) =>
  Object.fromEntries(messages.map((message) => [message.type, wrap(message)]))

export const SAMPLES = {
  client: FROM_CLIENT,
  server: TO_CLIENT,
  peer: byType(BETWEEN_SERVERS, (message) => ({ chain, message })),
  coordinator: {
    ...byType(BETWEEN_COORDINATORS, (message) => message),
    ...byType(OF_RAFT, (message) => ({ type: 'raft', message })),
  },
}
