import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { ClusterOptions } from '../../../protocol/cluster.ts'
import { asChainId, asEpoch, asIncarnation, asServerId } from '../../../protocol/ids.ts'
import { SavedClusterState } from '../../../server/data/membership/saved-cluster-state.ts'
import { nodeStorage } from '../../../storage/files/node-storage.ts'

const OPTIONS: ClusterOptions = {
  clusterId: 'blue',
  chainCount: 2,
  replicationFactor: 3,
  durability: 'interval',
  replication: 'craq',
  sessionTimeoutMs: 2000,
}

const config = (chain: string, { epoch }: { epoch: number }): ChainConfig => ({
  chain: asChainId(chain),
  epoch: asEpoch(epoch),
  members: [{ server: asServerId('n1'), incarnation: asIncarnation(7), serving: true, leaving: false }],
  joining: null,
  slots: [[0, 16_383]],
})

let directory = ''
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'catenary-saved-state-'))
})
afterEach(() => rmSync(directory, { recursive: true, force: true }))

/** Reads the saved state from the directory, as a starting server does. */
const load = () => new SavedClusterState(nodeStorage, directory)

/** Saves a configuration, and checks that a restarted server would know it. */
async function save(saved: ChainConfig): Promise<void> {
  await new Promise<void>((stored) => load().learn(saved, stored))
  expect(load().configurations).toEqual([saved])
}

test('a restarted server remembers the options of its cluster and the newest configuration of each chain', async () => {
  const first = load()
  expect(first.options).toBeNull()
  expect(first.configurations).toEqual([])
  first.learnOptions(OPTIONS)
  first.learn(config('c0', { epoch: 4 }))
  first.learn(config('c1', { epoch: 1 }))
  first.learn(config('c0', { epoch: 3 })) // this one is outdated
  await first.flush()

  const restarted = load()
  expect(restarted.options).toEqual(OPTIONS)
  expect([...restarted.configurations].sort((a, b) => (a.chain < b.chain ? -1 : 1))).toEqual([
    config('c0', { epoch: 4 }),
    config('c1', { epoch: 1 }),
  ])
})

test('short and long configurations replace each other', async () => {
  const savedState = load()
  const ranges = (count: number) => Array.from({ length: count }, (_, i) => [2 * i, 2 * i] as const)
  // A configuration with up to 46 slot ranges fits into one disk sector, and can be overwritten in place. One
  // with 48 or more needs a new file. The counts change between both kinds, in both directions.
  for (const [index, rangeCount] of [1, 30, 2, 46, 48, 46, 500, 3, 0].entries()) {
    const next = { ...config('c0', { epoch: index + 1 }), slots: ranges(rangeCount) }
    savedState.learn(next)
    await savedState.flush()
    expect(load().configurations).toEqual([next])
  }
})

test('a saved configuration is ignored if one digit in its file has changed', async () => {
  await save(config('c0', { epoch: 4 }))
  const file = join(directory, 'configurations', 'c0.json')
  writeFileSync(file, readFileSync(file, 'utf8').replace('"epoch":4', '"epoch":6'))
  expect(load().configurations).toEqual([])
})

test('unreadable saved state is ignored, and is learned again', async () => {
  await save(config('c0', { epoch: 4 }))
  // The configuration is cut short, and the file of the options is not JSON.
  writeFileSync(join(directory, 'configurations', 'c0.json'), '{"chain":"c0","ep')
  writeFileSync(join(directory, 'cluster.json'), 'x')
  const savedState = load()
  expect(savedState.options).toBeNull()
  expect(savedState.configurations).toEqual([])
  savedState.learn(config('c0', { epoch: 5 }))
  await savedState.flush()
  expect(load().configurations).toEqual([config('c0', { epoch: 5 })])
})
