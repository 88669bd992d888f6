import { beforeAll, expect, test } from 'vitest'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import { stopClientsAndRunFinalChecks } from '../../../workbench/sim/finish.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { HashedEventTrace } from '../../../workbench/sim/kernel/trace.ts'

const FAILURE_AT_SECONDS = 4

const lines: string[] = []
const trace = new HashedEventTrace((atUs, who, what) => lines.push(`${atUs} ${who} ${what}`))
let cluster: SimCluster
let hashAtFailure: string

// Most tests look at one run, in which n1 throws an error, and n2 crashes afterwards.
beforeAll(async () => {
  cluster = new SimCluster({ rng: new Rng(7), trace })
  cluster.boot()
  cluster.startClients() // only a server with readers has a lease
  await cluster.runForSeconds(FAILURE_AT_SECONDS)
  cluster.server('n1').process.run(() => {
    // The message names the process, to check that the trace does not repeat the name.
    throw new Error('out of luck: n1: again')
  })
  hashAtFailure = trace.hash
  cluster.server('n2').crash()
})

test('the trace ends with the failure, not with the later crash, and names its process once', () => {
  expect(lines.at(-1)).toBe(`${FAILURE_AT_SECONDS * 1e6} FAILED bug: n1: out of luck: again`)
})

test('the trace shows a server’s lease beside its clock', () => {
  expect(lines.join('\n')).toMatch(/ n1 lease until [\d.]+ ms, its clock shows [\d.]+ ms/)
})

test('the failure has its time and a stack trace', () => {
  expect(cluster.failure).toMatchObject({ kind: 'bug', atSeconds: FAILURE_AT_SECONDS })
  expect(cluster.failure?.details).toMatch(/^ {4}at /)
})

test('the crash after the failure still changes the hash of the trace', () => {
  expect(trace.hash).not.toBe(hashAtFailure)
})

test('an unexpected error in the final checks is a bug, and keeps its stack trace', async () => {
  const otherCluster = new SimCluster({ rng: new Rng(1) })
  expect(await otherCluster.begin()).toBe(true)
  otherCluster.observer.checkWholeState = () => {
    throw new TypeError('out of luck')
  }
  await stopClientsAndRunFinalChecks(otherCluster)
  expect(otherCluster.failure).toMatchObject({ kind: 'bug', what: 'out of luck' })
  expect(otherCluster.failure?.details).toMatch(/^ {4}at /)
})
