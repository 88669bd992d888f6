/** The parsers of the cluster's znodes return null for invalid content, and do not throw. */
import { describe, expect, test } from 'vitest'
import { asChainId } from '../../../../protocol/ids.ts'
import { SLOT_COUNT } from '../../../../protocol/slots.ts'
import {
  chainConfigFromJson,
  clusterOptionsFromJson,
  serverRegistrationFromJson,
} from '../../../../runtime/cluster-znodes.ts'

/** A parser that recurses would overflow its stack on this. */
const DEEP = '['.repeat(900_000)
const GARBAGE = ['', '{', 'null', '7', '[]', '"text"', '{}', DEEP, `{"a":${DEEP}`, '\0\xff']

test.each(GARBAGE.map((text) => [text.slice(0, 10), text]))(
  'a malformed znode is parsed as null: %s',
  (_, text) => {
    expect(serverRegistrationFromJson(text)).toBeNull()
    expect(clusterOptionsFromJson(text)).toBeNull()
    expect(chainConfigFromJson(asChainId('c0'), text)).toBeNull()
  },
)

describe('a registration', () => {
  const valid = {
    server: 'n1',
    incarnation: 5,
    host: '127.0.0.1',
    port: 7001,
    httpPort: 8001,
    zone: '',
    dataId: 'd',
  }
  const parseWith = (overrides: object) =>
    serverRegistrationFromJson(JSON.stringify({ ...valid, ...overrides }))

  test('must have a valid name, address and incarnation', () => {
    expect(parseWith({})).toMatchObject({ ...valid, holds: {}, draining: false })
    for (const server of ['', 'a b', 'a/b', '../n1', 'x'.repeat(65), 7, null])
      expect(parseWith({ server })).toBeNull()
    for (const port of [-1, 65_536, 1.5, '7001', null]) expect(parseWith({ port })).toBeNull()
    for (const host of ['', 7, null]) expect(parseWith({ host })).toBeNull()
    for (const incarnation of [-1, 1e300, '5']) expect(parseWith({ incarnation })).toBeNull()
  })

  test('keeps only well-formed claims to hold data', () => {
    // `holds` says, for each chain, how much of it the server has on its disk. Only c0 is well-formed here.
    const held = { epoch: 3, last: 9, commit: 8 }
    const claims = { c0: held, c1: null, c2: {}, c3: { ...held, epoch: -1 }, c4: { ...held, last: 'nine' } }
    expect(parseWith({ holds: claims })?.holds).toEqual({ c0: held })
    for (const holds of [null, 7, 'all', []]) expect(parseWith({ holds })?.holds).toEqual({})
  })
})

describe('a configuration', () => {
  const member = { server: 'n1', incarnation: 1, serving: true, leaving: false }
  const valid = { chain: 'c0', epoch: 1, members: [member], joining: null, slots: [[0, SLOT_COUNT - 1]] }
  const parseWith = (overrides: object) =>
    chainConfigFromJson(asChainId('c0'), JSON.stringify({ ...valid, ...overrides }))

  test('must name the chain of its znode, and a valid epoch', () => {
    expect(parseWith({})).toEqual(valid)
    for (const chain of ['c1', '../c0', '', 7]) expect(parseWith({ chain })).toBeNull()
    for (const epoch of [-1, 1.5, 1e300, '1']) expect(parseWith({ epoch })).toBeNull()
  })

  test('must have distinct, valid members, of which one serves', () => {
    for (const members of [
      [],
      [{ ...member, serving: false }],
      [member, member],
      [{ ...member, server: '/' }],
      7,
    ])
      expect(parseWith({ members })).toBeNull()
  })

  test('must have valid ranges of slots', () => {
    for (const slots of [[[0, SLOT_COUNT]], [[5, 4]], [[-1, 4]], [['a', 4]], 'all'])
      expect(parseWith({ slots })).toBeNull()
  })

  test('may only have a valid joiner that is not a member already', () => {
    for (const joining of [{ server: 'n1', incarnation: 2 }, { server: 'a b', incarnation: 1 }, 7])
      expect(parseWith({ joining })).toBeNull()
  })
})

test('cluster options that are out of range are refused, and a missing `replication` means CRAQ', () => {
  const valid = {
    clusterId: 'x',
    chainCount: 4,
    replicationFactor: 3,
    durability: 'sync',
    replication: 'craq',
    sessionTimeoutMs: 2000,
  }
  const parseWith = (overrides: object) => clusterOptionsFromJson(JSON.stringify({ ...valid, ...overrides }))
  expect(parseWith({})).toEqual(valid)
  for (const chainCount of [0, -1, 1e9, 1.5, '4']) expect(parseWith({ chainCount })).toBeNull()
  for (const replicationFactor of [0, -3, 1.5]) expect(parseWith({ replicationFactor })).toBeNull()
  expect(parseWith({ durability: 'maybe' })).toBeNull()
  expect(parseWith({ replication: 'magic' })).toBeNull()
  // A znode from before this option existed lacks it.
  expect(parseWith({ replication: undefined })).toEqual(valid)
})
