/** Tests on real processes that the wrong clock of one server does not expire keys too early. */
import { expect, test } from 'vitest'
import { healthReportPath } from '../../runtime/cluster-znodes.ts'
import { catenary } from '../cli/run-catenary.ts'
import { membersOf, until } from '../support/cluster.ts'
import { withMemberFaults } from '../support/member-faults.ts'

const DAY_MS = 86_400_000

test('a member whose clock is a year ahead is not the head, and a key with 30 days to live survives', () =>
  withMemberFaults({ coordinators: 1 }, async ({ cluster, connect, coordinator }, faults) => {
    const [client, tree] = [await connect(), coordinator()]
    const env = { CATENARY_COORDINATOR: cluster.coordinatorAddresses.join(',') }
    /** Returns the JSON text of a server's health report, or '' if it has none. */
    const reportOf = async (server: string) => {
      const znode = await tree.getData(healthReportPath(server)).catch(() => null)
      return new TextDecoder().decode(znode?.data)
    }
    /** Waits for this order of members, head first. The head's next write must not expire the key `k`. */
    const expectChainKeepsKey = async (...members: string[]) => {
      await until(`the chain is ${members}`, async () => `${await membersOf(cluster)}` === `${members}`)
      await client.put('other', 'x')
      expect(String(await client.get('k'))).toBe('kept')
    }
    await client.put('k', 'kept', { expiresInMs: 30 * DAY_MS })
    // The clock of `ahead` will be wrong. `second` and `third` are named after their first positions.
    const [ahead = '', second = '', third = ''] = await membersOf(cluster)
    await until('the head has probed the others', async () => {
      const report = await reportOf(ahead)
      return report.includes(`"${second}"`) && report.includes(`"${third}"`)
    })
    const moveHeadTo = (server: string) => catenary(['chain', 'move-head', 'c0', '--to', server], { env })

    // The clock of the head jumps. It becomes the tail, and an operator cannot make it the head again.
    faults.shiftClock(ahead, 365 * DAY_MS)
    await expectChainKeepsKey(second, third, ahead)
    const health = await catenary(['health'], { env })
    expect(health.stdout).toContain(`the clock of ${ahead} is 365 days ahead`)
    expect(await moveHeadTo(ahead)).toMatchObject({
      status: 1,
      stderr: expect.stringContaining(`the clock of ${ahead} is wrong`),
    })

    // The head dies while `ahead` is its successor. `second` must take over instead, although no other clock
    // confirms its own.
    expect(await moveHeadTo(third)).toMatchObject({ status: 0 })
    await expectChainKeepsKey(third, ahead, second)
    await cluster.process(third).kill()
    await expectChainKeepsKey(second, ahead)

    // With a correct clock, the server may be the head again.
    const reportsWrongClock = async () => (await reportOf(ahead)).includes('isClockWrong')
    expect(await reportsWrongClock()).toBe(true)
    faults.heal()
    await until(`the clock of ${ahead} is right`, async () => !(await reportsWrongClock()))
    expect(await moveHeadTo(ahead)).toMatchObject({ status: 0 })
    await expectChainKeepsKey(ahead, second)
  }))
