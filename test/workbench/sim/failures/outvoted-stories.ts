/**
 * One member of three has wrong rows, and a scrub finds them while clients go on (docs/internals/scrub.md).
 * damaged-rows.full.test.ts runs these stories, and the mutants of workbench/sim/broken/scrub-rules.ts must
 * fail them.
 */
import assert from 'node:assert/strict'
import type { OperationResult } from '../../../../client/core/events.ts'
import type { ReadCommand, WriteCommand } from '../../../../protocol/commands.ts'
import { asChainId, asKey, asMillis, type Key } from '../../../../protocol/ids.ts'
import { SLOT_COUNT, slotOfKey } from '../../../../protocol/slots.ts'
import type { SimClient } from '../../../../workbench/sim/client/sim-client.ts'
import { SimCluster } from '../../../../workbench/sim/cluster.ts'
import { FAULT_FREE_ENVIRONMENT } from '../../../../workbench/sim/cluster-shape.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'
import type { SimDataServer } from '../../../../workbench/sim/server/sim-data-server.ts'

const C0 = asChainId('c0')
const KEY_COUNT = 160
/** The keys are so long that the scrub lists only 33 of them, and keeps the others as ranges. */
const keyAt = (i: number) => asKey(`{a}${1000 + i}`.padEnd(1000, '.'))
const SLOT = { type: 'slot', slot: slotOfKey(keyAt(0)) } as const
/** Each key with an even number has this value, or a higher one after increments. The others are absent. */
const VALUE = 100
const TIMEOUT_MS = 3000
const POLL_S = 0.1
/** With this latency, the scrub takes seconds, and a slot move does not end before it has found a row. */
const LATENCY_US = [3000, 4000] as const

export interface Trial {
  readonly seed?: number
  /** The place of the bad member in its chain. */
  readonly position: number
  /** How many rows are wrong. They are missing, extra and changed in turn. */
  readonly wrongRows: number
  /** Whether the keys are moving to a second chain when the scrub begins. */
  readonly movesSlots?: boolean
  /** Runs once, when the first wrong row has been found. */
  readonly disturb?: (cluster: SimCluster, bad: SimDataServer) => void
  /** Default: 3. */
  readonly servers?: number
}

const numberIn = (found: { value: Uint8Array } | null | undefined): number | null =>
  found ? Number(new TextDecoder().decode(found.value)) : null

/**
 * Runs a scrub until the bad member is rebuilt. A plain client, one with a cache and one with a mirror read
 * all the time, and a key is incremented as soon as the bad member refuses it.
 *
 * @returns the errors and the wrong answers, and how long the bad member stayed the head once it was found.
 */
export async function outvote({ seed = 1, position, wrongRows, movesSlots, disturb, servers = 3 }: Trial) {
  const chains = movesSlots ? 2 : 1
  const shape = { coordinators: 1, servers, chains, clients: 3, znodeClients: 0, mirroringClients: 1 }
  const cluster = new SimCluster({
    rng: new Rng(seed),
    shape: { ...shape, cachingClients: 2 / 3, plainClients: 0, mirroredPrefix: asKey('{a}') },
    environment: { ...FAULT_FREE_ENVIRONMENT, latencyUs: LATENCY_US },
    slotsStay: false,
  })
  const waitUntil = async (what: string, holds: () => boolean) =>
    assert.ok(await cluster.until(holds, 60), cluster.failure?.what ?? `timed out waiting for: ${what}`)
  const problems: string[] = []
  let openCount = 0
  const submit = (client: SimClient, operation: object, done = (_: OperationResult) => {}) => {
    const request = { destination: SLOT, timeoutMs: TIMEOUT_MS, bytes: 0, ...operation }
    openCount++
    const end =
      <Outcome>(handle: (outcome: Outcome) => void) =>
      (outcome: Outcome) => {
        openCount--
        handle(outcome)
      }
    client.process.run(() =>
      client.submit(request as Parameters<SimClient['submit']>[0], {
        done: end(done),
        failed: end(({ code }) => problems.push(code)),
      }),
    )
  }
  const read = (client: SimClient, command: ReadCommand, done?: (result: OperationResult) => void) =>
    submit(client, { type: 'read', command, consistency: { type: 'strong' }, policy: 'spread' }, done)
  const writer = cluster.clients[0] ?? assert.fail()
  const write = (command: WriteCommand, done?: (result: OperationResult) => void) =>
    submit(writer, { type: 'write', command }, done)

  cluster.boot()
  await waitUntil('the chains begin', () => cluster.isWhole)
  for (const client of cluster.clients) client.boot()
  for (let i = 0; i < KEY_COUNT; i += 2) write({ type: 'increment', key: keyAt(i), by: VALUE })
  await waitUntil('the keys are written', () => openCount === 0)
  await cluster.runForSeconds(2)

  const ownerOfKeys = () =>
    cluster.chains.find((chain) =>
      cluster
        .members(chain)[0]
        ?.stores.get(chain)
        ?.get(keyAt(KEY_COUNT - 2)),
    ) ?? C0
  const chain = ownerOfKeys()
  const bad = cluster.members(chain)[position] ?? assert.fail()
  const store = bad.stores.get(chain) ?? assert.fail()
  const wrongRow = { value: new TextEncoder().encode('1'), expiresAtWallMs: asMillis(0) }
  const unfound = new Map<Key, number | null>()
  store.wasTamperedWith = true
  for (let i = 0; i < wrongRows; i++) {
    const isExtra = i % 3 === 1
    const key = keyAt(2 * i + Number(isExtra))
    const { version } = store.get(keyAt(2 * i)) ?? assert.fail()
    if (i % 3 === 0) store.deleteSnapshotItem(key)
    else store.putSnapshotItem({ ...wrongRow, key, version })
    unfound.set(key, isExtra ? null : VALUE)
  }
  store.seal()
  store.flushSealed() // so that no crash undoes the wrong rows
  if (movesSlots) {
    Object.assign(bad.replicas?.get(chain)?.limits ?? {}, { snapshotPageBytes: 2000 })
    cluster.operator.moveSlots(cluster.chains.find((other) => other !== chain) ?? C0, [[0, SLOT_COUNT - 1]])
    for (let i = 0; i < 5000 && !cluster.config(chain)?.moving; i++) await cluster.runForSeconds(0.001)
  }

  /** The keys that were found, with the values that they must have. */
  const found = new Map<Key, number | null>()
  const check = (key: Key, value: number | null) => {
    const expected = found.get(key) ?? null
    const isRight = expected === null ? value === null : value !== null && value >= expected
    if (!isRight) problems.push(`${key.slice(0, 7)} is ${value}`)
  }
  let secondsAsHead = 0
  const isRepaired = () => bad.server?.damage.status.repairs === 1 && cluster.isWhole
  for (let poll = 0; !isRepaired(); poll++) {
    assert.ok(poll < 60 / POLL_S && cluster.failure === null, cluster.failure?.what ?? 'nobody is rebuilt')
    for (const client of cluster.clients) {
      const key = [...found.keys()][cluster.rng.below(Math.max(found.size, 1))]
      // A read of two keys syncs the mirror.
      const keys = key === undefined ? [keyAt(2)] : [key, keyAt(KEY_COUNT - 2)].slice(0, 1 + (poll % 2))
      read(client, { type: 'get', keys }, (result) => {
        if (key !== undefined && result.type === 'values') check(key, numberIn(result.values[0]))
      })
    }
    // A scan of a chain fails when its slots move. The client library would then scan the other chain.
    if (!movesSlots) read(writer, { type: 'scan', prefix: asKey('{a}'), after: null, limit: KEY_COUNT })
    for (const [key, value] of unfound) {
      if (!bad.replicas?.get(chain)?.store.refusalOf(key)) continue
      if (found.size === 0) disturb?.(cluster, bad)
      unfound.delete(key)
      found.set(key, value)
      if (value !== null && found.size % 4 === 1)
        write({ type: 'increment', key, by: 1 }, (result) => {
          if (result.type === 'written') check(key, Number(result.number))
        })
    }
    if (found.size > 0 && cluster.members(chain)[0] === bad) secondsAsHead += POLL_S
    for (const { server } of cluster.servers) if (server !== null) server.scrubs.order = 'now'
    await cluster.runForSeconds(POLL_S)
  }
  await waitUntil('all is answered', () => openCount === 0 && (!movesSlots || ownerOfKeys() !== chain))
  for (const [key, value] of unfound) found.set(key, value)
  for (const key of found.keys())
    for (const client of cluster.clients)
      read(client, { type: 'get', keys: [key] }, (result) => {
        if (result.type === 'values') check(key, numberIn(result.values[0]))
      })
  await waitUntil('the last reads are answered', () => openCount === 0)
  return { problems, secondsAsHead }
}

async function expectNoProblem(trial: Trial): Promise<void> {
  const { problems, secondsAsHead } = await outvote(trial)
  assert.deepEqual(problems, [])
  assert.ok(secondsAsHead < 1, `the outvoted member stayed the head for ${secondsAsHead} s`)
}

export const OUTVOTED_STORIES: Readonly<Record<string, () => Promise<void>>> = {
  'MajorityServes: clients go on while the middle member is outvoted in many keys': () =>
    expectNoProblem({ position: 1, wrongRows: 70 }),
  'an outvoted head hands its role over, and computes no write from its rows': () =>
    expectNoProblem({ position: 0, wrongRows: 70 }),
  'an outvoted head does not wait for a slot move, which copies no wrong row': () =>
    expectNoProblem({ position: 0, wrongRows: 70, movesSlots: true }),
  'a spare that joins behind an outvoted tail copies no wrong row': () =>
    expectNoProblem({
      position: 2,
      wrongRows: 70,
      servers: 4,
      disturb: (cluster) => cluster.operator.scale(4),
    }),
}
