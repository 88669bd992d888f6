/**
 * `npm run fuzz:bombs`: opens slow and greedy connections at every listener of a small cluster, one kind
 * after the other. It prints a table of what each kind costs: memory before, at most and after, the number of
 * connections that are left, and how long a well-behaved client waited. `--only TEXT` chooses the kinds whose
 * line contains the text.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { connect } from '../../../client/connect.ts'
import { megabytes, startProcessTarget } from '../process-target.ts'
import type { Target } from '../target.ts'
import { NativeWitness } from '../witness.ts'
import { LARGE_KEY, SCENARIOS, type Scenario } from './scenarios.ts'
import { Swarm } from './swarm.ts'

const LARGE_BYTES = 8 * 1024 * 1024
const SAMPLE_MS = 50
/** Time in which a process can give memory back. */
const REST_MS = 6000

const { values } = parseArgs({ options: { only: { type: 'string', default: '' } } })

async function one(target: Target, scenario: Scenario): Promise<void> {
  const { port, what } = scenario
  const [server = ''] = target.servers
  const name = ['peer', 'zookeeper'].includes(port) ? target.coordinator : server
  const memory = () => target.memory()[name] ?? 0
  /** Counts connections at the server: a client that reads nothing does not hear that it was cut off. */
  const handles = async () => (await target.held())[`${name} handles`] ?? 0
  target.look()
  const witness = await NativeWitness.connect(target, what)
  await witness.look()
  witness.maxMs = 0
  const [before, handlesBefore] = [memory(), await handles()]
  let peak = before
  const sampler = setInterval(() => {
    target.look() // a process that has ended says why
    peak = Math.max(peak, memory())
  }, SAMPLE_MS)
  const watching = witness.run()
  const swarm = new Swarm(target.port(port, server))
  // This ends earlier where the client was harmed.
  await Promise.race([swarm.attack(scenario), watching]).finally(() => clearInterval(sampler))
  const left = Math.max(0, (await handles()) - handlesBefore)
  witness.stop()
  await watching
  swarm.leave()
  await witness.close()
  await sleep(REST_MS)
  const cells = [port, what, `${left} of ${swarm.count}`, ...[before, peak, memory()].map(megabytes)]
  console.log(`| ${[...cells, `${witness.maxMs.toFixed(0)} ms`].join(' | ')} |`)
}

const target = await startProcessTarget({ secret: null, servers: 1 })
try {
  const client = await connect({ servers: target.addresses })
  await client.put(LARGE_KEY, new Uint8Array(LARGE_BYTES))
  await client.close()
  console.log(
    '| listener | what comes | connections left | memory before | at most | after | slowest answer to another |',
  )
  console.log('| --- | --- | --- | --- | --- | --- | --- |')
  for (const scenario of SCENARIOS)
    if (`${scenario.port} ${scenario.what}`.includes(values.only)) await one(target, scenario)
} finally {
  await target.close()
}
