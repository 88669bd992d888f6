/**
 * `npm run fuzz bombs` opens slow and greedy connections at every listener of a small cluster, one scenario
 * at a time. For each scenario it prints the memory (before, peak and after), the number of connections that
 * remain, and how long a well-behaved client waited. `--only TEXT` runs only the scenarios whose line
 * contains the text.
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
/** How long to wait for a process to release memory. */
const REST_MS = 6000

const { values } = parseArgs({ options: { only: { type: 'string', default: '' } } })

async function one(target: Target, scenario: Scenario): Promise<void> {
  const { port, what } = scenario
  const [server = ''] = target.servers
  const name = ['peer', 'zookeeper'].includes(port) ? target.coordinator : server
  const memory = () => target.memory()[name] ?? 0
  /** Counts connections at the server, because a client that does not read cannot notice a disconnect. */
  const handles = async () => (await target.held())[`${name} handles`] ?? 0
  target.checkLogs()
  const witness = await NativeWitness.connect(target, what)
  await witness.checkAnswers()
  witness.maxMs = 0
  const [before, handlesBefore] = [memory(), await handles()]
  let peak = before
  const sampler = setInterval(() => {
    target.checkLogs() // throws with the reason if a process has exited
    peak = Math.max(peak, memory())
  }, SAMPLE_MS)
  const watching = witness.run()
  const swarm = new Swarm(target.port(port, server))
  // This ends early if the well-behaved client fails.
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
