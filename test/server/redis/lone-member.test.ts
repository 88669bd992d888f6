/** What Redis clients learn from a chain that takes no writes, because only one member is left. */
import { expect, onTestFinished, test } from 'vitest'
import { MovingCluster, WAIT_OPTIONS } from '../../support/moving-cluster.ts'

async function startChain(kind) {
  const cluster = await MovingCluster.start([[['n1', 'n2'], [[0, 16_383]]]], kind)
  onTestFinished(() => cluster.close())
  return cluster
}

test('in cluster mode, a lone member fails the write under way as uncertain, and refuses the next', async () => {
  const cluster = await startChain('cluster')
  const wire = await cluster.connect('n1', 'cluster')
  cluster.holdAcks('n1')
  const underWay = wire.ask('SET', 'k', 'under way')
  await expect.poll(() => cluster.node('n1').server.local.count, WAIT_OPTIONS).toBe(1)
  cluster.leaveHeadAlone('c0')
  expect(await underWay).toMatch(/^-UNCERTAIN /)
  expect(await wire.ask('SET', 'k', 'refused')).toMatch(
    /^-CLUSTERDOWN c0 takes no writes.*Start another node/,
  )
  expect(await wire.ask('GET', 'k')).toBe('$9\r\nunder way\r\n')
  expect(await (await cluster.connect('n3', 'cluster')).ask('SET', 'k', 'x')).toMatch(/^-MOVED /)
})
