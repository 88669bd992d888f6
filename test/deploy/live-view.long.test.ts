/**
 * Opens the live view of `catenary lab --connect` in a browser, on real clusters. Each `waitFor` is an
 * assertion: it fails if the element does not appear. To look at the page, set SCREENSHOT to the path of a
 * PNG file.
 */
import { expect, onTestFinished, test, vi } from 'vitest'
import { findFreePorts } from '../../server/node/process/free-ports.ts'
import { catenary, startCatenary } from '../cli/run-catenary.ts'
import { startBrowser } from '../support/browser.ts'
import { membersOf, withCluster } from '../support/cluster.ts'
import { startNatsServer } from '../support/nats-server.ts'
import { addressOf, directory, found, node, REDUNDANT, tokenOf, useNodes } from '../support/nodes.ts'

useNodes()

/** Starts `catenary lab` with these arguments, and returns a browser page that shows its live view. */
async function openLiveView(args: readonly string[]) {
  const [port] = await findFreePorts(1)
  const lab = startCatenary(['lab', '--port', String(port), ...args])
  const browser = await startBrowser()
  onTestFinished(async () => {
    await browser.close()
    lab.interrupt()
    await lab.ended
  })
  const page = await browser.newPage({ viewport: { width: 1280, height: 720 } })
  page.setDefaultTimeout(90_000)
  await expect.poll(async () => (await fetch(`http://127.0.0.1:${port}/`)).status).toBe(200)
  await page.goto(`http://127.0.0.1:${port}/#cluster`)
  return page
}

test.each(['tcp', 'nats'])(
  'a page that stays open shows new replicas, chains, slot moves and problems, over %s',
  async (kind) => {
    const broker = kind === 'nats' ? await startNatsServer() : null
    onTestFinished(() => broker?.dispose())
    const transport = broker?.url ?? 'tcp'
    const shape = { coordinators: 1, replication: 2, durability: 'memory', sessionTimeoutMs: 5000 } as const
    await withCluster({ ...shape, transport }, async ({ cluster }) => {
      const env = {
        CATENARY_COORDINATOR: cluster.coordinatorAddresses.join(','),
        CATENARY_SERVERS: cluster.clientServers.join(','),
        CATENARY_TRANSPORT: transport,
      }
      const run = async (...words: string[]) =>
        expect(await catenary(words, { env })).toMatchObject({ status: 0 })
      await run('put', 'greeting', 'hello')

      // The chain has two members, and the third server is a spare. The spare is down when the page opens,
      // so the page must discover it later.
      const members = await membersOf(cluster)
      const spare =
        cluster.servers.find(({ name }) => !members.includes(name))?.name ?? expect.fail('there is no spare')
      await cluster.process(spare).kill()
      const listeners = [...members, 'coordinator-1'].map((name) => `127.0.0.1:${cluster.httpPort(name)}`)
      const page = await openLiveView(['--connect', listeners.join(','), '--transport', transport])
      await page.getByRole('group', { name: /^server n., tail/ }).waitFor()

      // A third replica joins.
      cluster.process(spare).start()
      await run('scale', '--replicas', '3', '--wait')
      await page.getByRole('group', { name: `server ${spare}, tail` }).waitFor()

      // A second chain is added, and slots move in both directions.
      await run('scale', '--chains', '2', '--wait')
      await page.getByRole('button', { name: 'chain c1' }).waitFor()
      await run('slots', 'move', '0-16000', '--to', 'c1', '--wait')
      await run('slots', 'move', '100-4000,16001-16383', '--to', 'c0', '--wait')
      await page.getByRole('button', { name: 'Details' }).click()
      // c1 got the slots 0 to 16000, and gave back 100 to 4000.
      await page.getByText('c1 owns 0-99 4001-16000').waitFor()
      await page.getByText('c0 now owns slots 100-4000 16001-16383').waitFor()

      // The second chain is removed again.
      await run('scale', '--chains', '1', '--wait')
      await page.getByText('c1 was removed').waitFor()

      // The former spare, now a member, dies. The page must list the same problems as `catenary health`.
      await page.getByRole('tab', { name: 'Health' }).click()
      await page.getByText('All is well.').waitFor()
      await cluster.process(spare).kill()
      // The problem has two wordings. "is 1 short" replaces "has fewer" once the manager has noticed.
      await page
        .getByText(/^c0 (has fewer than 3 serving|is 1 short of 3) members.*: if this lasts/)
        .waitFor()
      const shown = () => page.getByRole('region', { name: 'health' }).getByRole('listitem').allTextContents()
      await vi.waitFor(async () => {
        const { stdout } = await catenary(['health', '--json'], { env })
        // The command puts code between backticks, which the page does not show.
        expect(await shown()).toEqual(JSON.parse(stdout.replaceAll('`', '')).problems)
      }, 90_000)
      if (process.env['SCREENSHOT'] !== undefined) await page.screenshot({ path: process.env['SCREENSHOT'] })
    })
  },
)

test('one server’s client port and the coordinator’s address suffice to see the chain and its health', () =>
  withCluster({ coordinators: 1, sessionTimeoutMs: 5000 }, async ({ cluster }) => {
    const page = await openLiveView([
      '--connect',
      cluster.address('n1'),
      '--coordinator',
      cluster.coordinatorAddresses.join(','),
    ])
    for (const role of ['head', 'middle', 'tail'])
      await page.getByRole('group', { name: new RegExp(`^server n., ${role}`) }).waitFor()
    await page.getByRole('img', { name: /Requests answered/ }).waitFor()
    await page.getByRole('tab', { name: 'Health' }).click()
    await page.getByText('All is well.').waitFor()
  }))

test('the live view shows idle nodes by their names, and says that they need no lease', async () => {
  // The helpers identify a node by its directory. The page shows the names that the cluster gives: n1 to n3.
  const founderDirectory = 'a'
  const otherDirectories = ['b', 'c']
  const founder = await found(founderDirectory)
  for (const other of otherDirectories)
    await node(other, { join: await tokenOf(founderDirectory) }).says('is ready')
  await founder.says(REDUNDANT)
  const url = `catenary://${addressOf(founderDirectory)}`
  const { secretFile } = directory(founderDirectory)
  const page = await openLiveView(['--connect', url, '--secret-file', secretFile])
  await page.getByRole('button', { name: 'Details' }).click()
  const groupCount = (label: string) => () =>
    page.getByRole('group', { name: new RegExp(`^${label}$`) }).count()
  for (const name of ['n1', 'n2', 'n3']) {
    await expect.poll(groupCount(`server ${name}, (head|middle|tail)`)).toBe(1)
    await expect.poll(groupCount(`coordinator ${name}, (leader|follower)`)).toBe(1)
  }
  const leases = () => page.locator('svg title', { hasText: 'lease' }).allTextContents()
  await expect.poll(leases).toEqual(Array(3).fill('idle: needs no lease'))
  // No coordinator is shown under a generic name, such as Z1 or coordinator-1.
  expect(await page.getByText(/\bZ\d|coordinator-\d/).count()).toBe(0)
  if (process.env['SCREENSHOT'] !== undefined) await page.screenshot({ path: process.env['SCREENSHOT'] })
})
