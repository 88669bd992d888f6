/**
 * Tests how the planner treats protocol versions during an upgrade. "Version" means only that here.
 *
 * - `config(epoch, members)` lists the members from head to tail. A chain wants three of them.
 * - `planOnce` returns `<step>: <new members>` or `nothing: <reason>`. `n1@2` is n1 after a restart.
 */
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
/** A configuration without the field `protocolVersion` has the version `OLD`. */
const oldChain = { ...config(4, 'n1 n2 n3'), needsTwoCopies: true as const }
const upgradedChain = { ...oldChain, protocolVersion: NEW }

/** Returns the configurations that the planner proposes. */
const proposed = (sketch: ViewSketch) =>
  planClusterChanges(view(sketch), newPlannerState()).proposals.map(({ config }) => config)
/** The cluster's option after `catenary upgrade finish`. Before that, the cluster has the version `OLD`. */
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
  expect(proposed({ servers: servers(NEW, NEW, NEW) })).toEqual([{ ...oldChain, epoch: 1 }])
  expect(proposed({ servers: servers(NEW, NEW, NEW), ...upgradeFinished })).toMatchObject([
    { protocolVersion: NEW },
  ])
  expect(proposed({ servers: servers(NEW, NEW, OLD), ...upgradeFinished })).toEqual([])
})

test('a reset keeps the version, and needs a server that has it', () => {
  // The members n2 and n3 are lost, and an operator orders a reset to n1.
  const reset = { server: asServerId('n1'), incarnation: null }
  const sketch = { chain: { ...config(4, 'n2 n3'), protocolVersion: NEW }, reset, ...upgradeFinished }
  expect(proposed({ servers: servers(NEW), ...sketch })).toMatchObject([{ protocolVersion: NEW }])
  expect(proposed({ servers: servers(OLD), ...sketch })).toEqual([])
})

test('an older server does not join a chain that uses the new version, and the version does not fall', () => {
  // The cluster's option still has the version `OLD`.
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
