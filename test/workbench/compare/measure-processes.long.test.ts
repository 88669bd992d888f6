/**
 * Runs short experiments on real processes. A slice is one measurement of one protocol. The control measures
 * the first protocol again, and is marked with a star: `craq*`.
 */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../../client/connect.ts'
import { startLocalCluster } from '../../../server/node/local/local-cluster.ts'
import type { ExperimentDescription } from '../../../workbench/compare/description/description.ts'
import { buildExperiment } from '../../../workbench/compare/description/experiment.ts'
import {
  adaptExperimentToExistingCluster,
  type ExistingClusterOptions,
} from '../../../workbench/compare/measure/existing-cluster.ts'
import { measureExperiment } from '../../../workbench/compare/measure/measure.ts'
import { buildOutputPath } from '../../../workbench/compare/systems/built-files.ts'
import { keptResults, sideOf } from './kept-results.ts'

const SHORT = { starts: 1, rounds: 1, warmUp: 0.5, records: 100 }
const TIMEOUT_MS = 180_000

function temporaryFolder(): string {
  const directory = mkdtempSync(join(tmpdir(), 'measure-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  return directory
}

/**
 * Measures an experiment, on an existing `cluster` if one is given, and returns its slices. Checks that it
 * reports no problem and leaves no file behind.
 */
async function run(description: ExperimentDescription, cluster: ExistingClusterOptions | null = null) {
  const directory = temporaryFolder()
  const { recorder, slices, problems } = keptResults()
  await measureExperiment(buildExperiment(description), {
    directory,
    recorder,
    signal: new AbortController().signal,
    cluster,
  })
  expect(problems).toEqual([])
  expect(readdirSync(directory)).toEqual([])
  return slices
}

test('a distant replica delays writes, and a killed replica is removed from the chain', {
  timeout: TIMEOUT_MS,
}, async () => {
  const cases = [{ name: 'far' }, { name: 'killed', kill: ['n2@250ms'], seconds: 5 }]
  const description = {
    ...SHORT,
    protocols: ['craq'],
    replicas: 3,
    reads: 50,
    rate: 200,
    link: ['n3=20ms'],
    cases,
  }
  const slices = await run(description)
  // Each case is a point with two slices: one of the protocol, and one of the control that repeats it.
  const [far, killed] = [0, 1]
  const slicesAt = (wanted: number) => slices.filter(({ point }) => point === wanted)
  expect(slices.map(({ point }) => point)).toEqual([far, killed, far, killed])
  for (const { writes, cpuUs, coordinatorCpuUs, relayCpuShare } of slicesAt(far)) {
    // A write travels 20 ms to the tail n3, and its answer travels 20 ms back.
    expect(writes?.p50Us).toBeGreaterThan(40_000)
    // The CPU time is recorded for the relay that delays the links, for each replica and for the coordinator.
    expect(relayCpuShare).toBeDefined()
    expect(cpuUs).toHaveLength(3)
    expect(coordinatorCpuUs).toBeGreaterThan(0)
  }
  for (const { timeline, events } of slicesAt(killed)) {
    // The 5 seconds are divided into intervals of 250 ms.
    expect(timeline).toHaveLength(20)
    expect(events.at(-1)?.what).toContain('the members were n1, n3,')
  }
})

test('a slow disk delays the writes of a chain', {
  timeout: TIMEOUT_MS,
}, async () => {
  const slices = await run({ ...SHORT, protocols: ['craq'], reads: 50, rate: 200, disk: ['n2=200ms'] })
  expect(slices.map(sideOf)).toEqual(['craq', 'craq*'])
  for (const { writes, dirtyShare } of slices) {
    expect(writes?.p50Us).toBeGreaterThan(200_000)
    expect(dirtyShare, 'some reads meet a write that waits for the disk').toBeGreaterThan(0)
  }
})

test('five Raft groups get five leaders', { timeout: TIMEOUT_MS }, async () => {
  // The experiment reports a problem if the leaders are not spread over the servers, and `run` then fails.
  const slices = await run({ ...SHORT, protocols: ['raft-lease'], replicas: 5, chains: 5, rate: 200 })
  expect(slices, 'the protocol and the control were measured').toHaveLength(2)
})

test('an existing cluster is measured unchanged, and the keys of the load are deleted afterwards', {
  timeout: TIMEOUT_MS,
}, async () => {
  const shape = {
    coordinators: 1,
    servers: 2,
    replication: 2,
    protocol: 'chain',
    durability: 'memory',
  } as const
  const running = await startLocalCluster({
    directory: temporaryFolder(),
    entry: buildOutputPath('cli/main.js'),
    ...shape,
  })
  onTestFinished(() => running.kill())
  const cluster = { servers: running.clientServers }
  const client = await connect(cluster)
  onTestFinished(() => client.close())
  await client.put('mine', 'stays')

  // Settings that would have to change the cluster are refused, with a message that names the setting.
  for (const unsupportedSetting of [
    { replicas: 3 },
    { protocols: ['raft'] },
    { kill: ['n1@1s'] },
    { cpu: 10 },
  ])
    await expect(adaptExperimentToExistingCluster(cluster, unsupportedSetting)).rejects.toThrow(
      `${Object.keys(unsupportedSetting)[0]}: `,
    )

  // The experiment takes its shape from the cluster.
  const description = await adaptExperimentToExistingCluster(cluster, { ...SHORT, ycsb: 'E', values: 10 })
  expect(description).toMatchObject({ protocols: ['chain'], replicas: 2, chains: 1, durability: 'memory' })
  const slices = await run(description, cluster)
  expect(slices.map(sideOf)).toEqual(['chain', 'chain*'])
  expect(slices.every(({ perSecond, errors }) => perSecond > 0 && errors === 0)).toBe(true)

  // Only the key that was there before is left.
  const keys: string[] = []
  for await (const { key } of client.scan()) keys.push(String(key))
  expect(keys).toEqual(['mine'])
})
