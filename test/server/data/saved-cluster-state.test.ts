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

const config = (chain: string, epoch: number): ChainConfig => ({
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

/** Saves a configuration, and checks that a restarted server would know it. */
async function save(saved: ChainConfig): Promise<void> {
  await new Promise<void>((stored) => new SavedClusterState(nodeStorage, directory).learn(saved, stored))
  expect(new SavedClusterState(nodeStorage, directory).configurations).toEqual([saved])
}

test('a restarted server remembers the options of its cluster and the newest configuration of each chain', async () => {
  const first = new SavedClusterState(nodeStorage, directory)
  expect(first.options).toBeNull()
  expect(first.configurations).toEqual([])
  first.learnOptions(OPTIONS)
  first.learn(config('c0', 4))
  first.learn(config('c1', 1))
  first.learn(config('c0', 3))
  await first.flush()
  const next = new SavedClusterState(nodeStorage, directory)
  expect(next.options).toEqual(OPTIONS)
  expect([...next.configurations].sort((a, b) => (a.chain < b.chain ? -1 : 1))).toEqual([
    config('c0', 4),
    config('c1', 1),
  ])
})

test('short and long configurations replace each other', async () => {
  const savedState = new SavedClusterState(nodeStorage, directory)
  const ranges = (count: number) => Array.from({ length: count }, (_, i) => [2 * i, 2 * i] as const)
  // The sizes lie on both sides of a limit: a configuration of up to 49 slot ranges fits into one disk
  // sector, and is overwritten in place.
  for (const [epoch, count] of [1, 30, 2, 49, 50, 49, 500, 3, 0].entries()) {
    const next = { ...config('c0', epoch + 1), slots: ranges(count) }
    savedState.learn(next)
    await savedState.flush()
    expect(new SavedClusterState(nodeStorage, directory).configurations).toEqual([next])
  }
})

test('a saved configuration is ignored if one digit in its file has changed', async () => {
  await save(config('c0', 4))
  const file = join(directory, 'configurations', 'c0.json')
  writeFileSync(file, readFileSync(file, 'utf8').replace('"epoch":4', '"epoch":6'))
  expect(new SavedClusterState(nodeStorage, directory).configurations).toEqual([])
})

test('unreadable saved state is ignored, and is learned again', async () => {
  await save(config('c0', 4))
  writeFileSync(join(directory, 'configurations', 'c0.json'), '{"chain":"c0","ep')
  writeFileSync(join(directory, 'cluster.json'), 'x')
  const savedState = new SavedClusterState(nodeStorage, directory)
  expect(savedState.options).toBeNull()
  expect(savedState.configurations).toEqual([])
  savedState.learn(config('c0', 5))
  await savedState.flush()
  expect(new SavedClusterState(nodeStorage, directory).configurations).toEqual([config('c0', 5)])
})
