/**
 * Measures how much a snapshot of a large tree delays a coordinator's clients, and how long a restart from
 * that snapshot takes. It uses one coordinator with 100,000 znodes of 100 bytes. A client sends one setData
 * after another while snapshots are taken.
 *
 *     npm run bench snapshot -- [znodes]
 */
import { createHash } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { pino } from 'pino'
import { coordinator } from '../../client/coordinator/client.ts'
import { retryUntilResult } from '../../compare/retry.ts'
import { startCoordinator } from '../../coordinator/process/coordinator.ts'
import { OPEN_ACL } from '../../coordinator/znodes/acl.ts'
import { applyCommandToTree } from '../../coordinator/znodes/apply.ts'
import { IncrementalSnapshot } from '../../coordinator/znodes/incremental-snapshot.ts'
import { encodeTreeSnapshot } from '../../coordinator/znodes/snapshot.ts'
import { newTreeWithBuiltInZnodes, type ZnodeTree } from '../../coordinator/znodes/tree.ts'
import { openDataDirectory } from '../../storage/directory/data-directory.ts'

const DATA = 'x'.repeat(100)
const PER_PARENT = 1000
const OUTSTANDING = 500
const SNAPSHOT_ENTRIES = 10_000

const ms = (value: number): string => `${value.toFixed(1)} ms`
const pathOf = (n: number): string => `/p${Math.floor(n / PER_PARENT)}/n${n % PER_PARENT}`

function timed(work: () => unknown): number {
  const begun = performance.now()
  work()
  return performance.now() - begun
}

function treeOf(count: number): ZnodeTree {
  const tree = newTreeWithBuiltInZnodes()
  const owner = { member: 1, connection: 1 }
  const entry = { timeWallMs: 1, owner, identities: null }
  const create = { type: 'create-session', timeoutMs: 1000 } as const
  const { opened } = applyCommandToTree(tree, 1, { ...entry, session: 0n, order: 0, op: create })
  const data = new TextEncoder().encode(DATA)
  for (let n = 0, order = 0; n < count; n++) {
    const paths = n % PER_PARENT === 0 ? [`/p${n / PER_PARENT}`, pathOf(n)] : [pathOf(n)]
    for (const path of paths) {
      order += 1
      const op = { type: 'create', path, data, acl: OPEN_ACL, flags: 0 } as const
      applyCommandToTree(tree, tree.zxid + 1, { ...entry, session: opened, order, op })
    }
  }
  return tree
}

/** Measures the core alone: a snapshot taken in one piece, and a snapshot taken in slices. */
function measureCore(count: number): void {
  const tree = treeOf(count)
  encodeTreeSnapshot(tree) // warm-up
  const wholeMs = timed(() => createHash('sha256').update(encodeTreeSnapshot(tree)).digest())
  const warm = new IncrementalSnapshot(tree)
  while (warm.next() !== null);
  let walk = warm
  const beginMs = timed(() => {
    walk = new IncrementalSnapshot(tree)
  })
  const slices: number[] = []
  for (let more = true; more; )
    slices.push(
      timed(() => {
        more = walk.next() !== null
      }),
    )
  console.log(`all at once: one pause of ${ms(wholeMs)}`)
  console.log(
    `in slices: begins in ${ms(beginMs)}, the longest of ${slices.length} takes ${ms(Math.max(...slices))}`,
  )
}

/** Starts the member from the data in its directory, and waits until it serves. */
async function start(path: string, snapshotEntries: number) {
  const begun = performance.now()
  const id = 'coordinator-1'
  const data = openDataDirectory({ path, kind: 'coordinator', id })
  const members = [{ id, host: '127.0.0.1', peerPort: 0, clientPort: 0 }]
  const logger = pino({ level: 'silent' })
  const member = await startCoordinator({ id, members, clusterName: 'bench', data, logger, snapshotEntries })
  const client = coordinator({ servers: `127.0.0.1:${member.clientAddress.port}` })
  await retryUntilResult('the member does not serve', 60_000, () => client.sync('/').then(() => true))
  console.log(`serves after ${ms(performance.now() - begun)}, ${member.status().znodes} znodes`)
  const stop = async () => {
    await client.close()
    await member.stop()
    data.close()
  }
  return { member, client, stop }
}

async function inBatches(
  size: number,
  count: number,
  work: (n: number) => Promise<unknown>,
): Promise<number> {
  let longestMs = 0
  for (let from = 0; from < count; from += size) {
    const sent = performance.now()
    await Promise.all(Array.from({ length: Math.min(size, count - from) }, (_, n) => work(from + n)))
    longestMs = Math.max(longestMs, performance.now() - sent)
  }
  return longestMs
}

/** Measures a running member with and without snapshots: its longest stall, and its slowest write. */
async function measureMember(path: string, count: number): Promise<void> {
  let running = await start(path, Number.MAX_SAFE_INTEGER)
  const { client } = running
  await inBatches(OUTSTANDING, Math.ceil(count / PER_PARENT), (n) => client.create(`/p${n}`, null))
  await inBatches(OUTSTANDING, count, (n) => client.create(pathOf(n), DATA))
  for (const entries of [Number.MAX_SAFE_INTEGER, SNAPSHOT_ENTRIES]) {
    await running.stop()
    running = await start(path, entries)
    const write = (n: number) => running.client.setData(pathOf(n % count), DATA)
    // Warm-up: the JIT compiles the code, and the member takes its first snapshot.
    await inBatches(OUTSTANDING, 2000, write)
    const delay = monitorEventLoopDelay({ resolution: 1 })
    delay.enable()
    const longestMs = await inBatches(10, 20_000, write)
    delay.disable()
    const what = entries === SNAPSHOT_ENTRIES ? 'with snapshots' : 'without snapshots'
    const last = running.member.status().snapshotIndex
    console.log(
      `${what} (last at ${last}): longest iteration ${ms(delay.max / 1e6)}, longest write ${ms(longestMs)}`,
    )
  }
  await running.stop()
  running = await start(path, SNAPSHOT_ENTRIES) // measures a restart from a snapshot
  await running.stop()
}

const count = Number(process.argv[2] ?? 100_000)
measureCore(count)
const path = mkdtempSync(join(tmpdir(), 'catenary-snapshot-'))
try {
  await measureMember(path, count)
} finally {
  rmSync(path, { recursive: true, force: true })
}
