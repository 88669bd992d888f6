import { expect, test } from 'vitest'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { HashedEventTrace } from '../../../workbench/sim/kernel/trace.ts'

test('the trace ends with the step that failed, and the failure has its time', async () => {
  const lines: string[] = []
  const trace = new HashedEventTrace((atUs, who, what) => lines.push(`${atUs} ${who} ${what}`))
  const cluster = new SimCluster({ rng: new Rng(7), trace })
  cluster.boot()
  cluster.startClients() // only a server with readers has a lease
  await cluster.runForSeconds(4)
  cluster.server('n1').process.run(() => {
    // The message names the process, to check that the trace does not repeat the name.
    throw new Error('out of luck: n1: again')
  })
  const { hash } = trace
  cluster.server('n2').crash()
  expect(lines.at(-1), 'n1 is named once').toBe('4000000 FAILED bug: n1: out of luck: again')
  expect(lines.join('\n')).toMatch(/ n1 lease until [\d.]+ ms, its clock shows [\d.]+ ms/)
  expect(cluster.failure).toMatchObject({ kind: 'bug', atSeconds: 4 })
  // The details are a stack trace.
  expect(cluster.failure?.details).toMatch(/^ {4}at /)
  expect(trace.hash, 'later events still count').not.toBe(hash)
})
