/** Tests `catenary lab --connect` in a browser, on three real nodes that all stories share. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { type LocalNodes, startLocalNodes } from '../../server/node/local/local-nodes.ts'
import { LocalProcess } from '../../server/node/local/local-process.ts'
import { startBrowser } from '../support/browser.ts'
import { PROGRAM } from '../support/nodes.ts'
import { openLivePage } from '../workbench/console/open-page.ts'

const directory = mkdtempSync(join(tmpdir(), 'catenary-console-'))
let cluster: LocalNodes
let client: Client
let browser: Browser

beforeAll(async () => {
  const settings = [['settings', '--history', 'flag:']]
  cluster = await startLocalNodes({ directory, entry: PROGRAM, count: 3, settings })
  client = await connect({ ...cluster.connectOptions, timeoutMs: 60_000 })
  browser = await startBrowser()
})

afterAll(async () => {
  await browser?.close()
  await client?.close({ timeoutMs: 0 })
  await cluster?.kill()
  rmSync(directory, { recursive: true })
})

/** Starts `catenary lab` with the address of n2, and opens its page. */
async function openConsole(login = `admin:${cluster.logins.admin}`) {
  const url = `catenarys://${login}@${cluster.node('n2').addressOf('port')}`
  const args = ['lab', '--port', '0', '--connect', url]
  const lab = new LocalProcess({ entry: PROGRAM, args, env: { XDG_CONFIG_HOME: directory } })
  lab.start()
  onTestFinished(() => lab.kill())
  await expect.poll(() => lab.output).toContain('until Ctrl-C')
  return { lab, ...(await openLivePage(browser, /http:\S+/.exec(lab.output)?.[0] ?? '')) }
}

function passwordOption(password: string): string[] {
  writeFileSync(join(directory, 'password'), password)
  return ['--password-file', join(directory, 'password')]
}

test('an open key shows its history, and is "live" only while the cluster confirms it', async () => {
  await client.put('flag:beta', 'off')
  await client.put('flag:beta', 'on')
  await client.put('flag:beta2', 'another key')
  const { lab, page, card, choose, state, photograph } = await openConsole()
  await choose('flag:')
  await choose('flag:beta')
  const history = () => page.getByRole('region', { name: 'history' }).getByRole('listitem').allTextContents()
  const change = (text: string) => expect.stringMatching(new RegExp(`\\d, by app${text}$`))
  await expect.poll(history).toEqual([change('off → on'), change('\\(absent\\) → off')])
  await expect.poll(state).toBe('live')
  await photograph('history')

  // To the command, frozen nodes look like a cut cable: its connections stay open, and nothing arrives.
  for (const node of cluster.nodes) node.signal('SIGSTOP')
  try {
    await expect.poll(state).toBe('not connected')
    await page.getByRole('alert').getByText('may be out of date').waitFor()
    await photograph('cut-off')
  } finally {
    for (const node of cluster.nodes) node.signal('SIGCONT')
  }
  await client.put('flag:beta', 'later')
  await card.getByText('later').waitFor()
  await expect.poll(state).toBe('live')
  await expect.poll(history).toEqual([change('on → later'), change('off → on'), expect.any(String)])

  // The page also notices when the command itself falls silent.
  lab.signal('SIGSTOP')
  await expect.poll(state).toBe('not connected')
})

test('a user with narrow grants sees their prefixes and no history, and is told of a new password', async () => {
  await client.put('flag:narrow', 'readable')
  const grants = ['read:flag:', 'write:flag:own:', 'write:größe-']
  await cluster.command('user', 'add', 'ann', ...grants, ...passwordOption('the-first-password'))
  const { page, card, list, choose, visit, state, photograph } = await openConsole('ann:the-first-password')
  await expect.poll(() => list.locator('code').allTextContents()).toEqual(['flag:', 'größe-'])
  await photograph('grants')
  await choose('flag:')
  const historyAnswer = page.waitForResponse(/live\/history/)
  await choose('flag:narrow')
  await card.getByText('readable').waitFor()
  await expect.poll(state).toBe('live')
  expect((await historyAnswer).status()).toBe(403)
  expect(await page.getByText(/history/i).count()).toBe(0)

  await visit('Cluster')
  await expect.poll(() => page.getByRole('group', { name: /^coordinator n., coordinator$/ }).count()).toBe(3)
  await visit('Keys')
  await expect.poll(state).toBe('live')

  // At the status 401, a browser would cover the page with a dialog for a password.
  const statuses = new Set<number>()
  page.on('response', (response) => statuses.add(response.status()))
  await cluster.command('user', 'passwd', 'ann', ...passwordOption('the-second-password'))
  for (const tab of ['Keys', 'Cluster', 'Health']) {
    await visit(tab)
    await page
      .getByRole('alert')
      .getByText(/login is no longer valid.*start it again/)
      .waitFor()
    expect(await page.getByText('does not answer').count()).toBe(0)
    await photograph(`login-${tab}`)
  }
  expect(statuses).not.toContain(401)
})

test('a node that is down at the start is shown as `status` shows it, and appears when it returns', async () => {
  await cluster.untilWhole()
  await cluster.node('n1').kill()
  await expect.poll(() => cluster.command('status'), { interval: 1000 }).toContain('2 of 3 members serve')
  const { page, visit, press, photograph } = await openConsole()
  await visit('Cluster')
  await page.getByRole('group', { name: 'server n1, does not answer' }).waitFor()
  await page.getByRole('group', { name: 'coordinator n1, does not answer' }).waitFor()
  const remarks = page.getByRole('list', { name: 'status' })
  await remarks.getByText('n1 does not answer').waitFor()
  const chainLine = await remarks.getByText('2 of 3 members serve').textContent()
  expect((await cluster.command('status')).split('\n')).toContain(chainLine)
  await photograph('node-down')

  cluster.node('n1').start()
  await press('Details')
  await page.getByRole('group', { name: /^server n1, (head|middle|tail)$/ }).waitFor()
  await page.getByRole('group', { name: /^coordinator n1, (leader|follower)$/ }).waitFor()
  await remarks.waitFor({ state: 'detached' })
  expect(await page.getByRole('group', { name: /^(server|coordinator) / }).count()).toBe(6)
})
