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
    const reportOf = async (server: string) => {
      const znode = await tree.getData(healthReportPath(server)).catch(() => null)
      return new TextDecoder().decode(znode?.data)
    }
    /** Waits for this order of members, head first. The head's next write must not expire the key `session`. */
    const expectChainKeepsKey = async (...members: string[]) => {
      await until(`the chain is ${members}`, async () => `${await membersOf(cluster)}` === `${members}`)
      await client.put('other', 'x')
      expect(String(await client.get('session'))).toBe('kept')
    }
    await client.put('session', 'kept', { expiresInMs: 30 * DAY_MS })
    const [a = '', b = '', c = ''] = await membersOf(cluster)
    await until('the head has probed the others', async () => {
      const report = await reportOf(a)
      return report.includes(`"${b}"`) && report.includes(`"${c}"`)
    })

    // The clock of the head `a` jumps. It becomes the tail, and an operator cannot make it the head again.
    faults.shiftClock(a, 365 * DAY_MS)
    await expectChainKeepsKey(b, c, a)
    expect((await catenary(['health'], { env })).stdout).toContain(`the clock of ${a} is 365 days ahead`)
    expect(await catenary(['chain', 'move-head', 'c0', '--to', a], { env })).toMatchObject({
      status: 1,
      stderr: expect.stringContaining(`the clock of ${a} is wrong`),
    })

    // The head dies while `a` is its successor. `b` must take over, although no third clock confirms its own.
    expect(await catenary(['chain', 'move-head', 'c0', '--to', c], { env })).toMatchObject({ status: 0 })
    await expectChainKeepsKey(c, a, b)
    await cluster.process(c).kill()
    await expectChainKeepsKey(b, a)

    // With a correct clock, `a` may be the head again.
    expect(await reportOf(a)).toContain('isClockWrong')
    faults.heal()
    await until(`the clock of ${a} is right`, async () => !(await reportOf(a)).includes('isClockWrong'))
    expect(await catenary(['chain', 'move-head', 'c0', '--to', a], { env })).toMatchObject({ status: 0 })
    await expectChainKeepsKey(a, b)
  }))
