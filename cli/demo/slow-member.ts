/** The demo's chain gets a slow member. The manager demotes it, and takes it back when it is well. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { LocalCluster } from '../../sim/local-cluster/local-cluster.ts'
import { slowDown as throttle } from '../../sim/local-cluster/slow-down.ts'
import type { Load, Period } from './load.ts'

const RUN_MS = 10
const EVERY_MS = 200
const CALM_MS = 1500
/** The demo goes on after this time, even if the manager has demoted nobody. */
const DEMOTED_WITHIN_MS = 20_000

/** Slows the middle member down until it is demoted, and then waits until it serves again. */
export async function slowDown(
  cluster: LocalCluster,
  load: Load,
  say: (text: string) => void,
): Promise<Period[]> {
  const [head, slow] = (await cluster.chain())?.members.map(({ server }) => server) ?? []
  if (head === undefined || slow === undefined) return []
  const periods = [await load.measure('all are well', () => sleep(CALM_MS))]
  say(`${slow} (middle) runs for only ${RUN_MS} ms of every ${EVERY_MS}: it is alive, but slow`)
  const { pid } = cluster.process(slow)
  if (pid === null) return periods
  const cure = throttle(pid, { times: EVERY_MS / RUN_MS, runMs: RUN_MS })
  try {
    periods.push(
      await load.measure(`${slow} is slow`, async () => say(await demotionOf(cluster, head, slow))),
    )
    periods.push(await load.measure(`${slow} is still slow`, () => sleep(CALM_MS)))
  } finally {
    cure()
  }
  say(`${slow} runs at full speed again`)
  periods.push(await load.measure(`${slow} is well, and returns`, () => cluster.untilWhole()))
  say(`${slow} serves again`)
  return periods
}

/** Waits until the slow member is out of the chain, and returns the manager's note about that. */
async function demotionOf(cluster: LocalCluster, witness: string, slow: string): Promise<string> {
  for (const endMs = performance.now() + DEMOTED_WITHIN_MS; performance.now() < endMs; await sleep(50)) {
    const status = await cluster.serverStatus(witness)
    const note = status?.managerNotes?.notes.find(({ reason }) => reason.startsWith(`${slow} was demoted`))
    const isOut = status?.configurations.every(({ members }) =>
      members.every(({ server }) => server !== slow),
    )
    if (note !== undefined && isOut) return `the manager: ${note.reason}`
  }
  return `${slow} was not demoted within ${DEMOTED_WITHIN_MS / 1000} s: are the other members slow, too?`
}
