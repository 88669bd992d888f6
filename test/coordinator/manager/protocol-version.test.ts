import { expect, test } from 'vitest'
import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import { newPlannerState } from '../../../coordinator/manager/view.ts'
import { FIRST_UPGRADABLE_PROTOCOL_VERSION } from '../../../protocol/versions.ts'
import { config, next, server, type ViewSketch, view } from './sketch.ts'

const [OLD, NEW] = [FIRST_UPGRADABLE_PROTOCOL_VERSION, FIRST_UPGRADABLE_PROTOCOL_VERSION + 1]
const servers = (...versions: number[]) =>
  versions.map((protocolVersion, i) => ({ ...server(`n${i + 1}`), protocolVersion }))
const whole = config(4, 'n1 n2 n3')
const raised = { ...whole, protocolVersion: NEW }

const proposed = (sketch: ViewSketch, protocolVersionMax = NEW) =>
  planClusterChanges(view(sketch), newPlannerState({ protocolVersionMax })).proposals.map(
    ({ config }) => config,
  )

test('a chain gets a new version once, when all servers and the manager have it', () => {
  expect(proposed({ servers: servers(NEW, NEW, NEW), chain: whole })).toEqual([{ ...raised, epoch: 5 }])
  expect(proposed({ servers: servers(NEW, NEW, NEW), chain: raised })).toEqual([])
  expect(proposed({ servers: servers(NEW, NEW, NEW), chain: whole }, OLD)).toEqual([])
})

test.each<[string, ViewSketch]>([
  ['a member is old', { servers: servers(NEW, NEW, OLD), chain: whole }],
  ['a spare is old', { servers: servers(NEW, NEW, NEW, OLD), chain: whole }],
  ['a member is away', { servers: servers(NEW, NEW), chain: config(4, 'n1 n2') }],
  ['the manager is new', { servers: servers(NEW, NEW, NEW), chain: whole, electedAtMs: 100_000 }],
])('a chain keeps its version while %s', (_, sketch) => {
  expect(proposed(sketch)).toEqual([])
})

test('an older server does not join a chain that uses the new version, and the version does not fall', () => {
  const chain = { ...config(4, 'n1 n2'), protocolVersion: NEW }
  expect(next({ servers: servers(NEW, NEW, OLD), chain })).toMatch(/^nothing: .*upgrade n3/)
  expect(proposed({ servers: servers(NEW, NEW, OLD, NEW), chain })).toMatchObject([
    { joining: { server: 'n4' }, protocolVersion: NEW },
  ])
})

test('a server from before the first version neither restarts a chain, nor gets a new one', () => {
  const back = server('n1', { incarnation: 2, holds: { c0: { epoch: 4, last: 9 } } })
  const chain = config(4, 'n1')
  expect(next({ servers: [back], chain })).not.toMatch(/^nothing/)
  expect(next({ servers: [{ ...back, protocolVersion: OLD - 1 }], chain })).toMatch(/^nothing: .*upgrade it/)
  expect(proposed({ servers: servers(OLD, OLD, OLD) })).toHaveLength(1)
  expect(proposed({ servers: servers(OLD - 1, OLD - 1, OLD - 1) })).toEqual([])
})
