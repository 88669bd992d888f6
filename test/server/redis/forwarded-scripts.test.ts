/**
 * A server caches the scripts of its own clients, even if they run on another server. The proxy n3 is in no
 * chain.
 */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { sha1 } from '../../../server/redis/programs/sha1.ts'
import { MovingCluster, wordsOf } from '../../support/moving-cluster.ts'

let cluster: MovingCluster

beforeAll(async () => {
  cluster = await MovingCluster.start([[['n1', 'n2'], [[0, 16_383]]]])
})

afterAll(() => cluster.close())

test.each(['EVAL', 'EVAL_RO'])('a script that came with %s can be called by its hash', async (name) => {
  const source = `return '${name}'`
  const wire = await cluster.connect('n3')
  expect(wordsOf(await wire.ask(name, source, '1', 'k'))).toEqual([name])
  expect(wordsOf(await wire.ask('EVALSHA', sha1(source), '1', 'k'))).toEqual([name])
})

test.each([
  ['SCRIPT', 'LOAD', 'return 7 -- loaded'],
  ['EVAL', 'return 7 -- evaluated', '1', 'k'],
])('a transaction can call a script by its hash after it has sent the script with %s', async (...request) => {
  const source = request.find((word) => word.startsWith('return')) ?? ''
  const wire = await cluster.connect('n3')
  for (const words of [['MULTI'], request, ['EVALSHA', sha1(source), '1', 'k']]) await wire.ask(...words)
  expect(await wire.ask('EXEC')).toMatch(/^\*2\r\n.*:7\r\n$/s)
})
