/** Tests that watchers of a simulated cluster see exactly the committed changes, also if servers die. */
import { expect, test } from 'vitest'
import type { OperationResult } from '../../../client/core/events.ts'
import { type Change, Watch, watchWaitMs } from '../../../client/watch.ts'
import { isReservedKey, RESERVED_KEYS_START } from '../../../protocol/collections.ts'
import type {
  ChangefeedCommand,
  ChangefeedPage,
  ReadCommand,
  ReadResult,
} from '../../../protocol/commands.ts'
import { type Entry, entryVersion } from '../../../protocol/entry.ts'
import { asChainId, asKey, type ChainId } from '../../../protocol/ids.ts'
import { SLOT_COUNT } from '../../../protocol/slots.ts'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import { createClusterFaults } from '../../../workbench/sim/cluster-faults.ts'
import { FAULT_FREE_ENVIRONMENT, type SimClusterShape } from '../../../workbench/sim/cluster-shape.ts'
import { Nemesis } from '../../../workbench/sim/faults/nemesis.ts'
import { stopClientsAndRunFinalChecks } from '../../../workbench/sim/finish.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'

const C0 = asChainId('c0')
const [HEAD, MIDDLE, TAIL] = [0, 1, 2]
const NO_FAULTS = {
  seed: 1,
  durationMs: 0,
  clients: 0,
  kinds: [],
  environment: FAULT_FREE_ENVIRONMENT,
  actions: [],
}

/** Starts a cluster whose clients read and write. A test that moves slots must set `slotsStay` to false. */
async function startCluster(
  seed: number,
  shape: Partial<SimClusterShape> = {},
  { slotsStay = true } = {},
): Promise<SimCluster> {
  const cluster = new SimCluster({ rng: new Rng(seed), shape, slotsStay })
  expect(await cluster.begin()).toBe(true)
  return cluster
}

/** Starts a watch on a client of the cluster, and records its changes and any error that ends it. */
function startWatch(
  cluster: SimCluster,
  options: { prefix?: string; fromSeq?: number; snapshot?: boolean; chains?: readonly ChainId[] } = {},
) {
  const client = cluster.clients[0]
  if (client === undefined) throw new Error('the cluster has no client')
  const prefix = asKey(options.prefix ?? '')
  const submit = <Result>(chain: ChainId, command: ReadCommand | ChangefeedCommand) =>
    new Promise<Result>((resolve, reject) => {
      const operation = {
        type: 'read',
        destination: { type: 'chain', chain },
        command,
        consistency: { type: 'strong' },
        policy: 'spread',
        timeoutMs: 10_000,
        bytes: 0,
      } as const
      client.submit(operation, {
        done: (result: OperationResult) => resolve(result as Result),
        failed: reject,
      })
    })

  const { chains = [C0], fromSeq = null, snapshot = false } = options
  const starts = chains.map((chain) => ({ chain, fromSeq, snapshot }))
  const watch = new Watch(starts, {
    prefix,
    waitMs: () => watchWaitMs(/* watchCount */ 1),
    askChanges: (chain, command) => submit<ChangefeedPage>(chain, command),
    // The pages are small, so that writes happen between the pages of a snapshot.
    readPage: (chain, after) => submit<ReadResult>(chain, { type: 'scan', prefix, after, limit: 3 }),
    // The watch is told of no slot move and of no removed chain.
    map: { chains, lastMoveOf: () => 0, endOf: () => null },
    readMembers: () => expect.fail('there are no collections'),
    pause: () => new Promise((resolve) => client.process.timers.after(100, resolve)),
  })

  const shown: Change[] = []
  const outcome: { error: unknown } = { error: null }
  const pump = async () => {
    for await (const change of watch) shown.push(change)
  }
  void pump().catch((error: unknown) => {
    outcome.error = error
  })
  return { watch, shown, outcome }
}

interface KeyChange {
  readonly seq: number
  readonly key: string
  readonly value: Uint8Array | null
}

const formatChange = ({ seq, key, value }: KeyChange) =>
  `${seq} ${key} ${value === null ? 'deleted' : Buffer.from(value).toString('hex')}`

function committedEntries({ observer }: SimCluster, chain = C0): Entry[] {
  const log = observer.chains.committed(chain)
  return Array.from({ length: log.last }, (_, i) => log.at(i + 1)).filter((entry) => entry !== null)
}

const committedWrites = (cluster: SimCluster, fromSeq = 1) =>
  committedEntries(cluster)
    .filter(({ seq }) => seq >= fromSeq)
    .flatMap(({ seq, writes }) => writes.map(({ key, value }) => formatChange({ seq, key, value })))

/** Returns the last change of each key that still exists. */
function stateAfter(changes: readonly KeyChange[]): Map<string, string> {
  const state = new Map<string, string>()
  for (const change of changes) {
    if (change.value === null) state.delete(change.key)
    else state.set(change.key, formatChange(change))
  }
  return state
}

/** Expects that no change of a key arrives twice or out of order. */
function expectOrderedPerKey(changes: readonly KeyChange[]): void {
  const lastSeqs = new Map<string, number>()
  for (const { key, seq } of changes) {
    expect(seq).toBeGreaterThan(lastSeqs.get(key) ?? 0)
    lastSeqs.set(key, seq)
  }
}

/** Drops all committed entries from memory, so that a watch must read them from the disk. */
function emptyLogsInMemory({ servers }: SimCluster): void {
  for (const { replicas } of servers) for (const { log } of replicas?.values() ?? []) log.trim(0)
}

/** A watch must show more changes than this, or the run has tested too little. */
const CHANGES_MIN = 100
/** A snapshot must have more keys than this, so that it needs several pages. */
const SNAPSHOT_KEYS_MIN = 5

test.each([21, 22, 23])(
  'a watch shows every committed write once and in order, through the death of each member (seed %i)',
  async (seed) => {
    const cluster = await startCluster(seed)
    const all = startWatch(cluster, { fromSeq: 1 })
    for (const position of [HEAD, MIDDLE, TAIL]) {
      await cluster.runForSeconds(1)
      const victim = cluster.members()[position] ?? expect.fail('the chain is too short')
      victim.crash()
      await cluster.runForSeconds(3)
      victim.boot()
      expect(await cluster.until(() => cluster.isWhole)).toBe(true)
    }
    await stopClientsAndRunFinalChecks(cluster)
    await cluster.runForSeconds(5)

    expect(cluster.failure).toBeNull()
    expect(all.outcome.error).toBeNull()
    expect(all.shown.length).toBeGreaterThan(CHANGES_MIN)
    expect(all.shown.map(formatChange)).toEqual(committedWrites(cluster))

    // A watch that begins at a later position receives the same changes from there on, including the entry at
    // that position.
    const fromSeq = all.shown[Math.floor(all.shown.length / 2)]?.seq ?? 1
    const rest = startWatch(cluster, { fromSeq })
    await cluster.runForSeconds(5)
    expect(rest.outcome.error).toBeNull()
    expect(rest.shown.map(formatChange)).toEqual(committedWrites(cluster, fromSeq))
  },
)

test('a snapshot during writes, and the changes after it, add up to the committed state', async () => {
  const cluster = await startCluster(/* seed */ 24, { clients: 6 })
  await cluster.runForSeconds(2)
  const { shown, outcome } = startWatch(cluster, { snapshot: true })
  await cluster.runForSeconds(2)
  await stopClientsAndRunFinalChecks(cluster)
  await cluster.runForSeconds(5)
  expect(outcome.error).toBeNull()
  expect(shown.filter(({ snapshot }) => snapshot).length).toBeGreaterThan(SNAPSHOT_KEYS_MIN)
  expectOrderedPerKey(shown)
  const committed = committedEntries(cluster).flatMap(({ seq, writes }) =>
    writes.map(({ key, value }) => ({ seq, key, value })),
  )
  expect(stateAfter(shown)).toEqual(stateAfter(committed))
})

test('a watch that has seen lost writes ends after a reset, and a new snapshot lacks them', async () => {
  const cluster = await startCluster(/* seed */ 27)
  const before = startWatch(cluster, { fromSeq: 1 })
  await cluster.runForSeconds(1)
  const fault = {
    type: 'override',
    chain: C0,
    survivor: TAIL,
    misses: 'crash',
    absentMs: 5_000,
    downMs: 10,
  } as const
  new Nemesis(createClusterFaults(cluster), NO_FAULTS).do({ kind: 'override', atMs: 0, fault })
  expect(await cluster.until(() => cluster.resets.length > 0 && cluster.isWhole)).toBe(true)
  const after = startWatch(cluster, { snapshot: true })
  await stopClientsAndRunFinalChecks(cluster)
  await cluster.runForSeconds(5)
  expect(cluster.failure).toBeNull()
  expect(before.outcome.error).toMatchObject({ code: 'POSITION_LOST' })
  const committed = committedEntries(cluster).flatMap((entry) =>
    entry.writes
      .filter(({ key }) => !isReservedKey(key))
      .map((write) => ({ ...write, seq: entryVersion(entry) })),
  )
  expect(stateAfter(after.shown)).toEqual(stateAfter(committed))
})

test('a watch from a trimmed position fails with POSITION_LOST, which suggests a snapshot', async () => {
  // The servers retain only 2 KB of entries in memory and on disk, so the first entry is soon trimmed.
  const cluster = await startCluster(/* seed */ 25, {
    retainedBytesMax: 2_000,
    segmentBytes: 1_024,
    retainedLogBytesMax: 2_048,
  })
  await cluster.runForSeconds(5)
  const { shown, outcome, watch } = startWatch(cluster, { fromSeq: 1 })
  await cluster.runForSeconds(1)
  expect(shown).toEqual([])
  expect(outcome.error).toMatchObject({
    code: 'POSITION_LOST',
    message: expect.stringContaining('snapshot: true'),
  })
  expect((await watch.next()).done).toBe(true)
})

test.each([
  { when: 'meanwhile', isFromDisk: false },
  { when: 'afterwards, from the disk', isFromDisk: true },
])(
  'while slots move back and forth, a watch shows every write once, in order for each key (watched $when)',
  async ({ isFromDisk }) => {
    // The servers retain few entries in memory, but all of them on disk.
    const onDisk = { retainedBytesMax: 20_000, segmentBytes: 4_096, retainedLogBytesMax: 2 ** 24 }
    const cluster = await startCluster(
      /* seed */ 26,
      { chains: 2, clients: 4, ...(isFromDisk && onDisk) },
      { slotsStay: false },
    )
    const watchAll = () => startWatch(cluster, { fromSeq: 1, chains: cluster.chains })
    const watchDuringMoves = isFromDisk ? null : watchAll()

    for (const to of ['c1', 'c0']) {
      cluster.operator.moveSlots(to, [[0, SLOT_COUNT - 1]])
      await cluster.runForSeconds(1)
      expect(await cluster.until(() => cluster.areSlotMovesDone)).toBe(true)
      if (to === 'c1') cluster.operator.raiseVersions() // the move back has versions of 16 digits
    }
    await stopClientsAndRunFinalChecks(cluster)

    if (isFromDisk) emptyLogsInMemory(cluster)
    const all = watchDuringMoves ?? watchAll()
    await cluster.runForSeconds(8)
    expect(cluster.failure).toBeNull()
    expect(all.outcome.error).toBeNull()
    expectOrderedPerKey(all.shown)
    expect(all.shown.some(({ seq }) => seq > 1e15)).toBe(true)

    // A watch shows neither the copies that a move makes, nor reserved keys. It reports a change's version as
    // its `seq`, and the two differ once a chain has received slots.
    const committed = cluster.chains.flatMap((chain) =>
      committedEntries(cluster, chain)
        .filter(({ copied }) => copied === undefined)
        .flatMap((entry) => entry.writes.map((write) => formatChange({ ...write, seq: entryVersion(entry) })))
        .filter((line) => !line.includes(RESERVED_KEYS_START)),
    )
    expect(all.shown.length).toBeGreaterThan(CHANGES_MIN)
    expect(all.shown.map(formatChange).sort()).toEqual(committed.sort())
  },
)
