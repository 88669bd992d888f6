import { expect, test } from 'vitest'
import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import { newPlannerState } from '../../../coordinator/manager/planner-state.ts'
import { asServerId } from '../../../protocol/ids.ts'
import { FIRST_UPGRADABLE_PROTOCOL_VERSION } from '../../../protocol/versions.ts'
import { config, planOnce, server, type ViewSketch, view } from './sketch.ts'

const [OLD, NEW] = [FIRST_UPGRADABLE_PROTOCOL_VERSION, FIRST_UPGRADABLE_PROTOCOL_VERSION + 1]
/** Registers n1, n2 and so on, with the protocol versions that they support. */
const servers = (...versions: number[]) =>
  versions.map((protocolVersion, i) => ({ ...server(`n${i + 1}`), protocolVersion }))
// `config` takes an epoch and the members. `planOnce` returns `<step>: <new members>` or `nothing: <reason>`.
const oldChain = config(4, 'n1 n2 n3')
const upgradedChain = { ...oldChain, protocolVersion: NEW }

const proposed = (sketch: ViewSketch) =>
  planClusterChanges(view(sketch), newPlannerState()).proposals.map(({ config }) => config)
/** The cluster's option after `catenary upgrade finish`. A configuration has a field of the same name. */
const upgradeFinished = { protocolVersion: NEW }

test('a chain changes to the new version only once, and only after the operator has finished the upgrade', () => {
  const upgraded = servers(NEW, NEW, NEW)
  expect(proposed({ servers: upgraded, chain: oldChain })).toEqual([])
  expect(proposed({ servers: upgraded, chain: oldChain, ...upgradeFinished })).toEqual([
    { ...upgradedChain, epoch: 5 },
  ])
  expect(proposed({ servers: upgraded, chain: upgradedChain, ...upgradeFinished })).toEqual([])
})

test('a chain keeps its version while a member is old, but not because a spare is', () => {
  expect(proposed({ servers: servers(NEW, NEW, OLD), chain: oldChain, ...upgradeFinished })).toEqual([])
  expect(proposed({ servers: servers(NEW, NEW, NEW, OLD), chain: oldChain, ...upgradeFinished })).toEqual([
    { ...upgradedChain, epoch: 5 },
  ])
})

test('a new chain begins with the version of its cluster, on servers that have it', () => {
  // A configuration without the field has the version `OLD`.
  expect(proposed({ servers: servers(NEW, NEW, NEW) })).toEqual([config(1, 'n1 n2 n3')])
  expect(proposed({ servers: servers(NEW, NEW, NEW), ...upgradeFinished })).toMatchObject([upgradeFinished])
  expect(proposed({ servers: servers(NEW, NEW, OLD), ...upgradeFinished })).toEqual([])
})

test('a reset keeps the version, and needs a server that has it', () => {
  const reset = { server: asServerId('n1'), incarnation: null }
  const sketch = { chain: { ...config(4, 'n2 n3'), ...upgradeFinished }, reset, ...upgradeFinished }
  expect(proposed({ servers: servers(NEW), ...sketch })).toMatchObject([upgradeFinished])
  expect(proposed({ servers: servers(OLD), ...sketch })).toEqual([])
})

test('an older server does not join a chain that uses the new version, and the version does not fall', () => {
  const chain = { ...config(4, 'n1 n2'), protocolVersion: NEW }
  expect(planOnce({ servers: servers(NEW, NEW, OLD), chain })).toMatch(/^nothing: .*upgrade n3/)
  expect(proposed({ servers: servers(NEW, NEW, OLD, NEW), chain })).toMatchObject([
    { joining: { server: 'n4' }, protocolVersion: NEW },
  ])
})

test('a server older than the first upgradable version neither restores a chain nor gets a new one', () => {
  const restarted = server('n1', { incarnation: 2, holds: { c0: { epoch: 4, last: 9 } } })
  const chain = config(4, 'n1')
  expect(planOnce({ servers: [restarted], chain })).toBe('return: n1@2')
  expect(planOnce({ servers: [{ ...restarted, protocolVersion: OLD - 1 }], chain })).toMatch(
    /^nothing: .*upgrade it/,
  )
  expect(proposed({ servers: servers(OLD, OLD, OLD) })).toHaveLength(1)
  expect(proposed({ servers: servers(OLD - 1, OLD - 1, OLD - 1) })).toEqual([])
})
