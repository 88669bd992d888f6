/** A server caches the scripts of its own clients, even if it forwards them to another server to run. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { SlotRange } from '../../../protocol/slots.ts'
import { sha1 } from '../../../server/redis/programs/sha1.ts'
import { MovingCluster, wordsOf } from '../../support/moving-cluster.ts'
import { elementsOf } from '../../support/redis-wire.ts'

const CHAIN_MEMBERS = ['n1', 'n2']
const ALL_SLOTS: SlotRange = [0, 16_383]
/** This server is in no chain, so it forwards every script. */
const PROXY = 'n3'

let cluster: MovingCluster

beforeAll(async () => {
  cluster = await MovingCluster.start([[CHAIN_MEMBERS, [ALL_SLOTS]]])
})

afterAll(() => cluster.close())

test.each(['EVAL', 'EVAL_RO'])('a script that came with %s can be called by its hash', async (name) => {
  const source = `return '${name}'`
  const wire = await cluster.connect(PROXY)
  expect(wordsOf(await wire.ask(name, source, '1', 'k'))).toEqual([name])
  expect(wordsOf(await wire.ask('EVALSHA', sha1(source), '1', 'k'))).toEqual([name])
})

// The comments make the scripts differ, so that neither is cached before its test.
const LOADED = 'return 7 -- loaded'
const EVALUATED = 'return 7 -- evaluated'

test.each([
  { name: 'SCRIPT LOAD', source: LOADED, request: ['SCRIPT', 'LOAD', LOADED] },
  { name: 'EVAL', source: EVALUATED, request: ['EVAL', EVALUATED, '1', 'k'] },
])('a transaction can send a script with $name, and call it by its hash', async ({ source, request }) => {
  const wire = await cluster.connect(PROXY)
  await wire.ask('MULTI')
  await wire.ask(...request)
  await wire.ask('EVALSHA', sha1(source), '1', 'k')
  const [, evalshaReply] = elementsOf(await wire.ask('EXEC'))
  expect(evalshaReply).toBe(':7\r\n')
})
