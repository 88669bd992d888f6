/** Types the commands of the runbook docs/operating/LARGE-CLUSTERS.md for a drain, which has to wait. */
import { expect, test } from 'vitest'
import { membersOf, STORY_TIMEOUT_MS, until, withCluster } from '../support/cluster.ts'
import { commandsBelow, Operator } from '../support/runbook.ts'

test(
  'a drain without a spare waits and says why, until a spare is available',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster({ servers: 4, coordinators: 1, sessionTimeoutMs: 6000 }, async ({ cluster }) => {
      await cluster.untilWhole()
      // The chain has three members. The fourth server is the only spare, and it dies.
      const members = await membersOf(cluster)
      const [head = ''] = members
      const spare = cluster.servers.find(({ name }) => !members.includes(name))
      if (spare === undefined) throw new Error('there is no spare')
      await spare.kill()
      const operator = new Operator(cluster)

      // The runbook drains n3, and later lets it join again. Type its commands for the head instead.
      const [drainCommand = '', addCommand = ''] = commandsBelow('**Drain.**').map((command) =>
        command.replace('n3', head),
      )
      let hasDrainEnded = false
      const drained = operator.type(drainCommand).then(() => {
        hasDrainEnded = true
      })
      await until('the manager says why the drain waits', async () => {
        const status = await cluster.coordinatorStatus('coordinator-1')
        return JSON.stringify(status).includes('serves c0 until 3 others do')
      })
      expect(await membersOf(cluster)).toEqual(members)
      expect(hasDrainEnded).toBe(false)

      // The spare returns and replaces the head, which ends the drain.
      spare.start()
      await drained
      expect(await membersOf(cluster)).not.toContain(head)
      expect(await cluster.isWhole()).toBe(true)

      // The command that lets the drained server join again succeeds, too. `type` would throw otherwise.
      await operator.type(addCommand)
    }),
)
